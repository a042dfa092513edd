/**
 * Loads millions of tiny objects with random names into one server, by the call that restores them. The server is then
 * killed, backed up and given a second replica, and the oldest fifth is deleted and swept.
 */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { connectObjectBackup } from '../../src/client/index.ts'
import { Skein, type Client } from '../../src/index.ts'
import { encodeObjectHead } from '../../src/objects/metadata/index.ts'
import { freePorts, openNodeWorld } from '../../src/platform/world/node/index.ts'
import { BATCH_LIMITS, BATCH_OUTCOME, type BatchedObject } from '../../src/protocol/wire/index.ts'
import { killProcess, makeDirectory, removeDirectory, startProcess } from '../cleanup.ts'
import { SKEIN, startSkein, type Cluster } from '../cluster.ts'
import { BUCKET, connectS3, type S3Target } from '../objects/s3.ts'
import { inParallel, memoryMib, pause } from '../operations/row.ts'
import { checkSteps, under, type Step, type Verdict } from './aims.ts'
import { measure, printHeading, printRow, printStep, skein, type Meter } from './measure.ts'
import { blobFilesIn } from './pack-puts.ts'
import { startProbe } from './probe.ts'
import { electionsAt, hasAllBlobs, until } from './servers.ts'

const OBJECT_BYTES = 600
/** Five million objects exceed the default. */
const FLAGS = ['--object-quota-bytes', `${4 * 2 ** 30}`]
const DELETED_FRACTION = 1 / 5
const KEYS_PER_DELETE = 300
const PAGES = 9
const ATTEMPTS = 3
const VERIFIED_OBJECTS = 200
const MAX_PAGE_MS = { full: 100, afterDeletion: 300 } as const
const COMPACTION_WAIT_MS = 120_000
/** A smaller run does not wait a quarter of an hour for the files of freed packs to go. */
const GRACE_FROM_FRACTION = 0.1
const NO_PROBE: Meter['probe'] = { read: async () => Promise.resolve({ longestMs: 0, errors: [] }) }

type Run = {
  readonly count: number
  readonly cluster: Cluster
  readonly client: Client
  readonly s3: S3Target
  /** The first server, and the second once it has joined. */
  readonly servers: { readonly name: string; readonly endpoint: string; readonly pid: () => number }[]
}

const nameOf = (n: number): string => createHash('sha1').update(`${n}`).digest('hex')
const contentOf = (n: number): Buffer => Buffer.alloc(OBJECT_BYTES, `object ${n} `)

function objectOf(n: number): BatchedObject {
  const content = contentOf(n)
  const etag = createHash('md5').update(content).digest('hex')
  const head = encodeObjectHead({ sizeBytes: OBJECT_BYTES, etag, modifiedMs: Date.now(), fields: [], invocation: '' })
  return { bucket: BUCKET, key: Buffer.from(nameOf(n)), head, content }
}

async function load({ count, cluster }: Run): Promise<void> {
  const world = openNodeWorld({ onFail: assert.ifError })
  const calls = connectObjectBackup(world, { endpoints: cluster.endpoints })
  const hold = randomBytes(16).toString('hex')
  try {
    await calls.hold(hold, 'begin')
    for (let first = 0; first < count; first += BATCH_LIMITS.objects) {
      const length = Math.min(BATCH_LIMITS.objects, count - first)
      let objects: readonly BatchedObject[] = Array.from({ length }, (_, i) => objectOf(first + i))
      // A sweep that seals the pack makes the server decline the rest of the batch.
      for (let attempt = 1; objects.length > 0; attempt++) {
        assert.ok(attempt <= ATTEMPTS, 'a batch is always declined')
        const results = await calls.restoreBatch({ hold, replaces: false, needsPack: true }, objects)
        objects = objects.filter((_, at) => results[at]?.outcome === BATCH_OUTCOME.declined)
      }
      await calls.hold(hold, 'renew')
    }
    await calls.hold(hold, 'end')
  } finally {
    calls.close()
    world.stop()
  }
}

