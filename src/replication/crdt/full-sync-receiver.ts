/**
 * Receiving side of full-state anti-entropy: merges a peer's CRDT entries with a snapshot of the local ones. The merged
 * entries and their version vector replace the local state atomically, since one without the other would resurrect
 * removed values.
 *
 * The replica keeps serving during the merge. Writes pause only while the result is installed and the log entries since
 * the snapshot are replayed onto it.
 */
import { workSlice, type Failure, type MemberId } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { stagingBackoffMs } from '../../storage/engine/index.ts'
import { encodeTime } from './ttl.ts'
import { beginMerge, endMerge, floorWith, mergeOne, type CellsMessage, type Merge } from './full-sync-merge.ts'
import { replay } from './recovery.ts'
import { recordKey, type CrdtState } from './state.ts'
import { covers, union } from './version-vector.ts'
import type { Writes } from './writes.ts'

/** Idle timeout of a full-state transfer. It doubles after each expiry, as the peer may be on a slow link. */
const IDLE_TIMEOUT_MS = 10_000
const MAX_IDLE_TIMEOUT_MS = 7_200_000
const SLICE = { maxMs: 5, maxSteps: 1_000 } as const

export interface FullSyncReceiver {
  onCells(from: MemberId, message: CellsMessage): void
  onDown(peer: MemberId): void
  /** Whether a full-state transfer from this peer is in progress. */
  isFrom(peer: MemberId): boolean
  /** The log must retain all entries after this index, to replay them after the full-state merge. */
  readonly neededFrom: number
  readonly isReplacing: boolean
  /** Runs `read` at once or, while the result of a full-state merge is being installed, after that. */
  whenWhole(read: () => void): void
  close(): void
}

export type FullSyncReceiverContext = {
  readonly state: CrdtState
  readonly writes: Pick<Writes, 'pause' | 'resume'>
  /** Called when a full-state merge completes or fails. */
  readonly onEnd: (isMerged: boolean) => void
}

/** Reports a merge that does not fit on the disk, and returns when the next may start. */
function backOff({ options, environment: { world } }: CrdtState, merge: Merge, { code, message }: Failure): number {
  const nowMs = world.clock.monotonicMs()
  world.diagnostics.log(code === 'disk-full' ? 'error' : 'warn', 'full-sync-refused', { group: options.group, message })
  return nowMs + stagingBackoffMs(nowMs - merge.startedMs, world.random.fraction())
}

