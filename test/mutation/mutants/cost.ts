/** Mutants of the caches and deferred writes that spare an operation work. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LAYERED = 'src/storage/engine/layered.ts'
const SESSION_CACHE = 'src/replication/replica/proposals/session-cache.ts'

const deferredWrites = (name: string) => ({ file: 'src/storage/engine/deferred-writes.test.ts', name })
const BOOKKEEPING = {
  file: 'src/replication/replica/apply/bookkeeping.test.ts',
  name: 'deferred session results and time leave the records and answers of immediate ones',
}

const unaryFrames = (name: string) => ({ file: 'src/protocol/http/unary-frames.test.ts', name })

export const COST_MUTANTS: readonly Mutant[] = [
  {
    name: 'call-frame-loses-sequence',
    bug: 'a write that is sent as one frame has no sequence number, so its retry is not deduplicated',
    edits: [
      {
        file: 'src/protocol/http/unary-frames.ts',
        text: 'output.u32(sequence)',
        replacement: 'output.u32(0 * sequence)',
      },
    ],
    test: unaryFrames('each call has its own sequence number and timeout, however large'),
  },
  {
    name: 'call-frame-without-offer',
    bug: 'the client sends its extension frame to etcd or a proxy, which ignores it',
    edits: [
      {
        file: 'src/protocol/http/http2-control.ts',
        text: 'peerHasUnaryFrames = value === 1',
        replacement: 'peerHasUnaryFrames = value >= 1',
      },
    ],
    test: unaryFrames('a server that does not offer the frames gets none, and cannot send one'),
  },
  {
    name: 'reply-frame-for-any-client',
    bug: 'the server answers a standard gRPC call with its extension frame',
    edits: [
      { file: 'src/protocol/http/grpc-responses.ts', text: 'stream.callFields === undefined || ', replacement: '' },
    ],
    test: unaryFrames('a small call is one frame each way, and a large request or response has the usual ones'),
  },
  {
    name: 'shared-write-overtakes',
    bug: 'a small WAL write uses shared memory while an earlier call is pending, and gets that call’s result',
    edits: [
      {
        file: 'src/platform/world/node/file-thread.ts',
        text: 'pending.length === 1 && call.name',
        replacement: 'call.name',
      },
    ],
    test: {
      file: 'src/platform/world/node/file-thread.test.ts',
      name: 'calls complete in order with their own results, whether they use shared memory or a message',
    },
  },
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
