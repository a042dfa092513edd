/**
 * Runs a transaction that only reads, without the log. Like a range it shows one revision and is read in slices. If a
 * compaction may have removed what it reads, it starts again at the newest revision.
 */
import { err, invariant, ok, type Result } from '../../platform/base/index.ts'
import { directWriter, type EngineWriter } from '../engine/index.ts'
import { PACKED_ACTION, usesJobPacking, type RequestOp, type TxnRequest } from '../../protocol/etcd/index.ts'
import { QueueIndex, queueOps } from './queue/index.ts'
import { MAX_RESTARTS, type RangeCursor, type RevisionView } from './range-cursor.ts'
import { revisionCompacted } from './revision-errors.ts'
import { beforeHistoryMs, openRevisionMetadata, writtenMs, type RevisionMetadata } from './revision-metadata.ts'
import type { StoreContext } from './rollback.ts'
import { runTransaction } from './transaction.ts'
import type { Work } from './time-slice.ts'
import { Write } from './write.ts'

const refuse = (): void => invariant(false, 'reads-only', 'a transaction that only reads has written')
const READ_ONLY_WRITER: EngineWriter = directWriter(refuse, refuse)
/** A read-only transaction needs no lease lookup: only puts check leases. */
const NO_LEASES = { has: (): boolean => false } as const

/** The oldest revision that the transaction may read. Infinite if it reads only its own. */
function oldestRevisionOf({ success, failure }: TxnRequest): number {
  const revisionOf = (op: RequestOp): number => {
    if (op.type === 'range') return op.range.revision === 0 ? Infinity : op.range.revision
    if (op.type === 'packed' && op.packed.action === PACKED_ACTION.count) return Infinity
    return op.type === 'txn' ? oldestRevisionOf(op.txn) : -Infinity
  }
  return [...success, ...failure].reduce((oldest, op) => Math.min(oldest, revisionOf(op)), Infinity)
}

const hasOnlyRanges = ({ compare, success }: TxnRequest): boolean =>
  compare.length === 0 && success.every((op) => op.type === 'range' || (op.type === 'txn' && hasOnlyRanges(op.txn)))

export function openReadOnly(
  { reader, space, creationIndexes, deadIntervals, indexes, tableGuards, queues: unread }: StoreContext,
  store: RevisionView,
  request: TxnRequest,
  isWhole: () => boolean,
): RangeCursor {
  // Opening a queue index costs more than reading a key.
  const queues = hasOnlyRanges(request) ? unread : new QueueIndex(reader, space)
  const parts = { reader, space, creationIndexes, deadIntervals, indexes, tableGuards, queues }
  const slice = { writer: READ_ONLY_WRITER, left: 0 }
  let restarts = 0
  let view!: RevisionView
  let write!: Write
  let work!: Work<Result<Uint8Array>>
  let body: Result<Uint8Array> | undefined

  let awaitsIndex = usesJobPacking(request)

  let opened: RevisionMetadata | undefined
  const notes = (): RevisionMetadata => (opened ??= openRevisionMetadata(reader, space))
  const timeOf = (revision: number): number | undefined => writtenMs(notes(), view, revision, 0)

  const begin = (): void => {
    view = { revision: store.revision, compactedRevision: store.compactedRevision }
    // Like a range, it may read any number of keys, because it delays no log entry.
    write = new Write(parts, () => slice, view.revision, Number.POSITIVE_INFINITY, false)
    work = runTransaction(
      write,
      request,
      view,
      NO_LEASES,
      queueOps({
        queues: parts.queues,
        timeMs: 0,
        withBatches: true,
        withFlowControl: true,
        withJobOrder: true,
        withPacking: true,
        timeOf,
        beforeHistoryMs: (revision) => beforeHistoryMs(notes(), view, revision),
      }),
    )
  }
  begin()

  // Near the quota, compactions follow each other quickly. A long count must outlast those that stay behind it.
  const isOvertaken = (): boolean =>
    view.compactedRevision !== store.compactedRevision &&
    store.compactedRevision > Math.min(view.revision, oldestRevisionOf(request))

  return {
    sizeBytes: () => write.heldBytes,
    step(maxRecords) {
      if (body !== undefined) return true
      // The queue index has no revisions. It agrees with the keys only at the newest one, between two writes.
      if (awaitsIndex) {
        if (!isWhole()) return false
        awaitsIndex = false
        if (view.revision !== store.revision) begin()
      }
      if (isOvertaken()) {
        if (restarts++ === MAX_RESTARTS) {
          body = err(revisionCompacted(view.revision, store.compactedRevision))
          return true
        }
        begin()
      }
      slice.left = maxRecords
      const step = work.next()
      if (step.done === true) body = step.value
      return body !== undefined
    },
    result() {
      invariant(body !== undefined, 'range-finished')
      return body.ok ? ok({ body: body.value, revision: view.revision }) : body
    },
  }
}
