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
  {
    name: 'newcomer-votes-first',
    bug: 'a new server votes before it has copied, so an undone growth loses the quorum',
    edits: [
      {
        file: 'src/server/condition.ts',
        text: 'server.setVoteCondition(backfill.hasCopied)',
        replacement: 'server.setVoteCondition(() => true)',
      },
    ],
    test: { file: SCENARIO, name: 'an undone growth leaves the first instance serving, and can resume' },
  },
  {
    name: 'newcomer-votes-in-spaces',
    bug: 'a new server votes in spaces while it still copies objects',
    edits: [
      {
        file: 'src/cluster/spaces/group-options.ts',
        text: 'server === undefined || newcomersOf({ home }).has(server)',
        replacement: 'server === undefined && newcomersOf({ home }).size > 0',
      },
    ],
    test: { file: SCENARIO, name: 'an undone growth leaves the first instance serving, and can resume' },
  },
  {
    name: 'newcomers-acknowledge-objects',
    bug: 'an object is acknowledged by two servers that may both be discarded',
    edits: [
      {
        file: 'src/objects/placement-groups/records.ts',
        text: 'lasting.length > 0 &&',
        replacement: 'lasting.length < 0 &&',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/records.test.ts',
      name: 'newcomers neither suffice for a blob, nor does it need them',
    },
  },
  {
    name: 'replaced-member-is-ready',
    bug: 'an instance whose move was undone is ready without a vote',
    edits: [
      {
        file: 'src/server/condition.ts',
        text: 'server.isReplaced() ?',
        replacement: 'server.isReplaced() && !server.isReplaced() ?',
      },
    ],
    test: { file: SCENARIO, name: 'an instance whose move is undone is not ready without a vote' },
  },
  {
    name: 'ready-beside-absent-member',
    bug: 'an instance under a new name is ready while its predecessor counts against every quorum',
    edits: [
      {
        file: 'src/cluster/placement/risk.ts',
        text: 'up === holders.length ||',
        replacement: 'up <= holders.length ||',
      },
    ],
    test: { file: SCENARIO, name: 'an instance under another name is not ready while the old member counts' },
  },
  {
    name: 'stuck-backfill-is-released',
    bug: 'a server whose disk is too small becomes ready, and the platform discards its sources',
    edits: [
      {
        file: 'src/server/backfill-state.ts',
        text: "isReleased = phase === 'sourceless'",
        replacement: "isReleased = phase !== 'copying'",
      },
    ],
    test: { file: SCENARIO, name: 'a move to a smaller disk is stuck until the disk grows' },
  },
  {
    name: 'rescue-replays-longest-log',
    bug: 'a rescue replays the entries of a deposed leader',
    edits: [
      {
        file: 'src/cluster/member/storage/replay.ts',
        text: 'lastTermOf(b) - lastTermOf(a) || b.lastIndex',
        replacement: 'b.lastIndex',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/replay.test.ts',
      name: 'a replay follows the log with the highest last term, then index',
    },
  },
  {
    name: 'only-replica-on-unready-server',
    bug: 'a space with one replica is placed on a replacement that may be discarded',
    edits: [
      {
        file: 'src/cluster/spaces/backfilling-servers.ts',
        text: 'isRunning: isOwnRunning',
        replacement: 'isRunning: false',
      },
    ],
    test: { file: GUARDS, name: 'a replacement that still copies gets no space that could not spare it' },
  },
]
