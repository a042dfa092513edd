/** The manual's three rolling restarts, with every kind of credential tried at every server after each restart. */
import assert from 'node:assert/strict'
import { type Client, connectClient, httpGetText } from '../../src/client/index.ts'
import { createHttpRemote } from '../../src/client/offline/index.ts'
import type { ServerOptions } from '../../src/cluster/member/index.ts'
import { type ClusterTest, clusterTest } from '../../src/cluster/member/scenario.testkit.ts'
import { enableAuth, ROOT } from '../../src/lab/scenarios/mixed/users.ts'
import { askSimulated } from '../../src/lab/scenarios/offline-client-transport.ts'
import { sendS3Request } from '../../src/lab/scenarios/s3-client.ts'
import { SIM_CLUSTER_KEY as OLD } from '../../src/lab/sim-server.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'
import { startServer } from '../../src/server/index.ts'

const NEW = new Uint8Array(32).fill(7)
const STEPS = [
  { clusterKey: OLD, acceptClusterKey: NEW },
  { clusterKey: NEW, acceptClusterKey: OLD },
  { clusterKey: NEW },
] as const
/** Too large to be stored inline, so that servers authenticate to each other. */
const BLOB = new Uint8Array(70_000)
const HOST = 'S1:2379'

/** Issues one credential of each kind. The result tries them all at a server. */
async function issue({ simulation }: ClusterTest, root: Client): Promise<(address: string) => Promise<string>> {
  const { world } = simulation.process('app')
  const token = await root.users.login(ROOT.username, ROOT.password)
  const signer = await root.accessKeys.create()
  const link = await root.buckets.presign('photos', 'cat', HOST, { validSeconds: 3_600 })
  const offline = await root.space('notes', { kind: 'available' }).deviceToken({ person: 'ann', write: ['a/'] })
  return async (address) => {
    const client = connectClient(world, { endpoints: [address], auth: { ...ROOT, password: 'unknown', token } })
    const remote = createHttpRemote({
      url: '/skein/notes',
      person: 'ann',
      ask: askSimulated(world, () => address),
      token: (_isRefused, done) => simulation.at(simulation.nowMs, () => done(offline)),
    })
    let cancel = (): void => undefined
    const outcomes = [
      await codeOf(client.get('a')),
      (await sendS3Request(world, address, signer, { method: 'PUT', path: '/photos/cat', body: BLOB })).status,
      (await sendS3Request(world, address, undefined, { method: 'GET', path: link, fields: { host: HOST } })).status,
      await new Promise<string>((resolve) => {
        cancel = remote.pull({ keep: ['a/'], seen: [] }, () => resolve('ok'), resolve)
      }),
    ]
    cancel()
    client.close()
    return outcomes.join(' ')
  }
}
const ACCEPTED = 'ok 200 200 ok'
const REFUSED = /^authentication-failed 403 403 .*offline client token/

/** Resolves with `ok`, or the code with which a new server fails to start. */
async function join({ simulation }: ClusterTest, name: string, keys: Partial<ServerOptions>): Promise<string> {
  const options = { name, dataDirectory: 'data', listen: `${name}:2379`, join: [HOST], insecure: true, ...keys }
  return new Promise((resolve) =>
    startServer(
      simulation.process(name).world,
      options,
      () => undefined,
      (started) => resolve(started.ok ? 'ok' : started.error.code),
    ),
  )
}

clusterTest('old credentials work until the last step of a rotation, and then none does', {}, async (it) => {
  const { cluster, simulation } = it
  const { world } = simulation.process('app')
  await it.leader()
  cluster.access = { auth: ROOT }
  const root = connectClient(world, { ...cluster.access, endpoints: cluster.endpoints })
  await root.buckets.create('photos')
  await root.spaces.create('notes', { kind: 'available' })
  await sendS3Request(world, HOST, await root.accessKeys.create(), { method: 'PUT', path: '/photos/cat' })
  await enableAuth(root)
  let keys: Partial<ServerOptions> = {}
  for (const server of cluster.servers) server.configure?.(() => keys)
  const roll = async (step: typeof keys, tryAt: (address: string) => Promise<string>): Promise<void> => {
    keys = step
    for (const server of cluster.servers) {
      server.stop()
      server.start()
      await simulation.sleep(5_000)
      assert.equal(await it.put(server, server.name, String(simulation.nowMs)), 'ok')
      for (const { address } of cluster.servers)
        assert.equal(await tryAt(address), ACCEPTED, `${address} after ${server.name}`)
    }
  }

  const tryOld = await issue(it, root)
  await roll(STEPS[0], tryOld)
  await roll(STEPS[1], tryOld)
  const metrics = await httpGetText(world, { address: HOST, path: '/metrics', timeoutMs: 1_000, maxBytes: 1e7 })
  assert.equal(metrics?.match(/^skein_accepted_key_uses_total\S+ [1-9]/gm)?.length, 3)
  await roll(STEPS[2], await issue(it, root))
  for (const { address } of cluster.servers) assert.match(await tryOld(address), REFUSED)
  assert.equal(await join(it, 'N1', { clusterKey: OLD }), 'authentication-failed')
  root.close()
})

clusterTest(
  'a server joins only if it and the cluster accept each other’s signing key',
  { server: STEPS[0] },
  async (it) => {
    await it.leader()
    assert.equal(await join(it, 'N1', { clusterKey: NEW }), 'authentication-failed')
    assert.equal(
      await join(it, 'N2', { clusterKey: new Uint8Array(32), acceptClusterKey: OLD }),
      'authentication-failed',
    )
    assert.equal(await join(it, 'N3', { clusterKey: OLD, acceptClusterKey: OLD }), 'invalid-request')
    assert.equal(await join(it, 'N4', { clusterKey: OLD, acceptClusterKey: NEW.subarray(1) }), 'invalid-request')
    const joined = it.cluster.join('N5', STEPS[1])
    await it.until('it has joined', () => joined.running?.status().leader !== undefined)
  },
)
