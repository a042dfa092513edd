/** Mutants in the watches, bounded-staleness reads and TTLs of available spaces. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const WATCHES = {
  test: {
    file: 'src/replication/crdt/watches.long.test.ts',
    name: 'a watcher that moves between replicas converges with them',
  },
} as const
const FRESHNESS = {
  test: {
    file: 'src/replication/crdt/bounded-staleness.long.test.ts',
    name: 'a replica that claims freshness has every earlier acknowledged write',
  },
} as const
const EXPIRY = {
  test: { file: 'src/replication/crdt/expiry.long.test.ts', name: 'no value expires early, and every value expires' },
} as const

export const CRDT_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'available-client-wanders',
    bug: 'a client of an available space asks another server for each call',
    edits: [{ file: 'src/client/client.ts', text: 'staysAtServer: true', replacement: 'staysAtServer: false' }],
    test: {
      file: 'src/client/rpc/replica-routing.long.test.ts',
      name: 'calls for an available space stick to one replica',
    },
  },
  {
    name: 'available-own-writes-missed',
    bug: 'a replica answers a client without waiting for that client’s writes to other replicas',
    edits: [
      {
        file: 'src/replication/crdt/read-your-writes.ts',
        text: 'waitMs <= 0',
        replacement: 'waitMs < 1_000',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-own-writes.long.test.ts',
      name: 'a client’s last write wins after failover to a lagging server',
    },
  },
  {
    name: 'available-stops-untold',
    bug: 'a server stops before other replicas have its latest writes',
    edits: [
      { file: 'src/cluster/spaces/available-replicas.ts', text: 'let open = copies.size', replacement: 'let open = 0' },
    ],
    test: {
      file: 'src/cluster/spaces/available-own-writes.long.test.ts',
      name: 'a stopping server waits briefly for peers that lack its last write',
    },
  },
  {
    name: 'available-lost-told-late',
    bug: 'changes that came only from a lost replica are relayed as late as other changes',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy-responder.ts',
        text: 'relayable = state.vector\n      respondToAll()',
        replacement: '',
      },
    ],
    test: {
      file: 'src/replication/crdt/read-your-writes.test.ts',
      name: 'a replica immediately relays writes that only it received from a lost peer',
    },
  },
  {
    name: 'available-watch-over-cut',
    bug: 'a watch resumes from a truncated log as if it were complete',
    edits: [
      {
        file: 'src/replication/crdt/watches.ts',
        text: 'if (!covers(after, state.floor.vector)) return catchUp.restart(watcher)',
        replacement: '',
      },
    ],
    ...WATCHES,
  },
  {
    name: 'available-fresh-since-answer',
    bug: 'a replica counts its freshness from the response, not from its request',
    edits: [
      {
        file: 'src/replication/crdt/bounded-staleness.ts',
        text: 'peer.uncovered = { vector, atMs: peer.probe.atMs }',
        replacement: 'peer.uncovered = { vector, atMs: world.clock.monotonicMs() }',
      },
    ],
    ...FRESHNESS,
  },
  {
    name: 'available-fresh-without-writes',
    bug: 'a replica counts as fresh once it has a peer’s version vector, without the writes',
    edits: [
      {
        file: 'src/replication/crdt/bounded-staleness.ts',
        text: 'if (uncovered === undefined || !covers(state.vector, uncovered.vector)) return false',
        replacement: 'if (uncovered === undefined) return false',
      },
    ],
    ...FRESHNESS,
  },
  {
    name: 'available-time-left-misread',
    bug: 'a remaining TTL is read as a time on the replica’s own clock',
    edits: [
      {
        file: 'src/replication/crdt/ttl.ts',
        text: 'Math.ceil(nowMs + remainingMs + GRACE_MS)',
        replacement: 'Math.ceil(remainingMs)',
      },
    ],
    ...EXPIRY,
  },
  {
    name: 'available-addition-ends-early',
    bug: 'an increment joins a generation of its counter that expires before the increment should',
    edits: [
      {
        file: 'src/replication/crdt/draft.ts',
        text: 'endsMs >= nowMs + ttlMs && ',
        replacement: 'endsMs > 0 && ',
      },
    ],
    ...EXPIRY,
  },
]
