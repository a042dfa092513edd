/** The context and helpers shared by backup, restore, check and prune. */
import { compareBytes, SkeinError, toHex } from '../../platform/base/index.ts'
import { beginSha256, type BackupPair } from '../../protocol/wire/index.ts'
import type { PairSorter } from '../../storage/mvcc/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Target } from './target.ts'

export type BackupContext = {
  readonly world: Pick<World, 'clock' | 'random' | 'checksum' | 'hasher'>
  readonly target: Target
  /** Opens an external sort, for a restore of packed objects or a backup of many blobs. Default: one in memory. */
  readonly openSorter?: () => Sorter
  /** A backup of more blobs than this sorts them by placement group. Tests lower it. */
  readonly maxUnsortedBlobs?: number
}

export type Sorter = PairSorter & { close(): void }

export function openMemorySorter(): Sorter {
  const pairs: BackupPair[] = []
  return {
    add: (key, value) => void pairs.push({ key, value }),
    *sorted() {
      yield* pairs.sort((a, b) => compareBytes(a.key, b.key))
    },
    close() {},
  }
}

export const sleep = ({ clock }: Pick<World, 'clock'>, ms: number): Promise<void> =>
  new Promise((resolve) => void clock.setTimer(ms, resolve))

/**
 * Returns a function that measures elapsed time by whichever clock has advanced more: the monotonic clock may stop
 * during suspend, and the wall clock may be set back.
 */
export function stopwatch({ clock }: Pick<World, 'clock'>): () => number {
  const [monotonicMs, wallMs] = [clock.monotonicMs(), clock.wallMs()]
  return () => Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs)
}

export const isDamage = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.code === 'backup-damaged'

export function digestOf(world: Pick<World, 'hasher'>, bytes: Uint8Array): string {
  const hash = beginSha256(world)
  hash.update(bytes)
  return toHex(hash.digest())
}

/** Returns a random id of 32 hex digits. */
export const randomId = ({ random }: Pick<World, 'random'>): string => toHex(random.bytes(16))

/**
 * Runs `action` on each item, `concurrency` at a time. An item counts as `weightOf` items. Rejects with the first error,
 * once calls in flight have settled.
 */
export async function forEach<T>(
  items: AsyncIterable<T> | Iterable<T>,
  concurrency: number,
  action: (item: T) => Promise<void>,
  weightOf: (item: T) => number = () => 1,
): Promise<void> {
  let load = 0
  const isFull = (): boolean => load >= concurrency
  let problem: { readonly error: unknown } | undefined
  const running = new Set<Promise<void>>()
  let onFinished: (() => void) | undefined
  // A slow action would retain a `Promise.race` for each item that overtakes it.
  const nextFinished = async (): Promise<void> => new Promise((resolve) => (onFinished = resolve))
  try {
    for await (const item of items) {
      if (problem !== undefined) break
      const weight = weightOf(item)
      load += weight
      const run: Promise<void> = action(item)
        .catch((error: unknown) => {
          problem ??= { error }
        })
        .finally(() => {
          running.delete(run)
          load -= weight
          onFinished?.()
        })
      running.add(run)
      while (isFull()) await nextFinished()
    }
  } catch (error) {
    problem ??= { error }
  }
  await Promise.all(running)
  if (problem !== undefined) throw problem.error
}

/**
 * Wraps `act` so that consecutive items with the same name run one after another. If one fails, its successors reject
 * unrun.
 */
export function sequentialByName<T extends { readonly name: string }>(
  action: (item: T) => Promise<void>,
): (item: T) => Promise<void> {
  let last: { readonly name: string; readonly ended: Promise<void> } | undefined
  return (item) => {
    const ended = last?.name === item.name ? last.ended.then(() => action(item)) : action(item)
    last = { name: item.name, ended }
    return ended
  }
}
