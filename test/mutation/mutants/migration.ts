/** Mutants in imports, exports and the site agent's files. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LIMITS = 'test/integration/import-limits.long.test.ts'
const HOSTED = 'test/integration/export-hosted.long.test.ts'

export const MIGRATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'import-no-free-stall',
    bug: 'an imported job with one attempt is dead-lettered when its worker is lost',
    edits: [
      { file: 'src/ops/migration/bullmq-job.ts', text: 'const MAX_STALLS = 1', replacement: 'const MAX_STALLS = 0' },
    ],
    test: {
      file: LIMITS,
      name: 'a job with default options survives one lost worker, and is not retried after a failure',
    },
  },
  {
    name: 'import-numeric-id-is-generated',
    bug: 'a numeric custom id counts as generated, so its job is pushed again under another id',
    edits: [
      {
        file: 'src/ops/migration/bullmq-job.ts',
        text: '(!isLikeCounter || String(jobId) === id)',
        replacement: 'Number.isNaN(Number(id))',
      },
    ],
    test: {
      file: 'src/ops/migration/bullmq-job.test.ts',
      name: 'an id is custom unless it came from the counter or a scheduler',
    },
  },
  {
    name: 'import-dry-run-writes',
    bug: 'the transaction that a dry run sends takes effect',
    edits: [
      { file: 'src/ops/migration/import-redis.ts', text: 'lessThan(state.dryRun ? 0 : 1)', replacement: 'lessThan(1)' },
    ],
    test: { file: LIMITS, name: 'a dry run draws every limit where the import does' },
  },
  {
    name: 'export-ignores-checkpoint',
    bug: 'a lagging export overwrites newer rows',
    edits: [
      {
        file: 'src/ops/migration/export-postgresql.ts',
        text: 'if (stored.revision >= revision) return false',
        replacement: '',
      },
    ],
    test: { file: HOSTED, name: 'behind a pooler no lock stays, and a lagging export never writes an older value' },
  },
  {
    name: 'site-deletes-rivals-files',
    bug: 'an agent deletes the bundles of another agent with the same site name',
    edits: [{ file: 'src/ops/sites/carrier-writer.ts', text: 'if (!isFromRival(name)) await', replacement: 'await' }],
    test: {
      file: 'test/integration/sites-spool.test.ts',
      name: 'two agents with one site name both report it, and keep each other’s files',
    },
  },
]
