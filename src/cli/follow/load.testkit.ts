/** A write load for an etcd, with a model of the expected contents. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { SkeinError } from '../../platform/base/index.ts'
import { codecs } from '../../client/index.ts'
import type { Client } from '../../index.ts'

export type Load = {
  /** Each writer's last acknowledged sequence number. */
  readonly written: readonly number[]
  /** The longest gap between acknowledged writes since the previous call. */
  takePauseMs(): number
  /** Stops after the in-flight writes, provided that `client` responds. */
  end(): Promise<void>
}

const WRITERS = 8
const KEYS = 50
const RETRY_MS = 10
/** The number of puts between two deletes. */
const PUTS = 4

/** The first writer's only key, so a watch on it sees every sequence number. */
export const WATCHED = 'load/0/0'

const keysOf = (writer: number): number => (writer === 0 ? 1 : KEYS)
const keyOf = (writer: number, number: number): string => `load/${writer}/${number % keysOf(writer)}`
const valueOf = (writer: number, number: number): string | undefined =>
  writer > 0 && number % (PUTS + 1) === 0 ? undefined : `${number}`

/** Each writer writes the sequence 1, 2, 3, …, and retries each write until it succeeds. */
export function startLoad(client: Client, perSecond: number): Load {
  const texts = client.with({ codec: codecs.text })
  const written = Array.from({ length: WRITERS }, () => 0)
  const everyMs = (1_000 * WRITERS) / perSecond
  const ending = new AbortController()
  let lastMs = performance.now()
  let longestMs = 0
  const write = async (writer: number, number: number): Promise<void> => {
    const [key, value] = [keyOf(writer, number), valueOf(writer, number)]
    await (value === undefined ? texts.delete(key) : texts.put(key, value))
    written[writer] = number
    longestMs = Math.max(longestMs, performance.now() - lastMs)
    lastMs = performance.now()
  }
  const run = async (writer: number): Promise<void> => {
    let dueMs = performance.now()
    for (let number = 1; !ending.signal.aborted;) {
      try {
        await write(writer, number)
        number++
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        await pause(RETRY_MS)
      }
      // A delayed writer does not burst to catch up.
      dueMs = Math.max(dueMs + everyMs, performance.now() - everyMs)
      await pause(Math.max(0, dueMs - performance.now()))
    }
  }
  const running = Promise.all(written.map((_, writer) => run(writer)))
  return {
    written,
    takePauseMs() {
      const taken = longestMs
      longestMs = 0
      return taken
    },
    async end() {
      ending.abort()
      await running
    },
  }
}

/** Checks a store against the writers' model. Each writer's unacknowledged next write may also have been applied. */
export async function checkLoad(client: Client, written: readonly number[]): Promise<void> {
  const texts = client.with({ codec: codecs.text })
  const found = new Map<string, string>()
  for await (const { key, value } of texts.scan({ prefix: 'load/' })) found.set(key, value)
  for (const [writer, last] of written.entries()) {
    const next = keyOf(writer, last + 1)
    for (let number = Math.max(1, last - keysOf(writer) + 1); number <= last; number++) {
      const key = keyOf(writer, number)
      const allowed = [valueOf(writer, number), ...(key === next ? [valueOf(writer, last + 1)] : [])]
      assert.ok(allowed.includes(found.get(key)), `${key} is ${found.get(key)}, and must be ${allowed.join(' or ')}`)
    }
  }
}
