/**
 * Puts small objects on three servers that are past the size at which packing starts, then backs them up and restores
 * them. An older build, which spills them instead, and MinIO get a sample of the same load.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { DEFAULT_QUOTA_BYTES } from '../../src/cluster/member/index.ts'
import { Skein } from '../../src/index.ts'
import { makeDirectory, removeDirectory } from '../cleanup.ts'
import { cpuMs, SKEIN, startSkein, type Cluster } from '../cluster.ts'
import { startMinio } from '../objects/peers.ts'
import { BUCKET, connectS3, type S3 } from '../objects/s3.ts'
import { inParallel, pause } from '../operations/row.ts'
import { under, type Verdict } from './aims.ts'
import { printRow, skein } from './measure.ts'

const SERVERS = 3
const IN_FLIGHT = 32
const FILLER_BYTES = 65_536
/** A smaller quota starts packing sooner. From this fraction on it is large enough for packs of the whole size. */
const [FULL_PACK_FRACTION, FULL_PACK_QUOTA_BYTES, MIN_QUOTA_BYTES] = [0.01, 2 ** 28, 2 ** 23]
/** The others get a tenth of the load, but at least this many objects of it. */
const MIN_SAMPLE = 2_000
const VERIFIED_OBJECTS = 200
const QUIET_MS = 2_000
const ATTEMPTS = 10
const BACKOFF_MS = 100
/** The aim of a third is for objects of this size. Larger ones must only be no slower. */
const SMALL_BYTES = 4_096

export type PutRun = {
  readonly count: number
  readonly fraction: number
  readonly sizeBytes: number
  /** The directory of a build without packs. */
  readonly older: string | undefined
}

/** For each object. The CPU time is that of the servers. */
type Cost = { readonly tookMs: number; readonly cpuMs: number }
type SkeinCost = Cost & { readonly syncs: number; readonly filesPerServer: number }

const contentOf = (n: number, sizeBytes: number): Buffer => Buffer.alloc(sizeBytes, `object ${n} `)

/** The files that hold blobs, on all servers. */
export const blobFilesIn = (directory: string): number =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => /[0-9a-f]{32}-\d+$/.test(name)).length

/** Counts one for each batch of the WAL, and two for each commit of the engine and each blob's file. */
async function syncsOf({ endpoints, directory }: Cluster): Promise<number> {
  const pages = await Promise.all(endpoints.map(async (at) => (await fetch(`http://${at}/metrics`)).text()))
  const countOf = (name: string): number =>
    pages.reduce((sum, page) => sum + Number(new RegExp(`^${name}_count (\\d+)`, 'm').exec(page)?.[1]), 0)
  const twice = countOf('etcd_disk_backend_commit_duration_seconds') + blobFilesIn(directory)
  return countOf('etcd_disk_wal_fsync_duration_seconds') + 2 * twice
}

