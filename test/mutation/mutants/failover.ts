/** Mutants in the early election that follows a closed connection to the leader. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ELECTION = 'src/raft/election.ts'
const OPTIONS = 'src/cluster/member/groups/replica-options.ts'
const file = 'src/cluster/member/groups/failover.long.test.ts'

export const FAILOVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'failover-waits-for-timeout',
    bug: 'followers wait for the election timeout although the connection to the leader has closed',
    edits: [{ file: OPTIONS, text: 'leaderLostStepMs: electionTimeoutMs * LEADER_LOST_STEP,', replacement: '' }],
    test: { file, name: 'a killed leader is replaced in a tenth of the election timeout' },
  },
  {
    name: 'failover-step-below-round-trip',
    bug: 'followers campaign less than a round trip apart',
    edits: [{ file: OPTIONS, text: 'const LEADER_LOST_STEP = 1 / 2', replacement: 'const LEADER_LOST_STEP = 1 / 20' }],
    test: { file, name: 'distant regions do not split the vote' },
  },
  {
    name: 'pre-vote-tie-kept',
    bug: 'two followers that campaign within a round trip split the vote',
    edits: [
      { file: 'src/cluster/member/limits.ts', text: 'breakPreVoteTies: true', replacement: 'breakPreVoteTies: false' },
    ],
    test: { file, name: 'two distant followers of a silent leader do not split the vote' },
  },
  {
    name: 'failover-without-stickiness',
    bug: 'a follower that still hears the leader grants a pre-vote',
    edits: [
      { file: ELECTION, text: ' || core.now - core.leaderContactMs < core.options.electionTimeoutMs', replacement: '' },
    ],
    test: { file, name: 'a flapping link causes no election and fails no call' },
  },
  {
    name: 'reconnect-without-heartbeat',
    bug: 'a leader that has reconnected stays silent until its next regular heartbeat',
    edits: [
      { file: 'src/raft/replication.ts', text: 'sendHeartbeats(core, core.reads, [peer])', replacement: 'return' },
    ],
    test: { file, name: 'a leader whose connections are all reset at once reconnects before an election' },
  },
  {
    name: 'failover-within-lease',
    bug: 'a follower takes a closed connection for the end of the lease that it granted',
    edits: [
      {
        file: ELECTION,
        text: 'const fromMs = Math.max(core.now, core.leaseGrantedUntil)',
        replacement: 'const fromMs = (core.leaseGrantedUntil = core.now)',
      },
    ],
    test: { file, name: 'followers whose connections to the leader close still wait out its lease' },
  },
]
