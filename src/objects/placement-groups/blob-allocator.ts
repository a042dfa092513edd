/**
 * Allocates blob ids, and writes each blob's metadata record before its first byte. Ids are reserved in batches ahead
 * of demand, which saves each upload a transaction. The pool of reserved ids grows with the upload rate, and is empty
 * when idle.
 */
import { err, failure, ok, toHex, type Done, type Failure } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { GroupChooser } from './group-chooser.ts'
import type { MetadataSpace, BlobLeases, LeaseRef, StoreError } from '../metadata/index.ts'
import { deleteOp, encodeBlobRecord, isFirstVersion, blobKey, putOp, storageFailureOf } from '../metadata/index.ts'

const ID_BYTES = 16
const TIMEOUT_MS = 15_000
/** Reserved blob ids that stay unused this long are released. */
const IDLE_MS = 10_000
/** The maximum size of the pool of reserved blob ids. */
const MAX_READY = 16
/** A transaction has at most 128 operations. */
const MAX_BATCH = 64

/** A reserved blob id, whose metadata record lives as long as the lease. The upload must release the lease. */
export type ReservedBlob = { readonly blob: BlobName; readonly lease: LeaseRef }

export interface BlobAllocator {
  /** Calls back with a reserved blob id. Errors: `quota-exceeded` or `disk-full` if its record does not fit, else `no-leader`. */
  take(done: OnReserved): void
  /**
   * Deletes the metadata records of abandoned uploads, retrying until it succeeds: other uploads may keep their shared
   * lease alive for long.
   */
  abandon(blobs: readonly BlobName[]): void
}

type OnReserved = Done<ReservedBlob>

export const TOO_FEW_SERVERS: Failure = failure(
  'no-leader',
  'cannot store the object: too few servers that could store the content can be reached',
)

const refusalOf = (error: StoreError): Failure => storageFailureOf(error) ?? TOO_FEW_SERVERS

export type BlobAllocatorContext = {
  readonly world: Pick<World, 'clock' | 'random' | 'endOfTurn'>
  readonly metadata: Pick<MetadataSpace, 'commit'>
  readonly leases: BlobLeases
  readonly choice: Pick<GroupChooser, 'choose' | 'isGood'>
}

/**
 * Deletes a blob's record if it is uncommitted (version 1). A nested txn, so that one missing record does not fail the
 * batch.
 */
function deleteUncommittedOp(blob: BlobName): RequestOp {
  const key = blobKey(blob)
  return { type: 'txn', txn: { compare: [isFirstVersion(key)], success: [deleteOp(key)], failure: [] } }
}

export function createBlobAllocator({ world, metadata, leases, choice }: BlobAllocatorContext): BlobAllocator {
  const { clock, random } = world
  let spare: readonly ReservedBlob[] = []
  let waiting: readonly OnReserved[] = []
  let isReserving = false
  /** The number of blob ids handed out since the idle timer was set. */
  let taken = 0
  let idle: Timer | undefined
  const untilMs = (): number => clock.monotonicMs() + TIMEOUT_MS

  const forget = (blobNames: readonly ReservedBlob[]): void => {
    if (blobNames.length === 0) return
    for (const { lease } of blobNames) lease.release()
    abandon(blobNames.map(({ blob }) => blob))
  }

  const abandon = (blobs: readonly BlobName[]): void =>
    metadata.commit(
      { compare: [], success: blobs.map(deleteUncommittedOp), failure: [] },
      { untilMs: untilMs() },
      (result) => {
        if (!result.ok) clock.setTimer(TIMEOUT_MS, () => abandon(blobs))
      },
    )

  const watchIdle = (): void => {
    idle ??= clock.setTimer(IDLE_MS, () => {
      idle = undefined
      const surplus = spare.slice(taken)
      spare = spare.slice(0, taken)
      taken = 0
      forget(surplus)
      if (spare.length > 0) watchIdle()
    })
  }

  /** Hands reserved blob ids to waiting uploads, in FIFO order. */
  const serve = (blobNames: readonly ReservedBlob[]): void => {
    const served = waiting.slice(0, blobNames.length)
    waiting = waiting.slice(blobNames.length)
    spare = [...spare, ...blobNames.slice(served.length)]
    for (const [at, reserved] of blobNames.entries()) served[at]?.(ok(reserved))
  }

  /** Reserves a blob id for each waiting upload, plus spares if uploads are frequent. */
  const reserve = (): void => {
    const ahead = Math.min(taken - 1, MAX_READY)
    if (isReserving || (waiting.length === 0 && spare.length * 2 >= ahead)) return
    isReserving = true
    const count = Math.min(MAX_BATCH, waiting.length + Math.max(0, ahead - spare.length))
    const waitingCount = waiting.length
    const fail = (reason: Failure): void => {
      isReserving = false
      const failed = waiting.slice(0, waitingCount)
      waiting = waiting.slice(waitingCount)
      for (const done of failed) done(err(reason))
      if (waiting.length > 0) reserve()
    }
    leases.take(untilMs(), (granted) => {
      if (!granted.ok) return fail(refusalOf(granted.error))
      const lease = granted.value
      const groups = Array.from({ length: count }, choice.choose).filter((group) => group !== undefined)
      const blobNames = groups.map((group) => ({
        blob: { group, id: toHex(random.bytes(ID_BYTES)) },
        lease: lease.share(),
      }))
      lease.release()
      if (blobNames.length === 0) return fail(TOO_FEW_SERVERS)
      const success = blobNames.map(({ blob }) => putOp(blobKey(blob), encodeBlobRecord({ sizeBytes: 0 }), lease.id))
      return metadata.commit({ compare: [], success, failure: [] }, { untilMs: untilMs() }, (result) => {
        if (!result.ok) {
          // Delete the blob records anyway: the commit may have succeeded although its response was lost.
          forget(blobNames)
          return fail(refusalOf(result.error))
        }
        isReserving = false
        serve(blobNames)
        return reserve()
      })
    })
  }

  return {
    abandon,
    take(done) {
      taken++
      watchIdle()
      const at = spare.findIndex(({ blob, lease }) => lease.isFresh() && choice.isGood(blob.group))
      const reserved = spare[at]
      forget(spare.slice(0, reserved === undefined ? spare.length : at))
      spare = reserved === undefined ? [] : spare.slice(at + 1)
      if (reserved === undefined) waiting = [...waiting, done]
      else world.endOfTurn(() => done(ok(reserved)))
      reserve()
    },
  }
}
