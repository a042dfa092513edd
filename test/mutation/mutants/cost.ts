/** Mutants of the caches and deferred writes that spare an operation work. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LAYERED = 'src/storage/engine/layered.ts'
const SESSION_CACHE = 'src/replication/replica/proposals/session-cache.ts'

const deferredWrites = (name: string) => ({ file: 'src/storage/engine/deferred-writes.test.ts', name })
const BOOKKEEPING = {
  file: 'src/replication/replica/apply/bookkeeping.test.ts',
  name: 'deferred session results and time leave the records and answers of immediate ones',
}

export const COST_MUTANTS: readonly Mutant[] = [
  {
    name: 'checkpoint-lacks-deferred-records',
    bug: 'a checkpoint has the applied index, but not the session results and windows of its entries',
    edits: [{ file: LAYERED, text: 'beforeFreeze: () => deferred.flushAll(),', replacement: 'beforeFreeze() {},' }],
    test: deferredWrites('a deferred record is written once for many batches, and survives a crash with their index'),
  },
  {
    name: 'commit-lacks-deferred-records',
    bug: 'only the last commit of a checkpoint has the deferred records, although a crash may follow any',
    edits: [
      { file: LAYERED, text: 'endBatch(group, to, () => deferred.flushAll())', replacement: 'endBatch(group, to)' },
    ],
    test: deferredWrites('a batch that ends a commit of the next checkpoint has its deferred record in that commit'),
  },
  {
    name: 'snapshot-lacks-deferred-records',
    bug: 'a snapshot has older session results than keys',
    edits: [{ file: LAYERED, text: '      deferred.flushAll()\n      const view', replacement: '      const view' }],
    test: deferredWrites('every reader sees a deferred record'),
  },
  {
    name: 'scan-misses-deferred-records',
    bug: 'a scan reads the outdated version of a deferred record',
    edits: [{ file: LAYERED, text: '    deferred.flushInterval(start, end)\n', replacement: '' }],
    test: deferredWrites('every reader sees a deferred record'),
  },
  {
    name: 'deferred-record-overwrites-later-write',
    bug: 'the key count of a restored space is replaced by the deferred one of the empty space',
    edits: [
      {
        file: LAYERED,
        text: '    deferred.flushKey(key)\n    checkpoints.fresh.write(',
        replacement: '    checkpoints.fresh.write(',
      },
    ],
    test: deferredWrites('a deferred record overwrites no later write or restore'),
  },
  {
    name: 'retry-of-newest-request-runs-again',
    bug: 'the session cache takes a retry of the newest request for a new one',
    edits: [
      {
        file: SESSION_CACHE,
        text: 'session.sequence > cached.highest',
        replacement: 'session.sequence >= cached.highest',
      },
    ],
    test: BOOKKEEPING,
  },
  {
    name: 'evicted-session-stays-cached',
    bug: 'a session stays in the cache after its record was evicted',
    edits: [{ file: SESSION_CACHE, text: 'this.#sessions.delete(latin1(evicted))', replacement: 'void evicted' }],
    test: BOOKKEEPING,
  },
  {
    name: 'unsaved-result-dropped-early',
    bug: 'the session cache keeps one result too few',
    edits: [
      { file: SESSION_CACHE, text: 'length > RESULTS_PER_SESSION)', replacement: 'length >= RESULTS_PER_SESSION)' },
    ],
    test: BOOKKEEPING,
  },
  {
    name: 'short-list-misses-a-key',
    bug: 'a list that outgrows its cache is scanned from its newest key, and skips the earlier jobs',
    edits: [{ file: 'src/storage/mvcc/queue/index-lists.ts', text: 'short[0] ?? key', replacement: 'key' }],
    test: {
      file: 'src/storage/mvcc/queue/index-lists.test.ts',
      name: 'a cached list visits the keys that the engine has, also while a visit changes it',
    },
  },
]
