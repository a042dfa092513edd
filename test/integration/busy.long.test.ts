/** Tests `skein status` against slow servers, using a proxy that delays responses. */
import assert from 'node:assert/strict'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { skein } from '../../src/cli/cli.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'

/** Delays the server's responses by `holdMs`. Without `to`, it accepts connections and never responds. */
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

test('servers that take over a second to respond are shown normally', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const { stdout } = await skein(['status', '--endpoints', await slowly(t, 700, cluster.endpoints[0])])
  assert.match(stdout, /S1 leads\. 1 of 1 servers are up/)
})

test('servers that accept connections but do not respond are shown as busy, not down', async (t) => {
  const { stdout } = await skein(['status', '--endpoints', await slowly(t, 0)])
  assert.match(stdout, /No answer in time from .*Do not restart them/)
  assert.doesNotMatch(stdout, /No server answers|down/)
})
