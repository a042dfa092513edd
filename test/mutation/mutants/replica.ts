/** Mutants in the replica: forwarding, proposal deduplication, snapshots and leases. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const COMMANDS = 'src/replication/replica/apply/apply-command.ts'
const PROPOSALS = 'src/replication/replica/proposals/proposals.ts'
const KEEPER = 'src/replication/replica/leases/lease-manager.ts'

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'proposal-applied-twice',
    bug: 'a proposal that reached the log twice takes effect twice',
    edits: [
      {
        file: COMMANDS,
        text: 'if (!state.windows.isNew(command)) {',
        replacement: 'if (!state.windows.isNew(command) && entry.index < 0) {',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/duplicate-proposals.test.ts',
      name: 'a write that reaches the log twice takes effect once',
    },
  },
  {
    name: 'window-not-from-snapshot',
    bug: 'after a snapshot a server knows only the proposals that it had applied before',
    edits: [
      {
        file: 'src/replication/replica/apply/applier.ts',
        text: 'loadState(state.world, environment, options, () => state)',
        replacement: '{ ...loadState(state.world, environment, options, () => state), windows: state.windows }',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/snapshots.long.test.ts',
      name: 'snapshot: a write that it contains and the follower resends is applied once',
    },
  },
  {
    name: 'refused-though-open',
    bug: 'a refusal is passed on while another attempt may still take effect',
    edits: [
      {
        file: PROPOSALS,
        text: 'if (isPermanent && entry.unresolvedSends === 0) {',
        replacement: 'if (isPermanent || entry.unresolvedSends === 0) {',
      },
    ],
    test: {
      file: 'src/replication/replica/proposals/proposals.test.ts',
      name: 'a rejection is returned only if no other attempt can take effect',
    },
  },
  {
    name: 'late-called-failed',
    bug: 'a write that was not committed in time is reported as having no effect',
    edits: [
      {
        file: PROPOSALS,
        text: "return failure('timed-out', `${overdue}; whether it takes effect is unknown`)",
        replacement: "return failure('no-leader', overdue)",
      },
    ],
    test: {
      file: 'src/replication/replica/proposals/proposals.test.ts',
      name: 'what was never sent certainly has no effect; what was sent is unknown at its deadline',
    },
  },
  {
    name: 'stopping-called-failed',
    bug: 'a server that stops reports pending writes as having no effect',
    edits: [
      {
        file: PROPOSALS,
        text: 'entry.unresolvedSends === 0) return error',
        replacement: 'entry.unresolvedSends < 1e9) return error',
      },
    ],
    test: {
      file: 'src/replication/replica/proposals/proposals.test.ts',
      name: 'closing distinguishes sent from unsent proposals',
    },
  },
  {
    name: 'snapshot-loses-pairs',
    bug: 'the pair at which a chunk is full is in neither that chunk nor the next one',
    edits: [
      {
        file: 'src/replication/replica/snapshots/snapshot-sender.ts',
        text: 'while (sizeBytes < CHUNK_BYTES && pairs.length < CHUNK_PAIRS && stream.cursor.next()) {',
        replacement: 'while (stream.cursor.next() && sizeBytes < CHUNK_BYTES && pairs.length < CHUNK_PAIRS) {',
      },
    ],
    scenario: 'kv',
    check: 'state equal',
    seeds: 40,
  },
  {
    name: 'snapshot-labelled-older',
    bug: 'a snapshot is labelled with the log’s first index, not with the state’s index',
    edits: [
      {
        file: 'src/replication/replica/snapshots/snapshot-sender.ts',
        text: 'const index = snapshot.appliedIndex(options.group)',
        replacement: 'const { index } = message.meta',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/snapshots.long.test.ts',
      name: 'a follower that is far behind gets a snapshot, once',
    },
  },
  {
    name: 'snapshot-reset-unmarked',
    bug: 'nothing records a crash between installing a snapshot and resetting the log',
    edits: [
      {
        file: 'src/replication/replica/snapshots/snapshot-sender.ts',
        text: 'restored: true',
        replacement: 'restored: false',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/snapshots.long.test.ts',
      name: 'snapshot: the follower crashes between the install and the reset of its log',
    },
  },
  {
    name: 'lease-expired-by-deposed',
    bug: 'a lease expiry that a deposed leader proposes takes effect',
    edits: [
      {
        file: COMMANDS,
        text: 'if (leaderTerm !== undefined && leaderTerm !== entry.term)',
        replacement: 'if (leaderTerm !== undefined && leaderTerm > entry.term)',
      },
    ],
    test: {
      file: 'src/replication/replica/leases/lease-terms.test.ts',
      name: 'an expiry or checkpoint takes effect only in its proposer’s term',
    },
  },
  {
    name: 'lease-expired-by-follower',
    bug: 'followers, which receive no keep-alives, expire leases, and the leader accepts that',
    edits: [
      {
        file: 'src/replication/replica/proposals/command-check.ts',
        text: 'termOf(operation.value) === undefined && ',
        replacement: '',
      },
      {
        file: 'src/replication/replica/turn.ts',
        text: "const isEstablishedLeader = replica.role === 'leader' && applier.appliedTerm === replica.term",
        replacement: 'const isEstablishedLeader = applier.appliedTerm >= 0',
      },
    ],
    test: {
      file: 'src/replication/replica/leases/lease-followers.test.ts',
      name: 'a lease that is kept alive outlasts its TTL in a group with followers',
    },
  },
  {
    name: 'lease-renewed-unconfirmed',
    bug: 'a leader renews leases without confirming its term with a quorum',
    edits: [
      {
        file: KEEPER,
        text: 'manager.confirm(manager.now() + CONFIRM_MS, (confirmed) => {',
        replacement:
          ';((_atMs: number, done: (result: Result<void>) => void) => done({ ok: true, value: undefined }))(manager.now() + CONFIRM_MS, (confirmed) => {',
      },
    ],
    test: {
      file: 'src/replication/replica/leases/lease-manager.long.test.ts',
      name: 'a keep-alive is answered once leadership is confirmed, and not before',
    },
  },
  {
    name: 'lease-renewed-too-late',
    bug: 'a lease is renewed after its expiry was proposed',
    edits: [
      {
        file: 'src/replication/replica/leases/lessor.ts',
        text: "if (entry.expiryMs <= nowMs) return 'wait'",
        replacement: '',
      },
    ],
    test: {
      file: 'src/replication/replica/leases/lessor.test.ts',
      name: 'a renewal restarts the TTL, and an expired lease cannot be renewed',
    },
  },
  {
    name: 'lease-forgotten-by-new-leader',
    bug: 'a new leader does not track the existing leases',
    edits: [
      {
        file: KEEPER,
        text: '      load(manager, manager.leading)\n',
        replacement: '      if (leaderTerm < 0) load(manager, manager.leading)\n',
      },
    ],
    scenario: 'lease',
    check: 'lease-immortal',
    seeds: 20,
  },
  {
    name: 'voter-at-once',
    bug: 'a server that joins votes before it has caught up, or even runs',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: 'return refused ?? ok({ voters, learners: [...learners, change.id] })',
        replacement: 'return refused ?? ok({ voters: [...voters, change.id], learners })',
      },
    ],
    test: {
      file: 'src/cluster/member/members/members.long.test.ts',
      name: 'one server grows to three and five, and shrinks to three again',
    },
  },
  {
    name: 'slow-answer-to-read-ignored',
    bug: 'a ReadIndex response is ignored once the request was repeated, so a distant follower never serves a read',
    edits: [
      {
        file: 'src/replication/replica/reads.ts',
        text: 'rounds.set(context, { sentMs: undefined, reads })',
        replacement: 'if (reads.length > 0) requeue(context)',
      },
    ],
    test: {
      file: 'src/cluster/member/partitions.long.test.ts',
      name: 'a read through a server that is far from the leader is answered',
    },
  },
]
