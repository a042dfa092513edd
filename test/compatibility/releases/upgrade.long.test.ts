/**
 * A rolling upgrade from the previous release, under a load of keys, jobs and objects: upgrade, roll back, upgrade again
 * and finish, while that release's clients keep working.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { untilTrue } from '../../../src/cli/cli.testkit.ts'
import { type Client, codecs, Skein } from '../../../src/index.ts'
import { MAX_SUPPORTED_LEVEL, RELEASED, VERSION } from '../../../src/platform/base/index.ts'
import { checkUnderLoad } from '../../chaos/kills.ts'
import { assertCompletedOnce, retryRead, untilDrained } from '../../docs/fleet.testkit.ts'
import { startObjectsLoad } from '../../support/objects-load.testkit.ts'
import { pause, type ServerProcesses, serverProcesses } from '../../support/processes.testkit.ts'
import { s3Client } from '../../support/s3.testkit.ts'
import { buildOlder, missing, olderModule, PREVIOUS } from './older.testkit.ts'

const SERVERS = [0, 1, 2] as const
const SEED = 1
const CLI = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url))
const PREVIOUS_LEVEL = RELEASED.at(-1)?.level

type Cluster = {
  /** The previous release's CLI. */
  readonly older: string
  readonly servers: ServerProcesses
  readonly client: Client
}

const run = promisify(execFile)

async function restart({ servers }: Cluster, i: number, program = CLI): Promise<void> {
  await servers.stop(i)
  servers.start(i, { program })
  await servers.healthy(i)
}

/** Each client pushes jobs and works on them. Each completion writes a key of its own. */
function startJobsLoad(clients: readonly Client[]) {
  const queues = clients.map((client) => client.space('orders').queue('mails', codecs.text))
  const doneOf = (client: Client) => client.space('orders').with({ codec: codecs.text, prefix: 'done/' })
  const workers = clients.map((client, i) =>
    queues[i]?.work(async ({ value, token }) => doneOf(client).op.put(`${value}/${token}`, ''), {
      onError: () => undefined,
    }),
  )
  const acknowledged: string[] = []
  const stopping = new AbortController()
  const producers = queues.map(async (queue, i) => {
    for (let n = 0; !stopping.signal.aborted; n++) {
      const value = `job-${i}-${n}`
      // A push that fails in an election may or may not have added its job.
      await queue.push(value, { attempts: 100, delayMs: n % 2 === 0 ? 0 : 200 }).then(
        () => acknowledged.push(value),
        () => undefined,
      )
      await pause(50)
    }
  })
  return {
    stop: () => stopping.abort(),
    async check(): Promise<void> {
      await Promise.all(producers)
      await untilDrained(queues[0] ?? assert.fail())
      await Promise.all(workers.map(async (worker) => worker?.stop()))
      const done = await retryRead(async () =>
        doneOf(clients[0] ?? assert.fail())
          .scan()
          .all(),
      )
      assertCompletedOnce(
        acknowledged,
        done.map(({ key }) => key.split('/')[0] ?? ''),
      )
      assert.ok(acknowledged.length > 20, `only ${acknowledged.length} jobs were acknowledged`)
    },
  }
}

