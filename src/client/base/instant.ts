/**
 * Finds an instant that several Raft groups have in common.
 *
 * It reads every group's revision, and then again. If none has changed, each group had its revision between the two
 * rounds. Holds pause the writes of busy groups, but may lapse at any time: only the second round gives safety.
 */
import type { CallOptions } from '../rpc/index.ts'

/** A Raft group that keeps its state as of its latest `read`. */
export interface InstantSource {
  /** Reads the revision, linearizably. Undefined if this group cannot take part now, and holds would not help. */
  read(options: CallOptions): Promise<number | undefined>
  /** Pauses the group's writes for at most an election timeout. Resolves with a release, which never rejects. */
  hold(options: CallOptions): Promise<() => Promise<void>>
}

/** The writes that began before the holds still complete, which can take further rounds. */
const MAX_HELD_ROUNDS = 5

/** Only `changed` is a reason to hold the groups. */
type Rounds = 'agreed' | 'changed' | 'blocked'

/** Resolves with true if the sources' latest reads are of one instant. `left` returns the options for the next call. */
export async function findInstant(sources: readonly InstantSource[], left: () => CallOptions): Promise<boolean> {
  const unheld = await readUntilAgreed(sources, 2, left)
  return (unheld === 'changed' ? await readWhileHeld(sources, left) : unheld) === 'agreed'
}

async function readWhileHeld(sources: readonly InstantSource[], left: () => CallOptions): Promise<Rounds> {
  const releases: (() => Promise<void>)[] = []
  try {
    await allSettled(sources.map(async (source) => releases.push(await source.hold(left()))))
    return await readUntilAgreed(sources, MAX_HELD_ROUNDS, left)
  } finally {
    await Promise.all(releases.map(async (release) => release()))
  }
}

async function readUntilAgreed(
  sources: readonly InstantSource[],
  maxRounds: number,
  left: () => CallOptions,
): Promise<Rounds> {
  let previous: readonly (number | undefined)[] = []
  for (let round = 0; round < maxRounds; round++) {
    const current = await allSettled(sources.map(async (source) => source.read(left())))
    if (current.includes(undefined)) return 'blocked'
    if (current.every((revision, at) => revision === previous[at])) return 'agreed'
    previous = current
  }
  return 'changed'
}

/** Like `Promise.all`, but rejects only once all have settled, so that the caller knows everything that it must free. */
export async function allSettled<T>(promises: readonly Promise<T>[]): Promise<readonly T[]> {
  await Promise.allSettled(promises)
  return Promise.all(promises)
}
