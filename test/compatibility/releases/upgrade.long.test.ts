/**
 * Rolling upgrades from every release under load: upgrade, roll back and upgrade again, while that release's clients
 * keep working. The 0.1.0 cluster then creates a space and the 0.2.0 cluster its first objects, after which they must
 * reject older servers. Releases with object storage are also upgraded under S3 load.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { firstVersionWith, MAX_SUPPORTED_LEVEL, VERSION } from '../../../src/platform/base/index.ts'
import { type Client, Skein, SkeinError } from '../../../src/index.ts'
import { checkUnderLoad } from '../../chaos/kills.ts'
import { buildOlder, type Release, RELEASES, skipReason } from './older.testkit.ts'
import { type ServerProcesses, serverProcesses } from '../../support/processes.testkit.ts'
import { startObjectsLoad } from '../../support/objects-load.testkit.ts'
import { s3Client } from '../../support/s3.testkit.ts'

const SERVERS = [0, 1, 2] as const
const SEED = 1
const NEWEST = RELEASES.slice(-1)
const CLI = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))

/** Retries, because on a busy machine a space's election may outlast the request's timeout. */
async function retryUntilLeader<T>(ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'no-leader') throw error
    }
  }
}

/** The etcd API versions (major.minor) of this server and of the cluster. */
async function versionsOf(endpoint: string): Promise<readonly (string | undefined)[]> {
  const { etcdserver, etcdcluster } = (await (await fetch(`http://${endpoint}/version`)).json()) as Record<
    string,
    string
  >
  return [etcdserver, etcdcluster].map((version) => version?.replace(/\.\d+$/, ''))
}

type Cluster = {
  readonly release: Release
  readonly older: string
  readonly servers: ServerProcesses
  readonly client: Client
  /** Restarts a server with the current build, or with `program`. */
  readonly restart: (i: number, program?: string) => Promise<void>
}

async function startOlder(t: TestContext, release: Release): Promise<Cluster> {
  const older = buildOlder(release.commit)
  const servers = await serverProcesses(SERVERS.length)
  for (const i of SERVERS) servers.start(i, { program: older })
  const client = Skein.connect({ endpoints: servers.endpoints.slice(0, 1), timeoutMs: 60_000 })
  t.after(() => client.close())
  const restart = async (i: number, program?: string): Promise<void> => {
    await servers.stop(i)
    servers.start(i, program === undefined ? {} : { program })
    await servers.healthy(i)
  }
  return { release, older, servers, client, restart }
}

const run = promisify(execFile)

/** A client of the release writes, reads and takes a lock, each at another server. */
async function useOlderClient({ older, servers: { endpoints } }: Cluster): Promise<void> {
  const ask = async (i: number, ...words: readonly string[]): Promise<string> => {
    const [command = '', ...rest] = words
    const line = [older, command, '--endpoints', endpoints[i] as string, ...rest]
    return (await run(process.execPath, line)).stdout.trim()
  }
  const value = String(performance.now())
  await ask(0, 'put', 'from an older client', value)
  assert.match(await ask(1, 'get', 'from an older client'), new RegExp(`${value}$`))
  assert.equal(await ask(2, 'lock', 'older', '--', process.execPath, '-p', '"held"'), 'held')
}

/** A CLI that predates sharded spaces lists one space, and a later one lists its shards. */
async function listByOlder({ release, older, servers: { endpoints }, client }: Cluster): Promise<void> {
  await client.spaces.createWide('users', { cuts: ['m/'] })
  const { stdout } = await run(process.execPath, [older, 'space', 'list', '--json', '--endpoints', endpoints.join()])
  const { spaces } = JSON.parse(stdout) as { spaces: { name: string }[] }
  const names = spaces.map(({ name }) => (release.knowsFiles ? name.replace(/^users\.\d+$/, 'users part') : name))
  const users = release.knowsFiles ? ['users part', 'users part'] : ['users']
  assert.deepEqual(names.toSorted(), ['carts', 'default', 'orders', ...users])
}

/** Each server's version according to `skein status`, once all respond in time. */
async function versionsShown({ servers: { endpoints } }: Cluster): Promise<readonly (string | undefined)[]> {
  const words = [CLI, 'status', '--json', '--endpoints', endpoints.join()]
  for (;;) {
    const { stdout } = await run(process.execPath, words).catch((error: { readonly stdout: string }) => error)
    const { members } = JSON.parse(stdout) as { readonly members: readonly { readonly version?: string }[] }
    const versions = members.map(({ version }) => version)
    if (versions.length === SERVERS.length && !versions.includes(undefined)) return versions
  }
}

