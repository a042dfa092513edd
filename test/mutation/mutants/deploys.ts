/** Mutants of the guards that keep a deploy from losing data. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const RISK = 'src/cluster/placement/risk.ts'
const RISK_TEST = 'src/cluster/placement/risk.test.ts'
const GUARDS = 'src/lab/scenarios/deploys/guards.long.test.ts'
const SCENARIO = 'src/lab/scenarios/deploys/scenario.long.test.ts'

export const DEPLOY_MUTANTS: readonly Mutant[] = [
  {
    name: 'guards-ignore-objects',
    bug: 'readiness and keepQuorum look at spaces, but not at placement groups',
    edits: [
      {
        file: 'src/server/data-risks.ts',
        text: 'if (metadata === undefined) return spaces',
        replacement: 'if (metadata === undefined || metadata.isServing) return spaces',
      },
    ],
    test: { file: SCENARIO, name: 'a rolling move to empty disks over slow links loses nothing' },
  },
  {
    name: 'backfill-is-forgotten',
    bug: 'a server that restarts during another’s replacement is unready too',
    edits: [
      {
        file: 'src/server/backfill.ts',
        text: '!equalBytes(read.value, content)',
        replacement: 'equalBytes(read.value, content)',
      },
    ],
    test: { file: GUARDS, name: 'a replacement is unready while it copies objects, across a restart, and only once' },
  },
  {
    name: 'replacement-gives-up-objects',
    bug: 'a server whose volume failed to mount replaces the only holder of objects',
    edits: [
      {
        file: 'src/server/embedded/replace-lost-disk.ts',
        text: 'unreachable.length > 0',
        replacement: 'unreachable.length < 0',
      },
    ],
    test: { file: GUARDS, name: 'an empty directory does not replace the only holder of objects' },
  },
  {
    name: 'stop-ignores-wanted-replicas',
    bug: 'keepQuorum does not wait for a space that has yet to get its third replica',
    edits: [{ file: RISK, text: 'Math.max(complete.length, achievable)', replacement: 'complete.length' }],
    test: { file: RISK_TEST, name: 'a stop is measured against the wanted replicas' },
  },
  {
    name: 'ready-in-joint-configuration',
    bug: 'a replacement is ready while a space still counts the vote of its predecessor',
    edits: [{ file: RISK, text: '!isShort && !hasFormerVoter', replacement: '!isShort || hasFormerVoter' }],
    test: { file: RISK_TEST, name: 'a repair lasts from before its plan until the former voter is removed' },
  },
]