export function createFullSyncReceiver({ state, writes, onEnd }: FullSyncReceiverContext): FullSyncReceiver {
  const { options, environment } = state
  const { world, send } = environment
  let current: Merge | undefined
  let isReplacing = false
  let reads: (() => void)[] = []
  let idleTimer: Timer | undefined
  let idleTimeoutMs = IDLE_TIMEOUT_MS
  let backoffUntilMs = Number.NEGATIVE_INFINITY

  const runWaitingReads = (): void => {
    const waitingReads = reads
    reads = []
    for (const read of waitingReads) read()
  }

  const release = (merge: Merge): void => {
    current = undefined
    endMerge(merge)
  }

  const abort = (): void => {
    if (current === undefined || isReplacing) return
    current.restore.abort()
    release(current)
  }

  const giveUp = (): void => {
    if (current === undefined || isReplacing) return
    abort()
    onEnd(false)
  }

  /**
   * Restarts the transfer's idle timeout. The sender may drop a full-state transfer silently, e.g. on a new sync
   * request.
   */
  const resetIdleTimer = (): void => {
    idleTimer?.cancel()
    idleTimer = world.clock.setTimer(idleTimeoutMs, () => {
      if (current === undefined) return
      if (current.inbox.length > 0) return resetIdleTimer()
      idleTimeoutMs = Math.min(MAX_IDLE_TIMEOUT_MS, 2 * idleTimeoutMs)
      giveUp()
    })
  }

  const continueMerge = (merge: Merge): void => {
    if (merge.isRunning || current !== merge) return
    merge.isRunning = true
    let outcome = 'on' as ReturnType<typeof mergeOne>
    const mergeNext = (): boolean => {
      outcome = mergeOne(state, merge)
      return outcome !== 'on'
    }
    workSlice(() => world.clock.monotonicMs(), SLICE, mergeNext)
    const shortage = merge.restore.checkRoom()
    if (shortage !== undefined) {
      backoffUntilMs = backOff(state, merge, shortage)
      return giveUp()
    }
    const resume = (): void => {
      merge.isRunning = false
      continueMerge(merge)
    }
    if (outcome === 'full') return merge.restore.onDrain(resume)
    if (outcome === 'on') return world.endOfTurn(resume)
    merge.isRunning = false
    if (outcome === 'whole') return replace(merge)
    if (outcome === 'empty') return undefined
    world.diagnostics.log('error', 'copy-not-understood', { from: merge.from, message: 'cells are out of order' })
    return giveUp()
  }

  const replace = (merge: Merge): void => {
    const { index, peerVector, vector, restore } = merge
    if (merge.hasTtls) restore.add(recordKey(options, 'time'), encodeTime(state.nowMs(), false))
    isReplacing = true
    const { beforeMerge = (proceed) => proceed(() => undefined) } = state.environment
    const whenReady = (proceed: (onMerged: () => void) => void): void => writes.pause(() => beforeMerge(proceed))
    whenReady((onMerged) => {
      if (state.isClosed) {
        restore.abort()
        onMerged()
        return release(merge)
      }
      return restore.commit(index, ({ ok }) => {
        onMerged()
        release(merge)
        if (state.isClosed) return
        if (ok) {
          idleTimeoutMs = IDLE_TIMEOUT_MS
          state.vector = vector
          state.floor = floorWith(state, peerVector)
          state.marks = state.marks.flatMap((mark) =>
            mark.index > index ? [] : { ...mark, vector: union(mark.vector, peerVector) },
          )
        }
        replay(state, () => {
          isReplacing = false
          runWaitingReads()
          writes.resume()
          world.diagnostics.log('info', 'copy-compared', { group: options.group, ok })
          onEnd(ok)
        })
      })
    })
  }

  return {
    onCells(from, message) {
      // Acknowledge the start of the transfer. Until then, the sender treats our sync requests as outdated.
      if (message.sequence === 0) send(from, { type: 'more', stream: message.stream, taken: 0 })
      if (isReplacing) return
      if (message.sequence === 0) {
        if (current !== undefined && current.from !== from) return
        abort()
        if (world.clock.monotonicMs() < backoffUntilMs) return onEnd(false)
        if (state.environment.acceptsDataFrom?.(from) === false) return onEnd(false)
        current = beginMerge(state, from, message)
        if (current === undefined) return onEnd(false)
      }
      const merge = current
      const isNext = merge?.from === from && merge.stream === message.stream
      if (!isNext || message.sequence !== merge.taken + merge.inbox.length) return
      // Each message's values are validated against its own version vector, but stored under that of the transfer's
      // first message.
      if (!covers(merge.peerVector, message.vector)) {
        world.diagnostics.log('error', 'copy-not-understood', { from, message: 'the version vector has changed' })
        return giveUp()
      }
      merge.inbox.push(message)
      resetIdleTimer()
      continueMerge(merge)
    },
    onDown: (peer) => (current?.from === peer ? giveUp() : undefined),
    isFrom: (peer) => current?.from === peer,
    get neededFrom() {
      return current?.index ?? Number.POSITIVE_INFINITY
    },
    get isReplacing() {
      return isReplacing
    },
    whenWhole(read) {
      if (isReplacing && !state.isClosed) reads.push(read)
      else read()
    },
    close() {
      idleTimer?.cancel()
      abort()
      runWaitingReads()
    },
  }
}
