/** Mutants in available spaces (CRDTs). Most must be killed by the model-based test of random histories. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const FOUND_BY = {
  test: {
    file: 'src/replication/crdt/model.long.test.ts',
    name: 'replicas match the model after any history, and converge',
  },
} as const

export const CRDT_MUTANTS: readonly Mutant[] = [
  {
    name: 'available-counter-forgets-server',
    bug: 'anti-entropy keeps one share of a counter, and drops the increments of other servers',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return sortByActor(Array.from(newest.values()))',
        replacement: 'return sortByActor(Array.from(newest.values()).slice(0, 1))',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-addition-lost',
    bug: 'a deletion also removes concurrent writes that it has not observed',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: "    case 'remove':\n      return remaining",
        replacement: "    case 'remove':\n      return []",
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-removed-returns',
    bug: 'anti-entropy restores values from the other replica that were removed here',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: '(value) => !includes(a.vector, value.dot) && ',
        replacement: '(value) => ',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-removal-missed',
    bug: 'anti-entropy keeps values here that were removed at the other replica',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return includes(b.vector, value.dot) ? [] : value',
        replacement: 'return value',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-dot-used-twice',
    bug: 'a server keeps its actor id across a restart, so a disk that is rolled back reuses dots',
    edits: [
      {
        file: 'src/replication/crdt/recovery.ts',
        text: 'run: drawActorId(world.random.bytes(8)),',
        replacement: 'run: Array.from(readVector(engine, options).keys())[0] ?? drawActorId(world.random.bytes(8)),',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-torn-log-trusted',
    bug: 'a replica continues a log that has lost its tail, and writes entries that the next start treats as applied',
    edits: [
      {
        file: 'src/replication/crdt/recovery.ts',
        text: 'recovered !== undefined && recovered.base.index <= applied && applied <= recovered.lastIndex',
        replacement: 'recovered !== undefined && recovered.base.index <= applied',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-vector-ahead',
    bug: 'a replica adopts the version vector of a peer that only sent a request',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'const before = peerVectors.get(from)',
        replacement: 'const before = peerVectors.get(from)\n      state.vector = union(state.vector, vector)',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-gap-ignored',
    bug: 'a replica answers from a truncated log as if it were complete',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy-responder.ts',
        text: 'const isCompacted = !covers(peerVector, state.floor.vector)',
        replacement: 'const isCompacted = false',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-writes-lost-in-comparison',
    bug: 'writes that a replica accepts during anti-entropy are not applied to the result',
    edits: [
      {
        file: 'src/replication/crdt/full-sync-receiver.ts',
        text: 'restore.commit(index, ({ ok }) => {',
        replacement: 'restore.commit(state.lastIndex, ({ ok }) => {',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-answer-before-disk',
    bug: 'a write is acknowledged before it is in the log',
    edits: [
      {
        file: 'src/replication/crdt/writes.ts',
        text: 'return log.append(',
        replacement:
          'const early = writing\n    world.endOfTurn(() => { for (const { done } of early) done(ok()) })\n    return log.append(',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-life-by-server',
    bug: 'a deleted counter continues to count increments that were in flight',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'if (isSameDot(life, dot)) {',
        replacement: 'if (isSameDot(life, dot) || values.length === 0) {',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-unknown-not-asked-back',
    bug: 'a replica that replaces another is mistaken for it, and not asked for its changes',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'const isNew = before === undefined || !covers(vector, before)',
        replacement: 'const isNew = before === undefined',
      },
    ],
    test: {
      file: 'src/replication/crdt/model.long.test.ts',
      name: 'a replica that replaces another on the same server catches up from its peers',
    },
  },
  {
    name: 'available-unlisted-asked-once',
    bug: 'a replica that the catalogue does not list yet is asked once only',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'new Set([...peers(), ...peerVectors.keys()])',
        replacement: 'peers()',
      },
    ],
    test: {
      file: 'src/replication/crdt/model.long.test.ts',
      name: 'a replica keeps syncing with a peer that its catalogue did not list at first contact',
    },
  },
  {
    name: 'available-needs-leader',
    bug: 'a replica accepts no writes while the home group has no leader',
    edits: [
      {
        file: 'src/cluster/spaces/available-replicas.ts',
        text: 'return open?.isServing === true && stays ?',
        replacement: 'return open?.isServing === true && stays && home()?.status().leader !== undefined ?',
      },
    ],
    scenario: 'available',
    check: 'writable',
    seeds: 5,
  },
  {
    name: 'available-runs-counted',
    bug: 'a server derives its actor ids from a counter on disk, so a rollback reuses dots',
    edits: [
      {
        file: 'src/cluster/spaces/member-events.ts',
        text: '    ...member,\n    cluster:',
        replacement:
          '    ...member, world: { ...world, random: { ...world.random, bytes: () => new Uint8Array(new BigUint64Array([self + (identity.current.incarnation << 8n)]).buffer) } },\n    cluster:',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-faults.long.test.ts',
      name: 'two starts from one disk image never reuse a dot',
    },
  },
  {
    name: 'available-last-writer-wins',
    bug: 'a register’s value replaces concurrent ones that its server has not observed',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return sortByDot([\n        ...remaining,\n        withExpiry({ dot, timeMs: effect.timeMs',
        replacement: 'return sortByDot([withExpiry({ dot, timeMs: effect.timeMs',
      },
    ],
    scenario: 'available',
    check: 'write-lost',
    seeds: 20,
  },
  {
    name: 'available-leaves-unconfirmed',
    bug: 'a replica is deleted before another one has all its writes',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: "own?.state === 'leaving' && localState?.canBeDeleted(staying(others))",
        replacement: "own?.state === 'leaving'",
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-moves.test.ts',
      name: 'a leaving replica is removed only once the remaining ones have all its data',
    },
  },
  {
    name: 'available-leaves-while-writing',
    bug: 'a leaving replica ignores writes that are being synced, which are acknowledged and then deleted',
    edits: [
      {
        file: 'src/replication/crdt/replica.ts',
        text: 'unwritten === 0 && !fullSyncSender',
        replacement: '!fullSyncSender',
      },
    ],
    test: {
      file: 'src/replication/crdt/model.long.test.ts',
      name: 'a write that is not yet durable counts as missing on the peer',
    },
  },
  {
    name: 'available-unlisted-deleted',
    bug: 'a replica that left the catalogue is deleted with the writes that it accepted during a partition',
    edits: [
      {
        file: 'src/cluster/spaces/replica-reconciler.ts',
        text: "if (space?.kind !== 'available') deleteReplica(reconciler, replica)",
        replacement: "if (space?.kind !== 'available' || assignment === undefined) deleteReplica(reconciler, replica)",
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-drain.long.test.ts',
      name: 'a drained server replicates its isolated writes before deleting its replica',
    },
  },
  {
    name: 'available-comparison-begun-anew',
    bug: 'a replica that is receiving a peer’s state requests it again, which restarts the transfer',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'storing.has(peer) || isMerging(peer)',
        replacement: 'storing.has(peer)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-faults.long.test.ts',
      name: 'a replica catches up after a long partition while writes continue',
    },
  },
  {
    name: 'available-early-question-answered',
    bug: 'a replica restarts its response for a request that was sent before the response arrived',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: '!isNew && fullSyncSender.predatesTransfer(from, vector)',
        replacement: 'isNew && fullSyncSender.predatesTransfer(from, vector)',
      },
    ],
    test: {
      file: 'src/replication/crdt/full-sync.long.test.ts',
      name: 'a partition between distant replicas causes few full-state transfers',
    },
  },
  {
    name: 'available-not-asked-after-cut',
    bug: 'a replica does not start anti-entropy when a partition heals',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'onUp: (peer) => (peers().includes(peer) ? requestFrom(peer) : undefined),',
        replacement: 'onUp: () => undefined,',
      },
    ],
    scenario: 'available',
    check: 'equal',
    seeds: 5,
  },
]
