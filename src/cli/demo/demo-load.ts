/** The demo's load generator: writes continuously to several spaces and records the acknowledged writes. */
import { SkeinError, text } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { pause } from '../cluster/wait-for-leader.ts'

const PREFIX = 'payment/'
/** The pause between writes to a space. Balancing by count moves no busy replica to a busy server. */
const PAUSE_MS = 50

export interface Load {
  readonly acknowledged: number
  /** The number of failed writes. They may or may not have taken effect, so the demo does not check them. */
  readonly failed: number
  /** The maximum write latency since the previous call. */
  longestMs(): number
  stop(): Promise<void>
  /** Reads all spaces through this client. Returns acknowledged writes that are missing there. */
  missing(client: Client): Promise<readonly string[]>
}

export function startLoad(client: Client, spaces: readonly string[]): Load {
  const written = new Map(spaces.map((space): [string, Map<string, string>] => [space, new Map()]))
  const running = new AbortController()
  let failed = 0
  let longestMs = 0

  const write = async (space: string, acknowledged: Map<string, string>): Promise<void> => {
    const into = client.space(space)
    for (let n = 1; !running.signal.aborted; n++) {
      const [key, value] = [`${PREFIX}${n}`, `${n} to ${space}`]
      const startedMs = performance.now()
      try {
        await into.put(key, value)
        acknowledged.set(key, value)
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        failed++
      }
      longestMs = Math.max(longestMs, performance.now() - startedMs)
      await pause(PAUSE_MS)
    }
  }
  const writers = Promise.all(Array.from(written, async ([space, acknowledged]) => write(space, acknowledged)))
  // Avoid an unhandled rejection: `stop` rethrows any unexpected error of the writers.
  writers.catch(() => undefined)

  return {
    get acknowledged() {
      return Array.from(written.values()).reduce((sum, { size }) => sum + size, 0)
    },
    get failed() {
      return failed
    },
    longestMs() {
      const longest = longestMs
      longestMs = 0
      return longest
    },
    async stop() {
      running.abort()
      await writers
    },
    async missing(reader) {
      const lost: string[] = []
      for (const [space, acknowledged] of written) {
        const { kvs } = await reader.space(space).range({ prefix: PREFIX })
        const found = new Map(kvs.map(({ key, value }) => [text(key), text(value)]))
        for (const [key, value] of acknowledged) if (found.get(key) !== value) lost.push(`${space}: ${key}`)
      }
      return lost
    },
  }
}
