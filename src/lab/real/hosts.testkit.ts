/** The assertions of `hosts.test.ts`, which runs this file in a network namespace. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { openHosts, pathsBetween } from './hosts.ts'
import { createProcess } from './process.ts'

const PORT = 7701
const DELAY_MS = 60
const ECHO = `require('net').createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(${PORT})`

const hosts = await openHosts(2)
await assert.rejects(openHosts(1), /only once/)
const servers = [0, 1].map((host) => createProcess(hosts.on(host, [process.execPath, '-e', ECHO])))
for (const server of servers) server.start()

/** Connects to a host's echo server. Resolves with a function that times one round trip. */
async function dial(host: number): Promise<() => Promise<number>> {
  const socket = connect(PORT, hosts.addresses[host]).unref()
  // A round trip rejects by itself. An idle connection is reset when its server is killed.
  socket.on('error', () => undefined)
  await once(socket, 'connect')
  return async () => {
    const startMs = performance.now()
    socket.write('x')
    await once(socket, 'data')
    return performance.now() - startMs
  }
}

async function dialOnceListening(host: number): Promise<() => Promise<number>> {
  for (;;) {
    assert.ok(servers[host]?.isUp, servers[host]?.stderrTail)
    const echo = await dial(host).catch(async () => pause(20))
    if (echo !== undefined) return echo
  }
}

const [first, second] = [await dialOnceListening(0), await dialOnceListening(1)]
const paths = pathsBetween(['clients'], [0])

let heal = await hosts.impair(paths, { type: 'drop' })
const hanging = first()
await second()
assert.equal(await Promise.race([hanging, pause(200, 'hangs')]), 'hangs')
await heal()
await hanging

heal = await hosts.impair(paths, { type: 'delay', ms: DELAY_MS })
const roundTripMs = await first()
assert.ok(roundTripMs >= 2 * DELAY_MS - 2, `a round trip took ${roundTripMs} ms`)
await heal()
await first()

heal = await hosts.impair(paths, { type: 'reset' })
await assert.rejects(first(), { code: 'ECONNRESET' })
await heal()
await dial(0)

await Promise.all(servers.map(async (server) => server.kill()))
await hosts.close()
process.exit(0)
