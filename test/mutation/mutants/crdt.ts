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
    mistake: 'a comparison keeps one share of a counter, and forgets what other servers have added',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return sharesInOrder(Array.from(newest.values()))',
        replacement: 'return sharesInOrder(Array.from(newest.values()).slice(0, 1))',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-addition-lost',
    mistake: 'a deletion removes also what was written without its having seen it',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: "    case 'remove':\n      return rest",
        replacement: "    case 'remove':\n      return []",
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-removed-returns',
    mistake: 'a comparison takes values from the other copy that were removed here',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: '(one) => !includes(a.vector, one.dot) && ',
        replacement: '(one) => ',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-removal-missed',
    mistake: 'a comparison keeps values here that were removed at the other copy',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return includes(b.vector, one.dot) ? [] : one',
        replacement: 'return one',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-dot-used-twice',
    mistake: 'a server goes on with the run of its last start, so that a disk that is set back names writes again',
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
    mistake:
      'a copy goes on with a log that has lost its end, and writes entries that the next start takes for applied',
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
    mistake: 'a copy takes over the vector of another one that it only asks',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'const before = known.get(from)',
        replacement: 'const before = known.get(from)\n      state.vector = union(state.vector, vector)',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-gap-ignored',
    mistake: 'a copy answers from a log that was cut, as if it had everything',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy-responder.ts',
        text: 'const isCompacted = !covers(theirs, state.floor.vector)',
        replacement: 'const isCompacted = false',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-writes-lost-in-comparison',
    mistake: 'what a copy took while it compared is not applied to the result',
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
    mistake: 'a write is answered before it is in the log',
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
    mistake: 'a counter that was deleted counts additions on that were on their way',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'if (isSameDot(life, dot)) {',
        replacement: 'if (isSameDot(life, dot) || held.length === 0) {',
      },
    ],
    ...FOUND_BY,
  },
  {
    name: 'available-unknown-not-asked-back',
    mistake: 'a copy that begins in the place of another one is taken for that, and not asked',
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
    mistake: 'a copy that the catalogue does not list yet is asked once only',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'new Set([...peers(), ...known.keys()])',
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
    mistake: 'a copy takes no writes while the home group has no leader',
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
    mistake: 'a server numbers its runs on its disk, so that one that is set back names writes again',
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
    mistake: 'a text replaces others that its server had not seen',
    edits: [
      {
        file: 'src/replication/crdt/crdt-values.ts',
        text: 'return inOrder([...rest, withExpiry({ dot, timeMs: effect.timeMs',
        replacement: 'return inOrder([withExpiry({ dot, timeMs: effect.timeMs',
      },
    ],
    scenario: 'available',
    check: 'write-lost',
    seeds: 20,
  },
  {
    name: 'available-leaves-unconfirmed',
    mistake: 'a copy is deleted before another one has everything that it has',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: "own?.state === 'leaving' && here?.canGo(staying(others))",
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
    mistake: 'a copy that leaves does not count what is on its way to the disk, which is acknowledged and then deleted',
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
    mistake: 'a copy that vanished from the catalogue is deleted with what it took while its server was cut off',
    edits: [
      {
        file: 'src/cluster/spaces/replica-reconciler.ts',
        text: "if (space?.kind !== 'available') deleteReplica(reconciler, one)",
        replacement: "if (space?.kind !== 'available' || now === undefined) deleteReplica(reconciler, one)",
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-drain.long.test.ts',
      name: 'a drained server replicates its isolated writes before deleting its replica',
    },
  },
  {
    name: 'available-comparison-begun-anew',
    mistake: 'a copy that takes over the state of another one asks that again, which makes it begin anew',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'taking.has(peer) || isAdopting(peer)',
        replacement: 'taking.has(peer)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-faults.long.test.ts',
      name: 'a replica catches up after a long partition while writes continue',
    },
  },
  {
    name: 'available-early-question-answered',
    mistake: 'a copy begins its answer anew for a question that was sent before the answer arrived',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: '!isNew && comparisons.isUnheard(from, vector)',
        replacement: 'isNew && comparisons.isUnheard(from, vector)',
      },
    ],
    test: {
      file: 'src/replication/crdt/full-sync.long.test.ts',
      name: 'a partition between distant replicas causes few full-state transfers',
    },
  },
  {
    name: 'available-not-asked-after-cut',
    mistake: 'a copy does not ask others for what it lacks when it reaches them again',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: 'onUp: (peer) => (peers().includes(peer) ? ask(peer) : undefined),',
        replacement: 'onUp: () => undefined,',
      },
    ],
    scenario: 'available',
    check: 'equal',
    seeds: 5,
  },
]