/** The median time for a page of 1,000 names. */
async function pageMs({ client }: Run): Promise<number> {
  const timesMs: number[] = []
  for (let i = 0; i < PAGES; i++) {
    const startMs = performance.now()
    await client.buckets.listObjects(BUCKET, { after: nameOf(i), limit: 1_000 })
    timesMs.push(performance.now() - startMs)
  }
  const medianMs = timesMs.toSorted((a, b) => a - b)[Math.floor(PAGES / 2)] ?? 0
  printRow('a page', (medianMs / 1_000).toFixed(3))
  return medianMs
}

async function addReplica({ cluster, client, servers }: Run): Promise<ReturnType<typeof startProcess>> {
  const [name, endpoint] = ['S2', `127.0.0.1:${(await freePorts(1))[0]}`]
  const place = ['--name', name, '--data', join(cluster.directory, name), '--listen', endpoint]
  const joining = ['--join', cluster.endpoints.join(), '--cluster-key-file', join(cluster.directory, 'cluster-key')]
  const child = startProcess(process.execPath, [SKEIN, 'server', ...place, ...joining, ...FLAGS], 'ignore')
  // A freed pack may be collected meanwhile, so the first server's files are counted each time.
  const filesOf = (server: string): number => blobFilesIn(join(cluster.directory, server))
  await until('the new server has the metadata and all packs', async () => {
    const { spaces } = await client.spaces.drain()
    const isPlaced = spaces.every(
      ({ replicas }) => replicas.length === 2 && replicas.every(({ state }) => state === undefined),
    )
    return isPlaced && filesOf(name) >= filesOf('S1') && hasAllBlobs(client)
  })
  servers.push({ name, endpoint, pid: () => child.pid ?? 0 })
  return child
}

const deletedOf = ({ count }: Run): number => Math.floor(count * DELETED_FRACTION)

/** Retries a batch that fails, or the sweep would never free its pack. Each failure misses an aim. */
async function deleteOldest(run: Run, { errors }: Meter): Promise<void> {
  const deleteKeys = async (keys: readonly string[], attempt: number): Promise<unknown> =>
    run.client.buckets.deleteObjects(BUCKET, keys).catch(async (error: unknown) => {
      if (attempt === ATTEMPTS) throw error
      errors.push(String(error))
      return deleteKeys(keys, attempt + 1)
    })
  await inParallel(Math.ceil(deletedOf(run) / KEYS_PER_DELETE), 4, async (batch) => {
    const first = batch * KEYS_PER_DELETE
    const keys = Array.from({ length: Math.min(KEYS_PER_DELETE, deletedOf(run) - first) }, (_, i) => nameOf(first + i))
    await deleteKeys(keys, 1)
  })
}

