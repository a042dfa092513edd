/** The application of `library.long.test.ts`. It uses an embedded server, and prints the files that its thread has loaded. */
import assert from 'node:assert/strict'
import { Session } from 'node:inspector'
import { fileURLToPath } from 'node:url'
import { Skein, type SingleServerOptions } from 'skein'

const options = JSON.parse(process.argv[2] ?? '') as SingleServerOptions
const server = await Skein.start({ ...options, listen: '127.0.0.1:0' })
await server.ready()
await server.client.put('key', 'value')
assert.match(await (await fetch(`http://${server.address}/console/`)).text(), /<html/)
await server.stop()

const urls: string[] = []
const session = new Session()
session.connect()
session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url))
session.post('Debugger.enable')
session.disconnect()
console.log(JSON.stringify(urls.filter((url) => url.startsWith('file:')).map((url) => fileURLToPath(url))))
