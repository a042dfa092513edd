/** The image's health check and the chart's scaler, when another program answers 200. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { kubernetesHook } from '../../src/ops/node/scale/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { allListed, startCluster } from '../support/cluster.testkit.ts'
import { deployPath } from './deploy.testkit.ts'

const host = '127.0.0.1'
const PAGES = ['', '{"spec":{}}', '<html>Back soon</html>']
const scaleOf = (replicas: number): string => JSON.stringify({ kind: 'Scale', spec: { replicas } })

const runScript = async (name: string, env: Record<string, string>): Promise<unknown> =>
  promisify(execFile)(process.execPath, [deployPath(name)], { env })

/** Answers each request with 200 and the next of `bodies`. */
async function serve(t: TestContext, bodies: string[]): Promise<{ port: number; serviceAccount: string }> {
  const testCa = createTestCa(t)
  const { cert, key } = testCa.issue('proxy')
  const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (request, response) => {
    request.resume().on('end', () => response.end(bodies.shift()))
  })
  await once(server.listen(0, host), 'listening')
  t.after(() => server.close().closeAllConnections())
  for (const [name, content] of Object.entries({ token: 't', namespace: 'data', 'ca.crt': readFileSync(testCa.ca) }))
    writeFileSync(join(testCa.directory, name), content)
  return { port: (server.address() as AddressInfo).port, serviceAccount: testCa.directory }
}

test('the health check passes on a server’s probes, and on no other page', async (t) => {
  const check = async (url: string): Promise<unknown> => runScript('docker/healthcheck.mjs', { SKEIN_HEALTH_URL: url })
  const { port } = await serve(t, [...PAGES])
  for (const page of PAGES) await assert.rejects(check(`https://${host}:${port}/version`), /not a healthy/, page)
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  await allListed(cluster.endpoints)
  for (const path of ['version', 'health', 'livez?verbose', 'minio/health/live', 'metrics'])
    await check(`http://${cluster.endpoints[0]}/${path}`)
})

test('the scaler and its init container succeed only on a Scale with the new size', async (t) => {
  const bodies: string[] = []
  const { port, serviceAccount } = await serve(t, bodies)
  const reported: number[] = []
  const hook = kubernetesHook({ host, port, serviceAccount, statefulSet: 'db' }, (size) => void reported.push(size))
  const env = { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: String(port), ACCOUNT: serviceAccount }
  for (const scale of [
    async () => hook(async () => ({ prefix: 'db-', first: 0, servers: 3, isGrowOnly: false })),
    async () => runScript('helm/skein/files/first-size.cjs', { ...env, STATEFUL_SET: 'db', MIN: '3' }),
  ]) {
    for (const responses of [...PAGES.map((page) => [page]), [scaleOf(1), '{}'], [scaleOf(1), scaleOf(1)]]) {
      bodies.push(...responses)
      await assert.rejects(scale(), /Kubernetes answered 200/)
    }
    bodies.push(scaleOf(1), scaleOf(3))
    await scale()
  }
  assert.deepEqual([reported, bodies], [[3], []])
})