/** The previous release's CLI writes, reads and takes a lock, each at another server. */
async function useOlderCommands({ older, servers: { endpoints } }: Cluster): Promise<void> {
  const command = async (i: number, ...words: readonly string[]): Promise<string> => {
    const [name = '', ...rest] = words
    const line = [older, name, '--endpoints', endpoints[i] as string, '--timeout', '60s', ...rest]
    return (await run(process.execPath, line)).stdout.trim()
  }
  const value = String(performance.now())
  await command(0, 'put', 'from an older client', value)
  assert.match(await command(1, 'get', 'from an older client'), new RegExp(`${value}$`))
  assert.equal(await command(2, 'lock', 'older', '--', process.execPath, '-p', '"held"'), 'held')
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

const levelsOf = async ({ client, servers }: Cluster): Promise<readonly (number | undefined)[]> =>
  Promise.all(servers.endpoints.map(async (endpoint) => (await retryRead(async () => client.status(endpoint))).level))

/** Runs `skein upgrade finish`, and returns its refusal, if any. */
async function tryFinish(endpoints: readonly string[]): Promise<string | undefined> {
  const words = [CLI, 'upgrade', 'finish', '--timeout', '60s', '--endpoints', endpoints.join()]
  return run(process.execPath, words).then(
    () => undefined,
    (error: { readonly stderr: string }) => error.stderr,
  )
}

async function finishUpgrade(cluster: Cluster): Promise<void> {
  const { endpoints } = cluster.servers
  // A server may not have heard yet that the last one is upgraded.
  for (let refusal = await tryFinish(endpoints); refusal !== undefined; refusal = await tryFinish(endpoints))
    assert.ok(refusal.includes(`install ${VERSION} or newer on S`), refusal)
  await untilTrue('every server has the new feature level', async () =>
    (await levelsOf(cluster)).every((level) => level === MAX_SUPPORTED_LEVEL),
  )
}

/** The previous release refuses a finished store, and leaves it usable. */
async function assertNoRollback({ older, servers }: Cluster, i: number): Promise<void> {
  await servers.stop(i)
  let printed = ''
  servers.start(i, { program: older, onText: (text) => (printed += text) })
  assert.notEqual(await servers.ended(i), 0)
  assert.match(printed, /data-newer/)
  servers.start(i)
  await servers.healthy(i)
}

async function upgrade(cluster: Cluster): Promise<void> {
  const visits = cluster.client.space('carts', { kind: 'available' }).counter('visits')
  await visits.add()
  for (const i of SERVERS) await restart(cluster, i)
  await useOlderCommands(cluster)
  await visits.add()
  assert.deepEqual(await levelsOf(cluster), [PREVIOUS_LEVEL, PREVIOUS_LEVEL, PREVIOUS_LEVEL])

  for (const i of SERVERS) await restart(cluster, i, cluster.older)
  await visits.add()

  await restart(cluster, 1)
  await restart(cluster, 0)
  assert.deepEqual(await versionsShown(cluster), [VERSION, VERSION, PREVIOUS.version])
  if (MAX_SUPPORTED_LEVEL !== PREVIOUS_LEVEL)
    for (const [i, endpoint] of cluster.servers.endpoints.entries())
      assert.match((await tryFinish([endpoint])) ?? 'it finished', i === 2 ? /older release responded/ : /on S3/)
  await useOlderCommands(cluster)
  await restart(cluster, 2)

  assert.deepEqual(await levelsOf(cluster), [PREVIOUS_LEVEL, PREVIOUS_LEVEL, PREVIOUS_LEVEL])
  await finishUpgrade(cluster)
  await useOlderCommands(cluster)
  assert.equal(await visits.get({ atMostStaleMs: 0 }), 3)
  if (MAX_SUPPORTED_LEVEL !== PREVIOUS_LEVEL) await assertNoRollback(cluster, 2)
}

test(
  `a cluster of ${PREVIOUS.version} under load is upgraded, rolled back, and upgraded for good`,
  { skip: missing(PREVIOUS.commit) },
  async (t) => {
    const older = buildOlder(PREVIOUS.commit)
    const library = (await import(olderModule(PREVIOUS.commit))) as { readonly Skein: typeof Skein }
    const servers = await serverProcesses(SERVERS.length)
    t.after(() => servers.close())
    for (const i of SERVERS) servers.start(i, { program: older })
    const { endpoints } = servers
    const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
    const olderClient = library.Skein.connect({ endpoints, timeoutMs: 60_000 })
    t.after(() => [client, olderClient].forEach((one) => one.close()))

    const report = await checkUnderLoad(servers, SEED, async () => {
      await olderClient.spaces.create('orders')
      await olderClient.spaces.create('carts', { kind: 'available' })
      await olderClient.buckets.create('photos')
      const s3 = s3Client(endpoints[0] as string, await olderClient.accessKeys.create())
      const objects = startObjectsLoad(s3, 'photos', endpoints)
      const jobs = startJobsLoad([client, olderClient])
      try {
        await upgrade({ older, servers, client })
      } finally {
        jobs.stop()
        await objects.stop()
      }
      await jobs.check()
      await objects.readAll()
      assert.ok(objects.counts.written > 20 && objects.counts.read > 20, JSON.stringify(objects.counts))
    })
    assert.deepEqual(report.problems.slice(0, 20), [])
    const { acknowledged, reads, events } = report
    assert.ok(acknowledged > 100 && reads > 50 && events > 200, JSON.stringify({ acknowledged, reads, events }))
  },
)