function freedPacks({ cluster, servers }: Run): number {
  const logs = servers.map(({ name }) => readFileSync(join(cluster.directory, name, 'server.log'), 'utf8'))
  const counts = Array.from(logs.join('').matchAll(/freedPacks"?[=:] ?(\d+)/g), ([, freed]) => Number(freed))
  return counts.reduce((sum, freed) => sum + freed, 0)
}

async function verifySurvivors(run: Run): Promise<void> {
  const s3 = connectS3(run.s3)
  await inParallel(VERIFIED_OBJECTS, 8, async (i) => {
    const n = deletedOf(run) + Math.floor((i * (run.count - deletedOf(run))) / VERIFIED_OBJECTS)
    assert.ok((await s3.read(nameOf(n))).equals(contentOf(n)), `the object ${n} differs`)
  }).finally(s3.close)
}

/** Also resolves with the time for a page, once that meets its aim or two minutes have passed. */
async function deleteAndSweep(run: Run, meter: Meter, waitsForGrace: boolean): Promise<readonly [number, ...Step[]]> {
  const { directory } = run.cluster
  const files = blobFilesIn(directory)
  const emptiedPacks = Math.floor(deletedOf(run) / BATCH_LIMITS.objects)
  const steps = [await measure(meter, 'delete', async () => deleteOldest(run, meter))]
  const endMs = performance.now() + COMPACTION_WAIT_MS
  let tookMs = await pageMs(run)
  for (; tookMs >= MAX_PAGE_MS.afterDeletion && performance.now() < endMs; tookMs = await pageMs(run))
    await pause(5_000)
  const isSwept = async (): Promise<boolean> => Promise.resolve(freedPacks(run) >= emptiedPacks)
  steps.push(await measure(meter, 'sweep', async () => until('the emptied packs are freed', isSwept)))
  const isCollected = async (): Promise<boolean> => {
    await pause(5_000)
    return blobFilesIn(directory) <= files - run.servers.length * (emptiedPacks - 1)
  }
  if (waitsForGrace) steps.push(await measure(meter, 'collect', async () => until('their files are gone', isCollected)))
  return [tookMs, ...steps, await measure(meter, 'verify', async () => verifySurvivors(run))]
}

function meterOf({ cluster, servers }: Run): Meter {
  const memoryOf = (pid: number): number => (existsSync(`/proc/${pid}`) ? memoryMib(pid, 'RssAnon') || 0 : 0)
  const elections = async (): Promise<number> => {
    const counts = servers.map(async ({ endpoint, name }) => electionsAt(endpoint, cluster.directory, name))
    return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
  }
  const measured = { memoryMib: () => Math.max(...servers.map(({ pid }) => memoryOf(pid()))), elections }
  return { clusters: [measured], probe: NO_PROBE, errors: [], onStep: printStep }
}

async function runSteps(run: Run, fraction: number): Promise<readonly Verdict[]> {
  const { cluster, s3 } = run
  const unprobed = meterOf(run)
  const loaded = await measure(unprobed, 'load', async () => load(run))
  const fullPageMs = await pageMs(run)
  await cluster.kill(0)
  const restarted = await measure(unprobed, 'restart', async () => cluster.start(0).then(async () => pageMs(run)), true)
  const probe = await startProbe({ endpoints: cluster.endpoints, s3 })
  const meter = { ...unprobed, probe }
  const backup = makeDirectory('skein-capacity-backup-')
  let second: ReturnType<typeof startProcess> | undefined
  try {
    const words = ['backup', 'create', backup]
    const saved = await measure(meter, 'backup', async () => skein(cluster.endpoints, ...words))
    const replicated = await measure(meter, 'replica', async () => (second = await addReplica(run)))
    const [laterPageMs, ...swept] = await deleteAndSweep(run, meter, fraction >= GRACE_FROM_FRACTION)
    return [
      ...checkSteps([loaded, restarted, saved, replicated, ...swept]),
      under('a page of 1,000 names takes under 100 ms', fullPageMs, MAX_PAGE_MS.full, 'ms'),
      under('the server is ready within 30 s of a SIGKILL', restarted.tookMs / 1_000, 30, 's'),
      under('the backup takes under 10 minutes', saved.tookMs / 1_000, 600, 's'),
      under('after the deletion a page takes under 300 ms', laterPageMs, MAX_PAGE_MS.afterDeletion, 'ms'),
    ]
  } finally {
    await probe.stop()
    removeDirectory(backup)
    if (second !== undefined) await killProcess(second)
  }
}

export async function runMillions(size: {
  readonly count: number
  readonly fraction: number
}): Promise<readonly Verdict[]> {
  const cluster = await startSkein(1, SKEIN, FLAGS)
  const { endpoints } = cluster
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  try {
    await client.buckets.create(BUCKET)
    const s3 = { endpoints, signer: await client.accessKeys.create() }
    const servers = [{ name: 'S1', endpoint: endpoints[0] ?? '', pid: () => cluster.pids[0] ?? 0 }]
    printHeading()
    return await runSteps({ count: size.count, cluster, client, s3, servers }, size.fraction)
  } finally {
    client.close()
    await cluster.stop()
  }
}
