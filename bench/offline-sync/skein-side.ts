/** `skein/edge` devices with three servers. Device storage is in memory, as for the other libraries. */
import { Skein, type Client } from '../../src/index.ts'
import { createMemoryStore, type Edge, openOn } from '../../src/client/offline/index.ts'
import { warn } from '../../src/platform/world/node/index.ts'
import { fetchLines, webClock, webRandom } from '../../src/platform/world/web/index.ts'
import { startSkein } from '../cluster.ts'
import { nameOf, textOf, untilTrue, type BenchDevice, type Side } from './side.ts'

const SPACE = 'notes'
const AT_ONCE = 100
const UNREACHABLE_URL = 'http://127.0.0.1:9/skein/notes'

export async function skeinSide(): Promise<Side> {
  const cluster = await startSkein(3)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  await client.spaces.create(SPACE, { kind: 'available' })
  const space = client.space(SPACE, { kind: 'available' })
  return {
    name: 'skein/edge',
    bundled: "export { openEdge } from './dist/src/edge-web.js'",
    open: async () => open(client, `http://${cluster.endpoints[0]}/skein/${SPACE}`),
    async fill(count) {
      for (let first = 0; first < count; first += AT_ONCE)
        await Promise.all(
          Array.from({ length: AT_ONCE }, async (_, i) => space.register(nameOf(first + i)).put(textOf(first + i))),
        )
    },
    async close() {
      client.close()
      await cluster.stop()
    },
  }
}

async function open(client: Client, url: string): Promise<BenchDevice> {
  let receivedBytes = 0
  let isOffline = false
  const ask: typeof fetchLines = (request, heard) =>
    fetchLines(isOffline ? { ...request, url: UNREACHABLE_URL } : request, {
      ...heard,
      onLine(line) {
        receivedBytes += line.length + 1
        heard.onLine(line)
      },
    })
  const token = async (): Promise<string> =>
    client.space(SPACE, { kind: 'available' }).deviceToken({ person: 'ann', write: ['notes/'] })
  const platform = { clock: webClock, random: webRandom, ask, warn, store: createMemoryStore() }
  const edge: Edge = await openOn(platform, { url, person: 'ann', keep: ['notes/'], token })
  const seen = new Set<number>()
  let next = 0
  const count = (): number => {
    while (edge.register(nameOf(next)).value !== undefined) seen.add(next++)
    return seen.size
  }
  return {
    count,
    get receivedBytes() {
      return receivedBytes
    },
    async writeOffline(from, many) {
      isOffline = true
      const writes = Array.from({ length: many }, (_, i) => edge.register(nameOf(from + i)).put(textOf(from + i)))
      await Promise.all(writes.map(async ({ kept }) => kept))
      isOffline = false
      edge.connect()
    },
    until: async (many) => untilTrue(() => count() >= many),
    close: async () => edge.close(),
  }
}
