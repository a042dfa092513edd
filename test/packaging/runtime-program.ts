/**
 * The application that `runtimes.long.test.ts` runs on Bun and Deno. It uses an embedded server and a client, prints what it
 * saw, and kills itself when its input closes.
 */
import { once } from 'node:events'
import process from 'node:process'
import { Skein, SkeinError } from 'skein'

const [dataDirectory = '', listen = ''] = process.argv.slice(2)
const options = { dataDirectory, listen, thread: true }

const first = await Skein.start(options)
await first.client.put('before', 'the restart')
await first.stop()
await Skein.start(options)
const second = await Skein.start({ dataDirectory, listen: '127.0.0.1:0' }).catch((error: unknown) => error)

const client = Skein.connect({ endpoints: [listen], timeoutMs: 60_000 })
const notes = client.with<string>({ prefix: 'note/' })
const watch = notes.watch()
await watch.started
await (await client.lock('notes')).releaseWith([notes.op.put('1', 'acknowledged', { ttlSeconds: 600 })])
for await (const { events } of watch) {
  console.log(second instanceof SkeinError ? second.code : 'two servers', events[0]?.entry.value)
  break
}

await once(process.stdin.resume(), 'end')
process.kill(process.pid, 'SIGKILL')
