/** Mutants of how an archive outlasts faults of its target, lost files and wrong clocks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const inLab = (file: string, name: string): NonNullable<Mutant['test']> => ({
  file: `src/lab/scenarios/archive/${file}.long.test.ts`,
  name,
})
const edit = (file: string, text: string, replacement: string): Mutant['edits'] => [
  { file: `src/ops/${file}.ts`, text, replacement },
]
const EACH_FILE = inLab('each-file', 'after a crash, no deleted file makes a restore empty or older')
const RETRIES = inLab('retries', 'a restore outlasts ten seconds of throttled, hung or stale reads')

export const ARCHIVE_DAMAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'archive-gives-up-when-throttled',
    bug: 'neither the S3 client nor the archive retries a throttled request',
    edits: edit('backup/s3-errors', 'retryForMs === 0 && isRetryable', 'retryForMs === -1 && isRetryable'),
    test: RETRIES,
  },
  {
    name: 'archive-believes-stale-absence',
    bug: 'a file counts as lost although it is listed',
    edits: edit('archive/target-files', 'if (!(await this.isListed(name)))', 'if (failures === 0)'),
    test: RETRIES,
  },
  {
    name: 'archive-waits-for-hung-request',
    bug: 'a stalled request is repeated only after its caller has given up',
    edits: edit('archive/target-files', 'bucket: 2_000', 'bucket: 10_000'),
    test: inLab('retries', 'a stop repeats a hung upload before it gives up'),
  },
  {
    name: 'archive-polls-cached-absence',
    bug: 'a writer on a share renews its lease by a cached "no such file"',
    edits: edit('archive/server-archive', 'if (!this.files.isDirectory)', 'if (number > 0)'),
    test: inLab('retries', 'an idle writer on a share that caches missing files hands over'),
  },
  {
    name: 'archive-confirms-unreadable-chunk',
    bug: 'archived() resolves although a chunk was given up',
    edits: edit('archive/record-sender', 'chunks.noteUnreadable(path)', ''),
    test: inLab('retries', 'archived() confirms no object whose read fails, until it is sent'),
  },
  {
    name: 'archive-trusts-missing-mark',
    bug: 'a target without its mark counts as empty, whatever else it has',
    edits: edit('archive/mark', '(await listArchives(files)).length === 0', '(await listArchives(files)).length >= 0'),
    test: EACH_FILE,
  },
  {
    name: 'archive-ends-at-vanished-image',
    bug: 'a restore takes an image that has vanished for one that was never complete',
    edits: edit('archive/restore', 'image.number <= replay.last.number) continue', 'image.number > 0) continue'),
    test: inLab('damage', 'a restore refuses a break whose image has vanished'),
  },
  {
    name: 'archive-stops-without-check',
    bug: 'a stop does not see that the target was emptied',
    edits: edit('archive/writer', '!(await upkeep.passesLastCheck())', 'upkeep.needsRepair'),
    test: inLab('damage', 'a stop repairs a target that was emptied'),
  },
  {
    name: 'archive-hides-clock-step',
    bug: 'a restore searches the times of an archive as if they only grew',
    edits: edit('archive/timeline', 'toMs < fromMs - 1', 'toMs < fromMs - Infinity'),
    test: inLab('clock', 'a clock that was ahead or behind for one write misleads no restore'),
  },
  {
    name: 'google-gets-ignored-condition',
    bug: 'Google Cloud Storage gets If-None-Match, which it ignores',
    edits: edit('backup/s3-backend', 'isTranslated ? {', 'isTranslated && !isGoogle ? {'),
    test: { file: 'src/ops/backup/s3-providers.test.ts', name: 'Google Cloud Storage gets its own precondition' },
  },
  {
    name: 'fallback-restore-sends-no-image',
    bug: 'the writer keeps a damaged image as its newest',
    edits: [
      {
        file: 'src/ops/archive/restore.ts',
        text: 'needsImage: damaged.length > 0',
        replacement: 'needsImage: damaged.length > 1',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/damage.long.test.ts',
      name: 'a restore that has bypassed a damaged image sends a new one',
    },
  },
  {
    name: 'handover-ignores-lost-chunk',
    bug: 'an owner hands over without a chunk that only it has',
    edits: [
      {
        file: 'src/ops/archive/upkeep.ts',
        text: 'this.#passes(await this.#lostChunk())',
        replacement: 'await this.#lostChunk()',
      },
    ],
    test: {
      file: 'src/lab/scenarios/archive/damage.long.test.ts',
      name: 'an owner sends a lost chunk again before it hands over',
    },
  },
  {
    name: 'io-error-is-damage-at-once',
    bug: 'one failed read of the target loses an object',
    edits: [
      { file: 'src/ops/archive/target-files.ts', text: 'READS_OF_DAMAGE = 8', replacement: 'READS_OF_DAMAGE = 2' },
    ],
    test: {
      file: 'src/lab/scenarios/archive/damage.long.test.ts',
      name: 'a passing I/O error of the target costs a restore no object',
    },
  },
  {
    name: 'archived-ignores-lost-record',
    bug: 'archived() confirms writes behind a record that is gone',
    edits: [{ file: 'src/ops/archive/upkeep.ts', text: 'pages > 1 &&', replacement: 'pages > 0 &&' }],
    test: {
      file: 'src/lab/scenarios/archive/damage.long.test.ts',
      name: 'archived() waits for the repair of a lost record',
    },
  },
]
