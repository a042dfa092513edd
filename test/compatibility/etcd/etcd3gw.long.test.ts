/**
 * Runs the tests of python-etcd3gw, as Debian packages it, against a server. This client speaks only with the JSON
 * gateway.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { parseAddress } from '../../../src/platform/world/index.ts'
import { allReady, startCluster } from '../../support/cluster.testkit.ts'

/** Only Debian's own Python finds Debian's packages. */
const PYTHON = '/usr/bin/python3'

/** These tests know only port 2379, which may be taken, so the client's default is another one here. */
const PROGRAM = `
import sys, unittest, urllib3
from etcd3gw.client import Etcd3Client
port = int(sys.argv.pop())
Etcd3Client.__init__.__defaults__ = ('127.0.0.1', port) + Etcd3Client.__init__.__defaults__[2:]
ask = urllib3.PoolManager.request
urllib3.PoolManager.request = lambda self, method, url: ask(self, method, url.replace('2379', str(port)))
unittest.main('etcd3gw.tests.test_etcd3gw')
`

function isMissing(): string | false {
  const { status } = spawnSync(PYTHON, ['-c', 'import etcd3gw, oslotest, testtools'])
  if (status === 0) return false
  const why = 'python3-etcd3gw, python3-oslotest or python3-testtools is not installed'
  if (process.env['CI'] === 'true') throw new Error(`${why}, and CI=true: .ci/install must install it`)
  return why
}

test('python-etcd3gw passes its own tests', { skip: isMissing() }, async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  await allReady(cluster.endpoints)
  const port = String(parseAddress(cluster.endpoints[0] as string)?.port)
  const { stderr } = await promisify(execFile)(PYTHON, ['-c', PROGRAM, port], { timeout: 120_000 })
  const run = Number(/^Ran (\d+) tests/m.exec(stderr)?.[1])
  assert.ok(run >= 20, stderr)
  assert.match(stderr, /^OK$/m)
})
