/** Mutants in lease reads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LEADER_LEASE = 'src/raft/leader-lease.ts'

export const LEASE_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'lease-beyond-drift',
    bug: 'a leader relies on its lease for longer than clocks allow',
    edits: [
      {
        file: LEADER_LEASE,
        text: '(1 - options.maxDriftPpm / 1_000_000)',
        replacement: '(1 + options.maxDriftPpm / 1_000_000)',
      },
    ],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: lease reads need no round trip, for an election timeout minus the clock drift',
    },
  },
  {
    name: 'lease-without-promises',
    bug: 'a leader serves lease reads whether or not its followers have granted the lease',
    edits: [{ file: LEADER_LEASE, text: '&& leaseHolds(core) ? core.commit', replacement: '? core.commit' }],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: lease reads need no round trip, for an election timeout minus the clock drift',
    },
  },
  {
    name: 'promise-forgotten',
    bug: 'a follower grants a leader lease, and still votes within it',
    edits: [
      { file: LEADER_LEASE, text: 'Math.max(core.leaseGrantedUntil, core.now + durationMs)', replacement: 'core.now' },
    ],
    test: {
      file: 'src/raft/leader-lost.test.ts',
      name: 'followers that granted a leader lease wait it out, and campaign right after',
    },
  },
  {
    name: 'lease-in-transfer',
    bug: 'a leader relies on its lease after it has invited another server to lead',
    edits: [
      { file: 'src/raft/leader-transfer.ts', text: 'core.isLeaseVoid = true', replacement: 'core.isLeaseVoid = false' },
    ],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: no leader lease after TimeoutNow was sent in this term',
    },
  },
]
