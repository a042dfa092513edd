/**
 * Takes over what another copy has by comparing all cells with it. The result and its version vector replace this
 * copy's state in one step, or not at all: a vector without its values, or values without their vector, would bring
 * back what was removed.
 *
 * The copy goes on serving meanwhile. It compares the other copy with its own state at the beginning of the comparison.
 * Entries that its log got since then are applied to the result once that has replaced the state, and only then writes
 * have to wait.
 */
import type { MemberId } from '../base/index.ts'
import { workSlice } from '../base/index.ts'
import type { Timer } from '../world/index.ts'
import { encodeTime } from './ends.ts'
import type { CellsMessage, Merge } from './merge.ts'
import { beginMerge, endMerge, floorWith, mergeOne } from './merge.ts'
import { replay } from './recovery.ts'
import type { CopyState } from './state.ts'
import { recordKey } from './state.ts'
import { covers, union } from './vectors.ts'
import type { Writes } from './writes.ts'

/**
 * How long a comparison waits for its next message before it is given up. After that, the next comparison waits longer,
 * because the other copy may be far away.
 */
const PATIENCE_MS = 10_000
const LONGEST_PATIENCE_MS = 7_200_000
const SLICE = { maxMs: 5, maxSteps: 1_000 } as const

export interface Adoptions {
  onCells(from: MemberId, message: CellsMessage): void
  onDown(peer: MemberId): void
  /** Returns whether a comparison with this copy is under way. */
  isFrom(peer: MemberId): boolean
  /** The log must keep all entries after this one. */
  readonly neededFrom: number
  readonly isReplacing: boolean
  /** Calls back at once, or as soon as the state is no longer being replaced. */
  whenWhole(read: () => void): void
  close(): void
}

export type AdoptionsContext = {
  readonly state: CopyState
  readonly writes: Pick<Writes, 'pause' | 'resume'>
  /** Called when a comparison is over. If it has failed, others may be asked again after a while. */
  readonly onEnd: (isAdopted: boolean) => void
}

export function createAdoptions({ state, writes, onEnd }: AdoptionsContext): Adoptions {
  const { options, environment } = state
  const { world, send } = environment
  let current: Merge | undefined
  let isReplacing = false
  let reads: (() => void)[] = []
  let patience: Timer | undefined
  let patienceMs = PATIENCE_MS

  const readAll = (): void => {
    const now = reads
    reads = []
    for (const read of now) read()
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
   * Gives a comparison up if no further message comes. The other copy may have ended its answer without saying so, for
   * example because it was asked again.
   */
  const waitForMore = (): void => {
    patience?.cancel()
    patience = world.clock.setTimer(patienceMs, () => {
      if (current === undefined) return
      if (current.inbox.length > 0) return waitForMore()
      patienceMs = Math.min(LONGEST_PATIENCE_MS, 2 * patienceMs)
      giveUp()
    })
  }

  const goOn = (merge: Merge): void => {
    if (merge.isRunning || current !== merge) return
    merge.isRunning = true
    let outcome = 'on' as ReturnType<typeof mergeOne>
    const mergeNext = (): boolean => {
      outcome = mergeOne(state, merge)
      return outcome !== 'on'
    }
    workSlice(() => world.clock.monotonicMs(), SLICE, mergeNext)
    const again = (): void => {
      merge.isRunning = false
      goOn(merge)
    }
    if (outcome === 'full') return merge.restore.onDrain(again)
    if (outcome === 'on') return world.endOfTurn(again)
    merge.isRunning = false
    if (outcome === 'whole') return replace(merge)
    if (outcome === 'empty') return undefined
    world.diagnostics.log('error', 'copy-not-understood', { from: merge.from, message: 'cells are out of order' })
    return giveUp()
  }

  const replace = (merge: Merge): void => {
    const { index, theirs, vector, restore } = merge
    if (merge.hasEnds) restore.add(recordKey(options, 'time'), encodeTime(state.nowMs(), false))
    isReplacing = true
    writes.pause(() => {
      if (state.isClosed) {
        restore.abort()
        return release(merge)
      }
      return restore.commit(index, ({ ok }) => {
        release(merge)
        if (state.isClosed) return
        if (ok) {
          patienceMs = PATIENCE_MS
          state.vector = vector
          state.floor = floorWith(state, theirs)
          state.marks = state.marks.flatMap((mark) =>
            mark.index > index ? [] : { ...mark, vector: union(mark.vector, theirs) },
          )
        }
        replay(state, () => {
          isReplacing = false
          readAll()
          writes.resume()
          world.diagnostics.log('info', 'copy-compared', { group: options.group, ok })
          onEnd(ok)
        })
      })
    })
  }

  return {
    onCells(from, message) {
      // Until the other copy hears this, it assumes that questions from here were sent before its answer arrived.
      if (message.sequence === 0) send(from, { type: 'more', stream: message.stream, taken: 0 })
      if (isReplacing) return
      if (message.sequence === 0) {
        if (current !== undefined && current.from !== from) return
        abort()
        current = beginMerge(state, from, message)
        if (current === undefined) return onEnd(false)
      }
      const merge = current
      const isNext = merge?.from === from && merge.stream === message.stream
      if (!isNext || message.sequence !== merge.taken + merge.inbox.length) return
      // Values are validated against the vector of their own message, but stored with that of the first.
      if (!covers(merge.theirs, message.vector)) {
        world.diagnostics.log('error', 'copy-not-understood', { from, message: 'the version vector has changed' })
        return giveUp()
      }
      merge.inbox.push(message)
      waitForMore()
      goOn(merge)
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
      patience?.cancel()
      abort()
      readAll()
    },
  }
}
