/** Writes in the background during a fault, and afterwards checks that every acknowledged write survived. */
import { SkeinError, text } from '../../src/platform/base/index.ts'
import { connectClient, type Client } from '../../src/client/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import { checkContents } from '../chaos/kills-checker.ts'
import { pause } from './processes.testkit.ts'

export interface BackgroundWrites {
  /** The revision of each acknowledged write, by its key `witness/N/M`. */
  readonly acknowledged: ReadonlyMap<string, number>
  stop(): Promise<void>
  /** Reads from every endpoint, and returns the acknowledged writes that are missing. */
  missing(endpoints: readonly string[]): Promise<readonly string[]>
}

export const PREFIX = 'witness/'

export function startBackgroundWrites(
  world: World,
  endpoints: readonly string[],
  options: { readonly writers?: number; readonly valueBytes?: number; readonly pauseMs?: number } = {},
): BackgroundWrites {
  const { writers = 4, valueBytes = 100, pauseMs = 5 } = options
  const acknowledged = new Map<string, number>()
  const value = 'w'.repeat(valueBytes)
  const state = { running: true }
  const client = connectClient(world, { endpoints })
  const write = async (writer: number): Promise<void> => {
    for (let n = 0; state.running; n++) {
      const key = `${PREFIX}${writer}/${n}`
      try {
        const { header } = await client.put(key, value)
        acknowledged.set(key, header?.revision ?? 0)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        await pause(20)
      }
      await pause(pauseMs)
    }
  }
  const writing = Array.from({ length: writers }, (_, i) => write(i))
  return {
    acknowledged,
    async stop() {
      state.running = false
      await Promise.all(writing)
      client.close()
    },
    async missing(of) {
      const expected = new Map([...acknowledged.keys()].map((key) => [key, value]))
      const contents = []
      for (const endpoint of of) {
        const reader: Client = connectClient(world, { endpoints: [endpoint], timeoutMs: 30_000 })
        const found = new Map<string, string>()
        for await (const kv of reader.scan({ prefix: PREFIX })) found.set(text(kv.key), text(kv.value))
        reader.close()
        contents.push({ endpoint, found })
      }
      return checkContents(contents, expected, new Set())
    },
  }
}
