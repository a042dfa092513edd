/** Sends requests with foreign Host headers to a local server, as a DNS rebinding attack would. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa, textsOf } from '../support/certificates.testkit.ts'
import { allReady, startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

async function curl(...args: readonly string[]): Promise<{ code: number; body: string }> {
  const { stdout } = await promisify(execFile)('curl', ['-sk', '-w', '\n%{http_code}', ...args])
  const at = stdout.lastIndexOf('\n')
  return { code: Number(stdout.slice(at + 1)), body: stdout.slice(0, at) }
}

describe('the host of plain HTTP on a loopback address', { skip: missing('curl') }, () => {
  let cluster: TestCluster
  let spacePort = ''
  before(async () => {
    spacePort = `127.0.0.1:${(await freePorts(1))[0]}`
    cluster = await startCluster(1, { httpHosts: ['skein.example.com'], listenSpaces: { orders: spacePort } })
    await allReady(cluster.endpoints)
  })
  after(async () => cluster?.close())

  for (const version of ['--http1.1', '--http2-prior-knowledge']) {
    const ask = (path: string, host: string, ...more: readonly string[]): ReturnType<typeof curl> =>
      curl(version, '-H', `Host: ${host}`, `http://${cluster.endpoints[0]}${path}`, ...more)

    test(`nothing is told to the page of another site (${version})`, async () => {
      for (const path of ['/metrics', '/health', '/version', '/readyz?verbose', '/nothing']) {
        const { code, body } = await ask(path, 'evil.example:7701')
        assert.deepEqual([path, code], [path, 421])
        assert.match(body, /--http-host/)
      }
      const atSpace = await curl(version, '-H', 'Host: evil.example', `http://${spacePort}/metrics`)
      assert.equal(atSpace.code, 421)
    })

    test(`its own names are answered (${version})`, async () => {
      // The last name is the one that the HAProxy configuration in `deploy/` sends.
      for (const host of ['localhost:1', 'app.localhost', 'skein.example.com:80', '10.0.0.9', 'skein'])
        assert.equal((await ask('/metrics', host)).code, 200, host)
    })

    test(`calls of the JSON gateway are checked by their origin (${version})`, async () => {
      const range = ['-d', '{"key":"Zm9v"}'] as const
      assert.equal((await ask('/v3/kv/range', 'evil.example', ...range)).code, 200)
      assert.equal((await ask('/v3/kv/range', 'evil.example', ...range, '-H', 'Origin: http://evil.example')).code, 403)
    })
  }

  test('with TLS every name is answered, because no browser takes the certificate for another one', async (t) => {
    const secure = await startCluster(1, { tls: textsOf(createTestCa(t).issue('server')) })
    t.after(() => secure.close())
    const { code } = await curl('-H', 'Host: evil.example', `https://${secure.endpoints[0]}/version`)
    assert.equal(code, 200)
  })
})
