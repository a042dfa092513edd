/** Mutants of the reads on an application's thread. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const engine = (name: string) => ({ file: 'src/storage/engine/sharing.test.ts', name })
const solitude = (name: string) => ({ file: 'src/replication/replica/shared-state.test.ts', name })
const simulated = (name: string) => ({ file: 'test/integration/local-reads.long.test.ts', name })
const client = (name: string) => ({ file: 'src/client/rpc/local-reads.test.ts', name })
const interleaved = engine('a read that is not discarded sees exactly the newest published state')
const linearizable = {
  file: 'src/lab/scenarios/deploys/local-reads.long.test.ts',
  name: 'local reads stay linearizable while one instance grows and shrinks',
}

export const LOCAL_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'local-read-misses-batch',
    bug: 'a batch is answered before it is published',
    edits: [
      {
        file: 'src/storage/engine/layered.ts',
        text: 'for (const share of shares.all) share.publish()',
        replacement: '',
      },
    ],
    test: interleaved,
  },
  {
    name: 'local-read-spans-freeze',
    bug: 'the epoch stays when a memtable is frozen, so a read may see a later batch in the store',
    edits: [{ file: 'src/storage/engine/sharing.ts', text: '.clear()\n    this.#epoch++', replacement: '.clear()' }],
    test: engine('a checkpoint that begins during a read discards it'),
  },
  {
    name: 'local-read-spans-epochs',
    bug: 'a read that ends in another epoch is kept',
    edits: [
      {
        file: 'src/storage/engine/shared-reader.ts',
        text: 'this.#header.isStillCurrent()',
        replacement: '!this.#header.hasEnded()',
      },
    ],
    test: interleaved,
  },
  {
    name: 'local-read-sees-unpublished',
    bug: 'a reader ignores the published end of a memtable',
    edits: [{ file: 'src/storage/engine/shared-memtable.ts', text: 'at >= this.limit;', replacement: 'at < 0;' }],
    test: interleaved,
  },
  {
    name: 'local-read-of-incomplete-memtable',
    bug: 'a memtable that lacks writes is read',
    edits: [
      {
        file: 'src/storage/engine/sharing.ts',
        text: '!oldest.isIncomplete && !fresh.isIncomplete',
        replacement: '!fresh.isIncomplete',
      },
    ],
    test: engine('a memtable that overflows its shared memory is not read until it is flushed'),
  },
  {
    name: 'local-read-during-restore',
    bug: 'a share outlives the start of a restore',
    edits: [{ file: 'src/storage/engine/layered.ts', text: 'beforeSwap: () => shares.endAll(),', replacement: '' }],
    test: engine('a restore ends a share and the read in progress, and admits no other meanwhile'),
  },
  {
    name: 'local-read-of-old-file',
    bug: 'a share outlives a defragmentation',
    edits: [
      {
        file: 'src/storage/engine/layered.ts',
        text: 'shares.suspendUntil(done)',
        replacement: 'done',
      },
    ],
    test: engine('a defragmentation ends a share and the read in progress, and admits no other meanwhile'),
  },
  {
    name: 'local-read-from-stale-cache',
    bug: 'a cached record survives a write in the memtable of its reading',
    edits: [
      {
        file: 'src/storage/engine/record-cache.ts',
        text: 'stamp < (words[at] as number)',
        replacement: 'stamp <= (words[at] as number) && at > 0',
      },
    ],
    test: interleaved,
  },
  {
    name: 'local-read-pins-pages',
    bug: 'a reader keeps its transaction',
    edits: [{ file: 'src/storage/engine/shared-reader.ts', text: 'this.#store?.release()', replacement: '' }],
    test: interleaved,
  },
  {
    name: 'alone-beside-learner',
    bug: 'a learner does not count as a peer',
    edits: [{ file: 'src/replication/replica/shared-state.ts', text: ' + config.learners.length', replacement: '' }],
    test: solitude('a learner ends the solitude as soon as it is in the log'),
  },
  {
    name: 'alone-before-applied',
    bug: 'a new sole leader serves local reads before it has applied its log',
    edits: [
      {
        file: 'src/replication/replica/shared-state.ts',
        text: 'appliedIndex() >= since.lastIndex',
        replacement: 'appliedIndex() >= 0',
      },
    ],
    test: solitude('a sole leader is alone once it has applied the log that it began with'),
  },
  {
    name: 'local-read-without-barrier',
    bug: 'with peers, a read skips its barrier',
    edits: [
      {
        file: 'src/client/rpc/local-reads.ts',
        text: "return consistency === 'confirmed' || ",
        replacement: "return consistency !== 'at-revision' || ",
      },
    ],
    test: linearizable,
  },
  {
    name: 'local-read-after-failed-barrier',
    bug: 'a barrier that fails releases its reads all the same',
    edits: [{ file: 'src/client/rpc/read-barriers.ts', text: 'release(hasPassed)\n', replacement: 'release(true)\n' }],
    test: simulated('a server that is cut off answers no read from its own state'),
  },
  {
    name: 'local-read-joins-sent-barrier',
    bug: 'a barrier also releases the reads that began after it was sent',
    edits: [
      {
        file: 'src/client/rpc/read-barriers.ts',
        text: '      this.#inFlight--\n',
        replacement: '      this.#inFlight--\n      waiting.push(...this.#waiting.splice(0))\n',
      },
    ],
    test: {
      file: 'src/client/rpc/read-barriers.test.ts',
      name: 'a read passes only a barrier that was sent after it began',
    },
  },
  {
    name: 'local-read-during-alarm',
    bug: 'a share outlives an alarm',
    edits: [
      {
        file: 'src/replication/replica/shared-state.ts',
        text: ' && applier.alarms.list().length === 0',
        replacement: '',
      },
    ],
    test: simulated('an alarm, a deleted space and a stop end local reads'),
  },
  {
    name: 'local-read-after-revocation',
    bug: 'a share outlives a change of permissions',
    edits: [
      {
        file: 'src/cluster/member/requests/read-grants.ts',
        text: 'isValid: isPermitted,',
        replacement: 'isValid: () => isPermitted() || true,',
      },
    ],
    test: simulated('a client without a user loses its local reads when users are enabled'),
  },
  {
    name: 'local-read-of-forbidden-key',
    bug: 'a grant covers all keys',
    edits: [
      {
        file: 'src/server/embedded/local-stores.ts',
        text: '!this.hasUsers || covers(',
        replacement: 'this.hasUsers || covers(',
      },
    ],
    test: simulated('local reads keep to the permissions of their user'),
  },
  {
    name: 'local-read-of-dropped-index',
    bug: 'a reader keeps the indexes that it has loaded',
    edits: [
      {
        file: 'src/storage/mvcc/shared-reads.ts',
        text: 'this.#loaded?.version === state.indexVersion',
        replacement: 'this.#loaded !== undefined',
      },
    ],
    test: simulated('a dropped index and a hidden tenant are gone from local reads at once'),
  },
  {
    name: 'local-read-unbounded',
    bug: 'a long range blocks the application',
    edits: [{ file: 'src/storage/mvcc/shared-reads.ts', text: 'steps < MAX_STEPS && ', replacement: '' }],
    test: simulated('errors and long reads come from the server'),
  },
  {
    name: 'local-read-answers-refused-request',
    bug: 'a get of the empty key finds nothing instead of failing',
    edits: [{ file: 'src/server/embedded/local-stores.ts', text: 'key.length === 0 || ', replacement: '' }],
    test: simulated('errors and long reads come from the server'),
  },
  {
    name: 'local-read-keeps-mixed-state',
    bug: 'what a discarded read has cached answers later reads',
    edits: [
      {
        file: 'src/server/embedded/local-stores.ts',
        text: 'if (!isConsistent) this.reads.forget()',
        replacement: 'if (hasThrown) this.reads.forget()',
      },
    ],
    test: {
      file: 'src/server/embedded/local-stores.test.ts',
      name: 'nothing that a read has learned is kept if the read spans two epochs',
    },
  },
  {
    name: 'local-reads-dropped-at-close',
    bug: 'reads that wait for a burst never settle after a close',
    edits: [{ file: 'src/client/rpc/local-reads.ts', text: 'this.#bursts.flush()', replacement: '' }],
    test: client('closing settles the reads that wait for a burst, although no turn follows'),
  },
  {
    name: 'function-trusts-earlier-round',
    bug: 'a round that was sent before a function began confirms its permissions',
    edits: [
      {
        file: 'src/client/rpc/local-reads.ts',
        text: 'this.#lastConfirmed > (options',
        replacement: 'this.#lastConfirmed >= (options',
      },
    ],
    test: client('with users, a function reads its revision only once the own member has answered a later read'),
  },
  {
    name: 'function-trusts-other-member',
    bug: 'an answer of another member confirms the own permissions',
    edits: [{ file: 'src/client/rpc/local-reads.ts', text: 'if (isOwn(store, response)) this', replacement: 'this' }],
    test: client('with users, a function reads its revision only once the own member has answered a later read'),
  },
  {
    name: 'function-trusts-serializable-read',
    bug: 'a serializable read, which a cut-off server answers, confirms the own permissions',
    edits: [
      {
        file: 'src/client/rpc/local-reads.ts',
        text: "isLinearizable = read.consistency === 'linearizable' && ",
        replacement: 'isLinearizable = ',
      },
    ],
    test: client('with users, a serializable read or a lease read confirms no permissions'),
  },
  {
    name: 'local-past-read-outside-function',
    bug: 'any range at a revision is read without a round',
    edits: [
      { file: 'src/client/rpc/local-reads.ts', text: ' && runOptionsIn(options) !== undefined ?', replacement: ' ?' },
    ],
    test: simulated('with peers, concurrent reads share a barrier, and a function pays one round'),
  },
  {
    name: 'follower-reads-alone',
    bug: 'a replica with peers answers local reads without a barrier',
    edits: [{ file: 'src/replication/replica/shared-state.ts', text: 'Number(isAlone())', replacement: '1' }],
    scenario: 'local-reads',
    check: 'linearizable',
    seeds: 4,
  },
  {
    name: 'local-reads-starve-timers',
    bug: 'local reads never give the event loop a turn',
    edits: [
      {
        file: 'src/client/rpc/read-bursts.ts',
        text: 'nowMs < this.#endMs && this.#readsLeft-- > 0',
        replacement: 'true',
      },
    ],
    test: { file: 'src/server/embedded/node/local-reads.long.test.ts', name: 'a loop of local reads lets timers run' },
  },
]
