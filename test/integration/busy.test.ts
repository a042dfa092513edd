/** What `skein status` says of servers that are slow: they stand behind a listener that holds their answers back. */
import assert from 'node:assert/strict'
import type { AddressInfo, Socket } from 'node:net'
import { connect, createServer } from 'node:net'
import { test, type TestContext } from 'node:test'
import { skein } from '../../src/cli/cli.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'

/** Passes what the server answers on only after `holdMs`. Without a server it takes connections and never answers. */
async function slowly(t: TestContext, holdMs: number, to?: string): Promise<string> {
  const sockets = new Set<Socket>()
  const server = createServer((client) => {
    sockets.add(client.on('error', () => undefined))
    if (to === undefined) return
    const [host = '', port] = to.split(':')
    const behind = connect(Number(port), host).on('error', () => undefined)
    sockets.add(behind)
    client.on('close', () => behind.destroy()).pipe(behind)
    behind.on('data', (bytes) => void setTimeout(() => client.write(bytes), holdMs))
  })
  t.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('servers that answer after more than a second are shown as they are', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const { stdout } = await skein(['status', '--endpoints', await slowly(t, 700, cluster.endpoints[0])])
  assert.match(stdout, /S1 leads\. 1 of 1 servers are up/)
})

test('servers that take connections and do not answer are busy, not absent', async (t) => {
  const { stdout } = await skein(['status', '--endpoints', await slowly(t, 0)])
  assert.match(stdout, /No answer in time from .*Do not restart them/)
  assert.doesNotMatch(stdout, /No server answers|down/)
})