async function untilPacked({ directory }: Cluster): Promise<void> {
  for (let before = -1; before !== blobFilesIn(directory); await pause(QUIET_MS)) before = blobFilesIn(directory)
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

/** Retries after `SlowDown`, as S3 clients do: writes that outrun compaction are throttled. The wait counts as time. */
async function put(s3: S3, name: string, body: Buffer, attempt: number = 1): Promise<void> {
  try {
    await s3.put(name, body)
  } catch (error) {
    if (attempt === ATTEMPTS || !String(error).includes('<Code>SlowDown</Code>')) throw error
    await pause(BACKOFF_MS * attempt)
    await put(s3, name, body, attempt + 1)
  }
}

const putAll = async (s3: S3, { count, sizeBytes }: PutRun): Promise<number> =>
  timed(async () => inParallel(count, IN_FLIGHT, async (n) => put(s3, `load/${n}`, contentOf(n, sizeBytes))))

async function withS3<T>({ endpoints }: Cluster, work: (s3: S3) => Promise<T>): Promise<T> {
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  const s3 = connectS3({ endpoints, signer: await client.accessKeys.create().finally(() => client.close()) })
  return work(s3).finally(s3.close)
}

async function withCluster<T>(cli: string, flags: readonly string[], work: (at: Cluster) => Promise<T>): Promise<T> {
  const cluster = await startSkein(SERVERS, cli, flags)
  try {
    return await work(cluster)
  } finally {
    await cluster.stop()
  }
}

async function loadSkein(cluster: Cluster, run: PutRun): Promise<SkeinCost> {
  return withS3(cluster, async (s3) => {
    await s3.makeBucket()
    // The first blob shows that the servers have begun to spill or pack.
    for (let first = 0; blobFilesIn(cluster.directory) === 0; first += IN_FLIGHT, await pause(100))
      await inParallel(IN_FLIGHT, IN_FLIGHT, async (n) => put(s3, `filler/${first + n}`, contentOf(n, FILLER_BYTES)))
    await untilPacked(cluster)
    const before = { cpuMs: cpuMs(cluster), syncs: await syncsOf(cluster), files: blobFilesIn(cluster.directory) }
    const tookMs = await putAll(s3, run)
    await untilPacked(cluster)
    return {
      tookMs: tookMs / run.count,
      cpuMs: (cpuMs(cluster) - before.cpuMs) / run.count,
      syncs: ((await syncsOf(cluster)) - before.syncs) / run.count,
      filesPerServer: (blobFilesIn(cluster.directory) - before.files) / SERVERS,
    }
  })
}

async function loadMinio(run: PutRun): Promise<Cost> {
  const minio = await startMinio()
  const s3 = connectS3(minio)
  await s3.makeBucket()
  const beforeMs = minio.cpuMs()
  const tookMs = await putAll(s3, run).finally(s3.close)
  const cost = { tookMs: tookMs / run.count, cpuMs: (minio.cpuMs() - beforeMs) / run.count }
  await minio.stop()
  return cost
}

async function restore(cluster: Cluster, backup: string, { count, sizeBytes }: PutRun): Promise<Cost> {
  const beforeMs = cpuMs(cluster)
  const tookMs = await timed(async () =>
    skein(cluster.endpoints, 'restore', backup, '--bucket', BUCKET, '--prefix', 'load/'),
  )
  const cost = { tookMs: tookMs / count, cpuMs: (cpuMs(cluster) - beforeMs) / count }
  await withS3(cluster, async (s3) =>
    inParallel(VERIFIED_OBJECTS, IN_FLIGHT, async (i) => {
      const n = Math.floor((i * count) / VERIFIED_OBJECTS)
      assert.ok((await s3.read(`load/${n}`)).equals(contentOf(n, sizeBytes)), `the object ${n} differs`)
    }),
  )
  return cost
}

function printed<T extends Cost & Partial<SkeinCost>>(name: string, cost: T): T {
  const { tookMs, syncs, filesPerServer } = cost
  const cells = [(1_000 / tookMs).toFixed(0), cost.cpuMs.toFixed(2), syncs?.toFixed(2), filesPerServer?.toFixed(0)]
  printRow(name, ...cells.map((cell) => cell ?? ''))
  return cost
}

function quotaBytesFor(fraction: number): number {
  const scaledBytes = Math.ceil((FULL_PACK_QUOTA_BYTES * fraction) / FULL_PACK_FRACTION)
  return Math.min(DEFAULT_QUOTA_BYTES, Math.max(MIN_QUOTA_BYTES, scaledBytes))
}

async function compare(packed: SkeinCost, run: PutRun, flags: readonly string[]): Promise<readonly Verdict[]> {
  const sample = { ...run, count: Math.min(run.count, Math.max(MIN_SAMPLE, Math.round(run.count / 10))) }
  const verdicts: Verdict[] = []
  if (run.older !== undefined) {
    const cli = join(run.older, 'dist/src/cli/main.js')
    const older = printed('older', await withCluster(cli, flags, async (cluster) => loadSkein(cluster, sample)))
    verdicts.push(
      run.sizeBytes === SMALL_BYTES
        ? under('a put takes a third of the older build’s CPU time', packed.cpuMs / older.cpuMs, 1 / 3, 'of it')
        : under('puts are no slower than in the older build', packed.tookMs / older.tookMs, 1, 'times as long'),
    )
  }
  if (run.sizeBytes !== SMALL_BYTES) return verdicts
  const minio = printed('MinIO', await loadMinio(sample))
  return [
    ...verdicts,
    under('puts are as fast as MinIO’s', packed.tookMs / minio.tookMs, 1, 'times as long'),
    under('a put takes less than one fsync', packed.syncs, 1, 'on three servers'),
    under('the whole load takes under 1,000 files a server', packed.filesPerServer / run.fraction, 1_000, 'if scaled'),
  ]
}

export async function runPuts(run: PutRun): Promise<readonly Verdict[]> {
  const flags = ['--object-quota-bytes', `${quotaBytesFor(run.fraction)}`]
  const backup = makeDirectory('skein-capacity-backup-')
  printRow('', 'objects/s', 'CPU ms each', 'fsyncs each', 'files')
  const packed = await withCluster(SKEIN, flags, async (cluster) => {
    const cost = printed('put', await loadSkein(cluster, run))
    const beforeMs = cpuMs(cluster)
    const tookMs = await timed(async () => skein(cluster.endpoints, 'backup', 'create', backup))
    printed('backup', { tookMs: tookMs / run.count, cpuMs: (cpuMs(cluster) - beforeMs) / run.count })
    return cost
  })
  const restored = printed('restore', await withCluster(SKEIN, flags, async (cluster) => restore(cluster, backup, run)))
  removeDirectory(backup)
  return [
    ...(await compare(packed, run, flags)),
    under('the restore is quicker than the load', restored.tookMs / packed.tookMs, 1, 'times as long'),
  ]
}
