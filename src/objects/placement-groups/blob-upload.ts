/**
 * Writes one blob to all servers with a copy of its shard at once, as fast as the slowest of them takes it. A server
 * that fails or stalls is left behind, and fetches the blob later. The blob counts as soon as enough whole copies have
 * it on disk.
 */
import type { Failure, MemberId } from '../../platform/base/index.ts'
import { failure } from '../../platform/base/index.ts'
import type { BlobEvents, BlobName, BlobWriter } from '../../storage/blobs/index.ts'
import type { Clock, Timer } from '../../platform/world/index.ts'
import type { Pieces } from './pieces.ts'
import { createPieces } from './pieces.ts'

/** A copy that takes nothing for so long is left behind, if the others are enough. */
const STALL_MS = 5_000
/** If too few copies go on for so long, the upload fails, so that its client can try again with other servers. */
const PATIENCE_MS = 60_000

/**
 * One copy of the shard. A server that leaves the shard and comes back has another `id`, because it has removed
 * its files.
 */
export type Target = {
  readonly id: MemberId
  readonly begin: (blob: BlobName, heard: BlobEvents) => BlobWriter
}

/**
 * So many bytes are sent at once, and written to a disk at once. A client's bytes come in smaller pieces, and each of
 * them would cost an answer of each server.
 */
export const PIECE_BYTES = 262_144

/**
 * Whether a blob is safe that the copies `having` have, while those in `going` have it or still take it. The answer
 * changes if the shard moves during the upload.
 */
export type IsEnough = (having: readonly MemberId[], going: readonly MemberId[]) => boolean
type Copy = { readonly target: Target; writer: BlobWriter | undefined; isFull: boolean; isDone: boolean }

export interface BlobUploading extends Omit<BlobWriter, 'finish'> {
  /**
   * No more bytes come. `done` gets the copies that have the whole blob. It is not safe if the shard has moved to other
   * servers meanwhile, and somebody has to bring it there.
   */
  finish(done: (copies: readonly MemberId[], isSafe: boolean) => void): void
  /** Begins to write pieces of this size. The bytes that came before are kept until then. */
  open(blob: BlobName, targets: readonly Target[], isEnough: IsEnough, pieceBytes?: number): void
  /** Ends the upload because it cannot begin. */
  fail(why: Failure): void
}

export function createBlobUpload(
  { clock }: { readonly clock: Pick<Clock, 'setTimer'> },
  { onRoom, onFailure }: BlobEvents,
): BlobUploading {
  let copies: readonly Copy[] | undefined
  let isEnough: IsEnough = () => false
  let early: Uint8Array[] = []
  let earlyBytes = 0
  let pieces: Pieces | undefined
  let isFull = false
  let isOver = false
  let finished: Parameters<BlobUploading['finish']>[0] | undefined
  let stalled: Timer | undefined

  const active = (): readonly Copy[] => copies?.filter(({ writer }) => writer !== undefined) ?? []
  const idsOf = (some: readonly Copy[]): readonly MemberId[] => some.map(({ target }) => target.id)
  /** Whether the blob can become safe if only these copies go on. */
  const areEnough = (some: readonly Copy[]): boolean => isEnough(idsOf(some), idsOf(some))

  const stop = (): void => {
    isOver = true
    early = []
    earlyBytes = 0
    pieces?.clear()
    stalled?.cancel()
  }
  const fail = (why: Failure): void => {
    if (isOver) return
    stop()
    for (const copy of active()) copy.writer?.drop()
    onFailure(why)
  }
  /** Looks whether enough copies have the whole blob. The others go on by themselves then. */
  const conclude = (): void => {
    if (isOver || finished === undefined) return
    const ready = active().filter(({ isDone }) => isDone)
    const isSafe = isEnough(idsOf(ready), idsOf(active()))
    if (!isSafe && ready.length < active().length) return
    stop()
    finished(idsOf(ready), isSafe)
  }
  const leaveBehind = (copy: Copy, why: Failure): void => {
    copy.writer = undefined
    if (isOver) return
    if (!areEnough(active())) return fail(why)
    goOn()
    conclude()
  }
  /** A copy that takes no more holds the others up. After a time it is given up, if the others are enough. */
  const watchStall = (stalledMs: number = STALL_MS): void => {
    stalled?.cancel()
    stalled = clock.setTimer(STALL_MS, () => {
      const slow = active().filter((copy) => copy.isFull)
      // If no copy goes on, it is not known yet which of them will be late.
      const late = slow.length === active().length ? [] : slow
      for (const copy of late) {
        if (isOver || !areEnough(active().filter((one) => one !== copy))) continue
        copy.writer?.drop()
        leaveBehind(copy, STALLED)
      }
      if (isOver || !isFull) return undefined
      return stalledMs < PATIENCE_MS ? watchStall(stalledMs + STALL_MS) : fail(STALLED)
    })
  }
  const goOn = (): void => {
    if (!isFull || active().some((copy) => copy.isFull)) return
    isFull = false
    if (finished !== undefined) return
    stalled?.cancel()
    onRoom()
  }
  const send = (bytes: Uint8Array): void => {
    for (const copy of active()) if (copy.writer?.write(bytes) === false) copy.isFull = true
    if (!active().some((copy) => copy.isFull)) return
    if (!isFull) watchStall()
    isFull = true
  }
  const finishAll = (): void => {
    pieces?.end()
    stalled?.cancel()
    stalled = clock.setTimer(PATIENCE_MS, () => fail(STALLED))
    for (const copy of active())
      copy.writer?.finish(() => {
        copy.isDone = true
        conclude()
      })
  }

  return {
    get waitingBytes() {
      return (
        earlyBytes +
        (pieces?.waitingBytes ?? 0) +
        Math.max(0, ...active().map(({ writer }) => writer?.waitingBytes ?? 0))
      )
    },
    open(blob, targets, judge, pieceBytes = PIECE_BYTES) {
      if (isOver) return undefined
      isEnough = judge
      const ids = targets.map(({ id }) => id)
      if (!isEnough(ids, ids)) return fail(TOO_FEW)
      copies = targets.map((target) => {
        const copy: Copy = { target, writer: undefined, isFull: false, isDone: false }
        copy.writer = target.begin(blob, {
          onRoom() {
            copy.isFull = false
            goOn()
          },
          onFailure: (why) => leaveBehind(copy, why),
        })
        return copy
      })
      pieces = createPieces(pieceBytes, send)
      const first = early
      early = []
      earlyBytes = 0
      for (const bytes of first) pieces.push(bytes)
      if (finished !== undefined) return finishAll()
      if (first.length === 0) return undefined
      if (active().some((copy) => copy.isFull)) return watchStall()
      isFull = false
      return onRoom()
    },
    fail,
    write(bytes) {
      if (isOver) return true
      if (pieces !== undefined) {
        pieces.push(bytes)
        return !isFull
      }
      early.push(bytes)
      earlyBytes += bytes.length
      isFull = true
      return false
    },
    finish(done) {
      finished = done
      if (copies !== undefined) finishAll()
    },
    drop() {
      if (isOver) return
      stop()
      for (const copy of active()) copy.writer?.drop()
    },
  }
}

const TOO_FEW = failure('no-leader', 'too few servers with a copy of the shard can be reached')
const STALLED = failure('connection-lost', 'a server takes no more of the content')
