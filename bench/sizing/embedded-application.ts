/** The process that `embedded.ts` measures. It loads the bundle and nothing else, as an application does. */
import { readFileSync } from 'node:fs'
import type * as Library from '../../src/index.ts'
import type { EmbeddedLoad } from './embedded.ts'

const SAMPLE_MS = 20
const PACKAGE: string = 'skein'

const [dataDirectory = '', load = ''] = process.argv.slice(2)
const { kind, count, ...options } = JSON.parse(load) as EmbeddedLoad
const { Skein } = (await import(PACKAGE)) as typeof Library
const memoryMib = (): number =>
  Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) / 1_024

let peakMib = 0
const sampling = setInterval(() => (peakMib = Math.max(peakMib, memoryMib())), SAMPLE_MS)
const server = await Skein.start({ dataDirectory, listen: '127.0.0.1:0', ...options })
await server.ready({ featureLevel: true })
const { client } = server

if (kind === 'pushes') {
  const queue = client.queue('mails')
  const worker = queue.work(async () => undefined)
  for (let i = 0; i < count; i++) await queue.push({ to: `user${i}@example.com` })
  await worker.stop()
} else {
  const [rows, value] = [client.with({ prefix: 'rows/' }), 'x'.repeat(1_000)]
  for (let megabyte = 0; megabyte < count; megabyte++)
    await client.writeMany(Array.from({ length: 1_000 }, (_, i) => rows.op.put(`${megabyte}/${i}`, value)))
}

const [lastMib, { user, system }] = [memoryMib(), process.cpuUsage()]
clearInterval(sampling)
await server.stop()
console.log(`${Math.ceil(lastMib)} ${Math.ceil(Math.max(peakMib, lastMib))} ${((user + system) / 1e6).toFixed(1)}`)
