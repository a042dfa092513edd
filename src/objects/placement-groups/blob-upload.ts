/**
 * Streams a blob to all replicas of its placement group in parallel, at the pace of the slowest. A failed or stalled
 * replica is dropped and repairs itself later. The write succeeds once enough replicas have it on disk.
 */
import { failure, type Failure, type MemberId } from '../../platform/base/index.ts'
import type { BlobEvents, BlobName, BlobWriter } from '../../storage/blobs/index.ts'
import type { Clock, Timer } from '../../platform/world/index.ts'
import { createCoalescer, type Coalescer } from './coalesce.ts'

/** A replica that stalls this long is dropped from the upload, if enough others remain. */
const STALL_MS = 5_000
/** An upload that makes no progress for this long fails, so that the client can retry on other servers. */
const TIMEOUT_MS = 60_000

/**
 * A replica to upload a blob to. A server that leaves the placement group and rejoins gets a new replica `id`: its data
 * was deleted.
 */
export type Target = {
  readonly id: MemberId
  readonly begin: (blob: BlobName, events: BlobEvents) => BlobWriter
}

/**
 * The size of each network message and disk write. Client data is coalesced, because each message costs an ack per
 * server.
 */
export const PIECE_BYTES = 262_144

/**
 * Whether a blob is durable, given the replicas that have it (`having`) and those that have or are still receiving it
 * (`going`). Can change if the placement group moves during the upload.
 */
export type IsDurable = (holders: readonly MemberId[], candidates: readonly MemberId[]) => boolean
type ReplicaWrite = { readonly target: Target; writer: BlobWriter | undefined; isFull: boolean; isDone: boolean }

export interface ReplicatedUpload extends Omit<BlobWriter, 'finish'> {
  /**
   * Ends the upload. `done` gets the replicas with the complete blob. `isSafe` is false if the placement group has
   * moved, and the caller must then re-replicate the blob.
   */
  finish(done: (replicas: readonly MemberId[], isSafe: boolean) => void): void
  /** Starts sending the blob to the target replicas. Data written earlier is buffered until then. */
  open(blob: BlobName, targets: readonly Target[], isEnough: IsDurable, pieceBytes?: number): void
  /** Fails the upload if it cannot start, such as when no placement group is writable. */
  fail(reason: Failure): void
}

const idsOf = (some: readonly ReplicaWrite[]): readonly MemberId[] => some.map(({ target }) => target.id)

