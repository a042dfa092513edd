/**
 * Stages a restore's data beside the live data, in bounded commits. The key range is first recorded as garbage in its
 * slot (LMDB database), so that a crash leaves nothing behind.
 */
import { compareBytes, EMPTY, type Failure, failure, invariant } from '../../platform/base/index.ts'
import { FIRST_DATA_SLOT, type Pair, type Store, type World } from '../../platform/world/index.ts'
import type { Committer } from './committer.ts'
import { type RouteChanges, slotFor } from './route-changes.ts'
import type { SlotRange } from './routes.ts'

/** Size limits of one commit of restored key-value pairs. */
const CHUNK_BYTES = 1024 * 1024
const CHUNK_PAIRS = 4096
/** A restore signals backpressure once this many of its commits are not yet durable. */
const MAX_CHUNKS = 2

export type Staging = {
  readonly interval: Pick<SlotRange, 'start' | 'end'>
  /** The key range being restored and the slot (LMDB database) it is staged in, or undefined if no slot was free. */
  readonly part: SlotRange | undefined
  readonly refusal: Failure | undefined
  readonly commit: (pairs: readonly Pair[], done: () => void) => void
  isMarked: boolean
  isEnded: boolean
  chunk: Pair[]
  chunkBytes: number
  /** Restored data held back until its key range is durably marked as garbage, for cleanup after a crash. */
  unmarked: (readonly Pair[])[]
  /** Number of the restore's commits that are not durable yet. */
  chunks: number
  /** Bytes that are added, and not durable yet. */
  pendingBytes: number
  totalBytes: number
  last: Uint8Array
  drained: (() => void) | undefined
}

export function beginStaging(
  store: Store,
  committer: Committer,
  changes: RouteChanges,
  interval: Pick<SlotRange, 'start' | 'end'>,
): Staging {
  const slot = slotFor(changes, store.slots, interval.start, interval.end)
  const part = slot === undefined ? undefined : { slot, ...interval }
  const staging: Staging = {
    interval,
    part,
    refusal:
      part === undefined
        ? failure(
            'too-many-requests',
            `all ${store.slots - FIRST_DATA_SLOT} storage slots hold keys of this range, so none is free to stage its replacement`,
          )
        : undefined,
    commit: (pairs, done) =>
      committer.push({
        write(transaction) {
          if (staging.isEnded || part === undefined) return
          for (const { key, value } of pairs) transaction.put(part.slot, key, value)
        },
        done,
      }),
    isMarked: false,
    isEnded: false,
    chunk: [],
    chunkBytes: 0,
    unmarked: [],
    chunks: 0,
    pendingBytes: 0,
    totalBytes: 0,
    last: EMPTY,
    drained: undefined,
  }
  if (part === undefined) return staging
  changes.staged.add(part)
  changes.push({
    make: (before) => ({ ...before, garbage: [...before.garbage, part] }),
    write() {},
    done() {
      staging.isMarked = true
      for (const pairs of staging.unmarked.splice(0)) commitChunk(staging, pairs)
    },
  })
  return staging
}

/** Buffers a restored key-value pair. Returns false for backpressure: wait for `whenWritable`. */
export function stage(store: Store, staging: Staging, key: Uint8Array, value: Uint8Array): boolean {
  const { start, end } = staging.interval
  invariant(key.length > 0 && key.length <= store.maxKeyBytes, 'engine-key-size', () => `${key.length} bytes`)
  invariant(compareBytes(key, staging.last) > 0, 'restore-in-key-order')
  invariant(compareBytes(key, start) >= 0 && compareBytes(key, end) < 0, 'restore-in-interval')
  staging.last = key
  staging.chunk.push({ key, value })
  staging.chunkBytes += key.length + value.length
  staging.pendingBytes += key.length + value.length
  staging.totalBytes += key.length + value.length
  if (staging.chunkBytes > CHUNK_BYTES || staging.chunk.length >= CHUNK_PAIRS) flushChunk(staging)
  return staging.chunks < MAX_CHUNKS
}

/** Commits the restored key-value pairs buffered so far. */
export function flushChunk(staging: Staging): void {
  const pairs = staging.chunk
  if (staging.part === undefined || pairs.length === 0) return
  staging.chunk = []
  staging.chunkBytes = 0
  staging.chunks++
  if (staging.isMarked) commitChunk(staging, pairs)
  else staging.unmarked.push(pairs)
}

function commitChunk(staging: Staging, pairs: readonly Pair[]): void {
  staging.commit(pairs, () => {
    staging.chunks--
    for (const { key, value } of pairs) staging.pendingBytes -= key.length + value.length
    const call = staging.drained
    if (call === undefined || staging.chunks >= MAX_CHUNKS) return
    staging.drained = undefined
    call()
  })
}

/** Calls back once the restore's backpressure has ended. */
export function whenWritable(world: World, staging: Staging, callback: () => void): void {
  if (staging.chunks < MAX_CHUNKS) world.endOfTurn(callback)
  else staging.drained = callback
}

/** Aborts the restore. Its staged data becomes garbage once its commits have finished. */
export function abandon(changes: RouteChanges, staging: Staging, done: () => void): void {
  const { part } = staging
  staging.isEnded = true
  staging.chunk = []
  staging.unmarked = []
  staging.drained = undefined
  if (part === undefined) return
  changes.push({
    make: (before) => before,
    write() {},
    done() {
      changes.staged.delete(part)
      done()
    },
  })
}