/** Upgrades a 0.1.0 cluster and uses a feature that raises its feature level. */
async function raiseLevel({ older, servers, client, restart }: Cluster): Promise<void> {
  assert.deepEqual(await versionsOf(servers.endpoints[0] as string), ['3.5', '3.4'])
  const create = (): Promise<unknown> => client.spaces.create('orders', { copies: 2 })
  await assert.rejects(create, { code: 'unimplemented', message: /install 0\.2\.0 or newer on S3 \(0\.1\.0\)$/ })
  await restart(2)
  while ((await versionsOf(servers.endpoints[0] as string))[1] === '3.4')
    await new Promise((resolve) => setTimeout(resolve, 20))

  // Server S3 has reported its feature level, and is down while the cluster's level rises.
  await servers.stop(2)
  await create()
  await retryUntilLeader(async () => client.space('orders').put('first', 'order'))
  let heard = ''
  servers.start(2, { program: older, onText: (text) => (heard += text) })
  // The older version explains its refusal in these words.
  while (!/speaks protocols 3 to \d+, this server protocols 2 to 2/.test(heard)) {
    assert.ok(servers.isRunning(2), heard)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  await restart(2)

  // S2 has the new level in its own data, so the older version must refuse to start on it.
  await servers.stop(1)
  let said = ''
  servers.start(1, { program: older, onText: (text) => (said += text) })
  assert.notEqual(await servers.ended(1), 0)
  assert.match(said, /identity\.json has format 3; this version knows up to 2/)
  servers.start(1)
  await servers.healthy(1)
  assert.equal((await retryUntilLeader(async () => client.space('orders').get('first')))?.version, 1)
}

/** Retries `skein upgrade finish` until the server has learnt that all others are upgraded. */
async function finishUpgrade({ servers: { endpoints } }: Pick<Cluster, 'servers'>): Promise<void> {
  const words = [CLI, 'upgrade', 'finish', '--timeout-ms', '60000', '--endpoints', endpoints.join()]
  for (;;) {
    const refusal = await run(process.execPath, words).then(
      () => undefined,
      (error: { readonly stderr: string }) => error.stderr,
    )
    if (refusal === undefined) return
    assert.ok(refusal.includes(`install ${firstVersionWith(MAX_SUPPORTED_LEVEL)} or newer on S`), refusal)
  }
}

/** Object storage needs all servers upgraded, and afterwards no older server can rejoin. */
async function keepFiles(cluster: Cluster): Promise<void> {
  const { older, servers, client, restart } = cluster
  const { endpoints } = servers
  const create = (): Promise<unknown> => client.buckets.create('photos')
  await assert.rejects(create, { code: 'unimplemented', message: /install 0\.3\.0 or newer on S3 \(0\.2\.0\)$/ })
  await restart(2)
  await finishUpgrade(cluster)
  await create()
  const load = startObjectsLoad(s3Client(endpoints[0] as string, await client.accessKeys.create()), 'photos', endpoints)
  try {
    await servers.stop(2)
    let said = ''
    servers.start(2, { program: older, onText: (text) => (said += text) })
    assert.notEqual(await servers.ended(2), 0)
    assert.match(said, new RegExp(`level ${MAX_SUPPORTED_LEVEL}\\b`))
    servers.start(2)
    await servers.healthy(2)
  } finally {
    await load.stop()
  }
  await load.readAll()
}

for (const release of RELEASES) {
  const { version, knowsSpaces, knowsFiles } = release
  test(
    `a cluster of ${version} under load is upgraded, goes back, and is upgraded for good`,
    { skip: skipReason(release, NEWEST) },
    async (t) => {
      const cluster = await startOlder(t, release)
      const { older, servers, client, restart } = cluster
      const carts = client.space('carts', { kind: 'available' })
      const report = await checkUnderLoad(servers, SEED, async () => {
        if (knowsSpaces) {
          await client.spaces.create('orders')
          await retryUntilLeader(async () => client.space('orders').put('first', 'order'))
          await client.spaces.create('carts', { kind: 'available' })
          await carts.counter('visits').add()
        }
        for (const i of SERVERS) await restart(i)
        t.diagnostic('all servers are new')
        await useOlderClient(cluster)
        for (const i of SERVERS) await restart(i, older)
        t.diagnostic('all servers are old again')
        if (knowsSpaces) await carts.counter('visits').add()
        await restart(1)
        await restart(0)
        assert.deepEqual(await versionsShown(cluster), [VERSION, VERSION, version])
        await useOlderClient(cluster)
        if (!knowsSpaces) return raiseLevel(cluster)
        if (!knowsFiles) await keepFiles(cluster)
        assert.equal((await retryUntilLeader(async () => client.space('orders').get('first')))?.version, 1)
        assert.equal(await carts.counter('visits').get({ atMostStaleMs: 0 }), 2)
        await listByOlder(cluster)
      })
      assert.deepEqual(report.problems.slice(0, 20), [])
      const { acknowledged, reads, events } = report
      assert.ok(
        acknowledged > 100 && reads > 50 && events > 200,
        `little went on: ${JSON.stringify({ acknowledged, reads })}`,
      )
    },
  )
}

for (const release of RELEASES.filter(({ knowsFiles }) => knowsFiles)) {
  const title = `files are written and read while their cluster of ${release.version} is upgraded, goes back, and is upgraded for good`
  test(title, { skip: skipReason(release, NEWEST) }, async (t) => {
    const cluster = await startOlder(t, release)
    const { older, servers, client, restart } = cluster
    const { endpoints } = servers
    try {
      for (const i of SERVERS) await servers.healthy(i)
      await client.buckets.create('photos')
      const s3 = s3Client(endpoints[0] as string, await client.accessKeys.create())
      const load = startObjectsLoad(s3, 'photos', endpoints)
      try {
        for (const i of SERVERS) await restart(i)
        for (const i of SERVERS) await restart(i, older)
        for (const i of SERVERS) await restart(i)
        await finishUpgrade(cluster)
        for (const i of SERVERS) await restart(i)
      } finally {
        await load.stop()
      }
      await load.readAll()
      t.diagnostic(JSON.stringify(load.counts))
      assert.ok(load.counts.written > 20 && load.counts.read > 20, JSON.stringify(load.counts))
    } finally {
      await servers.close()
    }
  })
}