/** With `waitsForAll`, a durable blob still waits for its other replicas, unless they stall. */
export function createBlobUpload(
  { clock }: { readonly clock: Pick<Clock, 'setTimer'> },
  { onRoom, onFailure }: BlobEvents,
  waitsForAll: boolean = false,
): ReplicatedUpload {
  let replicas: readonly ReplicaWrite[] | undefined
  let isEnough: IsDurable = () => false
  let buffered: Uint8Array[] = []
  let bufferedBytes = 0
  let pieces: Coalescer | undefined
  let isFull = false
  let isFinished = false
  let finished: Parameters<ReplicatedUpload['finish']>[0] | undefined
  let stalled: Timer | undefined
  let isPatient = waitsForAll

  const active = (): readonly ReplicaWrite[] => replicas?.filter(({ writer }) => writer !== undefined) ?? []
  /** Whether the given replicas alone can make the blob durable. */
  const areEnough = (some: readonly ReplicaWrite[]): boolean => isEnough(idsOf(some), idsOf(some))

  const stop = (): void => {
    isFinished = true
    buffered = []
    bufferedBytes = 0
    pieces?.clear()
    stalled?.cancel()
  }
  const fail = (reason: Failure): void => {
    if (isFinished) return
    stop()
    for (const replica of active()) replica.writer?.drop()
    onFailure(reason)
  }
  /** Completes the upload once enough replicas have the blob. The others finish in the background. */
  const conclude = (): void => {
    if (isFinished || finished === undefined) return
    const ready = active().filter(({ isDone }) => isDone)
    const isSafe = isEnough(idsOf(ready), idsOf(active()))
    if ((!isSafe || isPatient) && ready.length < active().length) return
    stop()
    finished(idsOf(ready), isSafe)
  }
  const dropReplica = (replica: ReplicaWrite, reason: Failure): void => {
    replica.writer = undefined
    if (isFinished) return
    if (!areEnough(active())) return fail(reason)
    resume()
    conclude()
  }
  /** A stalled replica blocks the others, so drop it after a timeout if enough remain. */
  const watchStall = (stalledMs: number = STALL_MS): void => {
    stalled?.cancel()
    stalled = clock.setTimer(STALL_MS, () => {
      const slow = active().filter((replica) => replica.isFull)
      // If all replicas are stalled, none can be singled out as the slow one.
      const late = slow.length === active().length ? [] : slow
      for (const replica of late) {
        if (isFinished || !areEnough(active().filter((other) => other !== replica))) continue
        replica.writer?.drop()
        dropReplica(replica, STALLED)
      }
      if (isFinished || !isFull) return undefined
      return stalledMs < TIMEOUT_MS ? watchStall(stalledMs + STALL_MS) : fail(STALLED)
    })
  }
  const resume = (): void => {
    if (!isFull || active().some((replica) => replica.isFull)) return
    isFull = false
    if (finished !== undefined) return
    stalled?.cancel()
    onRoom()
  }
  const send = (bytes: Uint8Array): void => {
    for (const replica of active()) if (replica.writer?.write(bytes) === false) replica.isFull = true
    if (!active().some((replica) => replica.isFull)) return
    if (!isFull) watchStall()
    isFull = true
  }
  const finishAll = (): void => {
    pieces?.end()
    stalled?.cancel()
    const failLater = (): void => void (stalled = clock.setTimer(TIMEOUT_MS, () => fail(STALLED)))
    const stopWaiting = (): void => {
      isPatient = false
      failLater()
      conclude()
    }
    if (isPatient) stalled = clock.setTimer(STALL_MS, stopWaiting)
    else failLater()
    for (const replica of active())
      replica.writer?.finish(() => {
        replica.isDone = true
        conclude()
      })
  }

  return {
    get waitingBytes() {
      return (
        bufferedBytes +
        (pieces?.waitingBytes ?? 0) +
        Math.max(0, ...active().map(({ writer }) => writer?.waitingBytes ?? 0))
      )
    },
    open(blob, targets, durabilityCheck, pieceBytes = PIECE_BYTES) {
      if (isFinished) return undefined
      isEnough = durabilityCheck
      const ids = targets.map(({ id }) => id)
      if (!isEnough(ids, ids)) return fail(TOO_FEW)
      replicas = targets.map((target) => {
        const replica: ReplicaWrite = { target, writer: undefined, isFull: false, isDone: false }
        replica.writer = target.begin(blob, {
          onRoom() {
            replica.isFull = false
            resume()
          },
          onFailure: (reason) => dropReplica(replica, reason),
        })
        return replica
      })
      pieces = createCoalescer(pieceBytes, send)
      const first = buffered
      buffered = []
      bufferedBytes = 0
      for (const bytes of first) pieces.push(bytes)
      if (finished !== undefined) return finishAll()
      if (first.length === 0) return undefined
      if (active().some((replica) => replica.isFull)) return watchStall()
      isFull = false
      return onRoom()
    },
    fail,
    write(bytes) {
      if (isFinished) return true
      if (pieces !== undefined) {
        pieces.push(bytes)
        return !isFull
      }
      buffered.push(bytes)
      bufferedBytes += bytes.length
      isFull = true
      return false
    },
    finish(done) {
      finished = done
      if (replicas !== undefined) finishAll()
    },
    drop() {
      if (isFinished) return
      stop()
      for (const replica of active()) replica.writer?.drop()
    },
  }
}

const TOO_FEW = failure(
  'no-leader',
  'cannot store the object: too few servers with a replica of the placement group can be reached',
)
const STALLED = failure('connection-lost', 'the upload failed: a replica stopped accepting the object’s content')
