/** Tests the command that `skein member add` prints for a cluster with TLS. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { createTestCa } from '../../../test/support/certificates.testkit.ts'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { freePortRange, skein, startSkein } from '../cli.testkit.ts'

test('the printed command joins a cluster with mTLS, and requires it too', { skip: missing('openssl') }, async (t) => {
  const testCa = createTestCa(t)
  const { cert, key } = testCa.issue('server')
  const tls = { files: { cert, key, ca: testCa.ca }, requestClientCert: true }
  const cluster = await startCluster(1, { tls })
  t.after(async () => cluster.close())
  const env = { SKEIN_ENDPOINTS: cluster.endpoints.join(), SKEIN_TLS_CA: testCa.ca }
  const address = `127.0.0.1:${await freePortRange(1)}`
  const added = await skein(['member', 'add', 'S2', address, '--json', '--tls-cert', cert, '--tls-key', key], { env })
  const { command } = JSON.parse(added.stdout) as { command: string }

  writeFileSync(join(cluster.directory, 'cluster-key'), '07'.repeat(32), { mode: 0o600 })
  const [, ...words] = command.replace('FILE', cert).replace('FILE', key).split(' ')
  const server = startSkein(words, { cwd: cluster.directory })
  try {
    await server.line(/serving/)
    const read = (...more: string[]) => skein(['get', 'a', '--endpoints', address, ...more], { env })
    assert.equal((await read('--tls-cert', cert, '--tls-key', key)).code, 2)
    assert.match((await read()).stderr, /certificate/)
  } finally {
    server.child.kill('SIGTERM')
    await server.ended()
  }
})
