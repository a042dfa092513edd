/** What all steps of a backup need. */
import { SkeinError, toHex } from '../../platform/base/index.ts'
import { beginSha256 } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Target } from './target.ts'

export type BackupContext = {
  readonly world: Pick<World, 'clock' | 'random' | 'checksum' | 'hasher'>
  readonly target: Target
}

export const sleep = ({ clock }: Pick<World, 'clock'>, ms: number): Promise<void> =>
  new Promise((resolve) => void clock.setTimer(ms, resolve))

/**
 * Returns a function that tells how much time has passed. While a machine sleeps its monotonic clock may stand still,
 * and the wall clock can be set back, so the one that has gone further counts.
 */
export function stopwatch({ clock }: Pick<World, 'clock'>): () => number {
  const [monotonicMs, wallMs] = [clock.monotonicMs(), clock.wallMs()]
  return () => Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs)
}

/** Whether a call that failed like this may succeed soon. */
export const passes = (error: unknown): boolean =>
  error instanceof SkeinError &&
  (error.retryable || ['outcome-unknown', 'timed-out', 'connection-lost', 'unreachable'].includes(error.code))

export const isDamage = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.code === 'backup-damaged'

export function digestOf(world: Pick<World, 'hasher'>, bytes: Uint8Array): string {
  const hash = beginSha256(world)
  hash.update(bytes)
  return toHex(hash.digest())
}

/** Draws a name that nobody else has: 32 hex digits. */
export const drawName = ({ random }: Pick<World, 'random'>): string => toHex(random.bytes(16))

/**
 * Calls `act` for all, a few at once. The first failure, also of the source, ends it once the calls that are under way
 * have ended.
 */
export async function forEach<T>(
  all: AsyncIterable<T> | Iterable<T>,
  atOnce: number,
  act: (one: T) => Promise<void>,
): Promise<void> {
  let problem: { readonly error: unknown } | undefined
  const running = new Set<Promise<void>>()
  try {
    for await (const one of all) {
      if (problem !== undefined) break
      const run: Promise<void> = act(one)
        .catch((error: unknown) => {
          problem ??= { error }
        })
        .finally(() => running.delete(run))
      running.add(run)
      if (running.size >= atOnce) await Promise.race(running)
    }
  } catch (error) {
    problem ??= { error }
  }
  await Promise.all(running)
  if (problem !== undefined) throw problem.error
}

/**
 * Returns a function that does the same as `act`, but only once the call before has ended if that was about the same name. If it failed, so does
 * this one, and nothing is done.
 */
export function inTurns<T extends { readonly name: string }>(
  act: (one: T) => Promise<void>,
): (one: T) => Promise<void> {
  let last: { readonly name: string; readonly ended: Promise<void> } | undefined
  return (one) => {
    const ended = last?.name === one.name ? last.ended.then(() => act(one)) : act(one)
    last = { name: one.name, ended }
    return ended
  }
}
