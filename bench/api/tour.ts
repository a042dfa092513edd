/** A tour uses the features of some guides, in steps that are measured one by one. */
import type { Redis } from 'ioredis'
import type pg from 'pg'
import type { Client } from '../../src/index.ts'
import type { Sqlite } from '../node-sqlite.ts'

/**
 * Measures `work`, and divides its CPU time by `units`: the records or calls that it must handle. So a step whose cost is
 * proportional to its work has the same figure at every size. Steps of one name and size must return equal answers.
 */
export type Step = (name: string, units: number, work: () => unknown) => Promise<void>

export type Walk = {
  /** The size of the input. */
  readonly size: number
  readonly read: Step
  /** Also waits for the checkpoint. */
  readonly write: Step
  /** An empty directory. */
  readonly directory: string
}

export type ClientWalk = Walk & {
  /** The client of an empty strong space. */
  readonly client: Client
  /** That space's name, which is also free as a bucket's name, and as the start of other spaces' names. */
  readonly space: string
}

export type CommandWalk = ClientWalk & {
  readonly endpoint: string
  /** Runs the `skein` command against the server and the space, and returns its output. */
  readonly skein: (...args: readonly string[]) => Promise<string>
}

export type Connection = InstanceType<typeof pg.Client>

export type Tour = {
  readonly name: string
  /** Files of docs/guides/, without their extension. */
  readonly guides: readonly string[]
  /** The smaller input. */
  readonly size: number
  /** Runs embedded, as a guest of another process, and over the network. */
  readonly client?: (walk: ClientWalk) => Promise<void>
  /** Runs what only an embedded store offers. */
  readonly embedded?: (walk: Walk) => Promise<void>
  /** Runs what only the network offers. */
  readonly network?: (walk: CommandWalk) => Promise<void>
  readonly command?: (walk: CommandWalk) => Promise<void>
  readonly SQLite?: (walk: Walk, database: Sqlite) => Promise<void>
  readonly Redis?: (walk: Walk, redis: Redis) => Promise<void>
  readonly PostgreSQL?: (walk: Walk, connections: readonly Connection[]) => Promise<void>
}

/** The calls that a step has in flight, unless it is about a lone call. */
export const IN_FLIGHT = 32
/** How often a query is repeated. */
export const QUERIES = 50

/** Makes a call for each item, `width` at a time. `caller` is below `width`. */
export async function each<Item>(
  items: readonly Item[],
  call: (item: Item, caller: number) => unknown,
  width: number = IN_FLIGHT,
): Promise<void> {
  let next = 0
  const keepCalling = async (_: unknown, caller: number): Promise<void> => {
    while (next < items.length) await call(items[next++] as Item, caller)
  }
  await Promise.all(Array.from({ length: width }, keepCalling))
}

/** Returns the last answer. */
export async function repeat<Answer>(times: number, call: (n: number) => Answer | Promise<Answer>): Promise<Answer> {
  for (let n = 1; n < times; n++) await call(n)
  return call(0)
}

export async function countOf(items: AsyncIterable<unknown>): Promise<number> {
  let count = 0
  for await (const _ of items) count++
  return count
}

/** `done` resolves once `tick` has been called `count` times. */
export function countdown(count: number): { readonly tick: () => void; readonly done: Promise<void> } {
  let finish = (): void => undefined
  const done = new Promise<void>((resolve) => (finish = resolve))
  return { tick: () => void (--count === 0 && finish()), done }
}
