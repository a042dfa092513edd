/** `npm run bench -- archive`: continuous backup against Litestream with SQLite, on one MinIO and the same records. */
import { othersShare } from '../cpu-usage.ts'
import { startMinio } from '../objects/peers.ts'
import { connectS3 } from '../objects/s3.ts'
import { inParallel, medianOf, pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { inTurns, ratioCell, shown, spreadCell } from '../performance/section.ts'
import { meterBucket, type MeteredBucket } from './bucket.ts'
import { startSkeinStore, type SkeinStore } from './skein-store.ts'
import { sqliteVersions, startSqliteStore } from './sqlite-store.ts'
import type { Restore, Store } from './store.ts'

const VALUE_BYTES = 200
const WRITES_PER_SECOND = 100
const IN_FLIGHT = 64
const IMAGE_VALUE_BYTES = 1_000
const ROWS_PER_TRANSACTION = 100
const FULL = {
  rounds: 3,
  warmUpMs: 3_000,
  steadyMs: 10_000,
  bursts: 9,
  burst: 10_000,
  records: 500,
  entries: 150_000,
  imageBytes: 2 ** 30,
}
const SMOKE: typeof FULL = {
  rounds: 1,
  warmUpMs: 1_500,
  steadyMs: 1_500,
  bursts: 1,
  burst: 500,
  records: 10,
  entries: 1_000,
  imageBytes: 2 ** 22,
}

type Bench = typeof FULL & { readonly bucket: MeteredBucket }
type Table = readonly (readonly string[])[]

/** A row for each figure: both sides' medians, and their ratio. */
function compare<T>(
  header: readonly string[],
  sides: readonly (readonly T[])[],
  figures: Record<string, (round: T) => number>,
): Table {
  const rows = Array.from(Object.entries(figures), ([name, figureOf]) => {
    const values = sides.map((rounds) => rounds.map(figureOf))
    return [
      name,
      ...values.map((rounds) => (rounds.length > 1 ? spreadCell(rounds) : shown(medianOf(rounds)))),
      ratioCell(values),
    ]
  })
  return [[...header, 'ratio'], ...rows]
}

/** Writes at a steady rate, and loses the disk at the worst moment: just as an upload arrives. */
async function loseDiskUnderLoad({ bucket, warmUpMs, steadyMs }: Bench, store: Store) {
  const acknowledgedMs: number[] = []
  let next = 0
  const startMs = performance.now()
  const writer = setInterval(() => {
    while (next < ((performance.now() - startMs) * WRITES_PER_SECOND) / 1_000) {
      const number = next++
      // The kill fails the last writes.
      store.write(number, 1, VALUE_BYTES).then(
        () => (acknowledgedMs[number] = performance.now()),
        () => undefined,
      )
    }
  }, 1_000 / WRITES_PER_SECOND)
  await pause(warmUpMs)
  const before = { ...bucket.counts, cpuMs: store.cpuMs() }
  await pause(steadyMs)
  const perSecond = (amount: number): number => (amount * 1_000) / steadyMs
  const rates = {
    requests: perSecond(bucket.counts.requests - before.requests),
    sentBytes: perSecond(bucket.counts.sentBytes - before.sentBytes),
    cpuMs: perSecond(store.cpuMs() - before.cpuMs),
  }
  await bucket.dropNextUpload()
  const lostAtMs = performance.now()
  clearInterval(writer)
  await store.loseDisk()
  const restore = await store.restore()
  return { ...rates, restore, windowMs: lostAtMs - (acknowledgedMs[restore.records] ?? Number.NaN) }
}

async function loss(bench: Bench): Promise<Table> {
  const starts = [async () => startSkeinStore(bench.bucket), async () => startSqliteStore(bench.bucket, true)]
  const sides = await inTurns<() => Promise<Store>, Awaited<ReturnType<typeof loseDiskUnderLoad>>>(
    starts,
    bench.rounds,
    async (start) => loseDiskUnderLoad(bench, await start()),
  )
  return compare([`${WRITES_PER_SECOND} writes a second`, 'Skein', 'Litestream'], sides, {
    'window of loss, ms': ({ windowMs }) => windowMs,
    'requests a second': ({ requests }) => requests,
    'kB sent a second': ({ sentBytes }) => sentBytes / 1_000,
    'CPU ms a second, store and backup': ({ cpuMs }) => cpuMs,
    'restore after the kill, s': ({ restore }) => restore.wallMs / 1_000,
    'its CPU time, s': ({ restore }) => restore.cpuMs / 1_000,
  })
}

async function throughput({ bucket, bursts, burst }: Bench): Promise<Table> {
  const stores = [await startSkeinStore(bucket), await startSkeinStore(undefined)]
  const saturate = async (store: Store) => {
    const [startMs, beforeMs] = [performance.now(), store.cpuMs()]
    await inParallel(burst, IN_FLIGHT, async (number) => store.write(number, 1, VALUE_BYTES))
    // Otherwise the other side's turn would pay for the last upload.
    if (store === stores[0]) await store.archived()
    return { wallMs: performance.now() - startMs, cpuMs: store.cpuMs() - beforeMs }
  }
  await inTurns(stores, 2, saturate)
  const sides = await inTurns(stores, bursts, saturate)
  await Promise.all(stores.map(async (store) => store.loseDisk()))
  return compare([`${IN_FLIGHT} puts in flight`, 'with backup', 'without'], sides, {
    'puts a second': ({ wallMs }) => (burst * 1_000) / wallMs,
    'CPU µs a put': ({ cpuMs }) => (cpuMs * 1_000) / burst,
  })
}

async function restoreAll(store: Store, records: number): Promise<Restore> {
  await store.loseDisk()
  const restore = await store.restore()
  if (restore.records !== records) throw new Error(`${restore.records} of ${records} records were restored`)
  return restore
}

/** The cost of entries and of log records, beyond that of restoring an empty store. */
async function replay({ bucket, entries, records }: Bench): Promise<Table> {
  const restoreAfter = async (count: number, width: number, after?: (store: SkeinStore) => Promise<void>) => {
    const store = await startSkeinStore(bucket)
    await inParallel(count, width, async (number) =>
      store.write(number, 1, VALUE_BYTES).then(async () => after?.(store)),
    )
    await store.archived()
    if ((await store.metric('skein_archive_images_total')) !== 1) throw new Error('an image has replaced the log')
    const replayBytes = await store.metric('skein_archive_replay_bytes')
    await store.stop()
    return { count, replayBytes, ...(await restoreAll(store, count)) }
  }
  const empty = await restoreAfter(0, 1)
  const rowOf = (name: string, { count, replayBytes, cpuMs, wallMs, peakMib }: typeof empty): readonly string[] => {
    const each = [
      ((cpuMs - empty.cpuMs) * 1_000) / count,
      ((wallMs - empty.wallMs) * 1_000) / count,
      replayBytes / count,
    ]
    return [
      name,
      ...[cpuMs / 1_000, wallMs / 1_000, peakMib].map(shown),
      ...each.map((value) => (count === 0 ? '' : shown(value))),
    ]
  }
  return [
    ['restore of', 'CPU time, s', 'time, s', 'memory, MiB', 'CPU µs each', 'µs each', 'bytes counted each'],
    rowOf('an empty store', empty),
    rowOf(`${shown(entries)} entries`, await restoreAfter(entries, IN_FLIGHT)),
    rowOf(`${shown(records)} log records`, await restoreAfter(records, 1, async (store) => store.archived())),
  ]
}

async function image({ bucket, imageBytes }: Bench): Promise<Table> {
  const transactions = Math.ceil(imageBytes / IMAGE_VALUE_BYTES / ROWS_PER_TRANSACTION)
  const records = transactions * ROWS_PER_TRANSACTION
  const fill = async (store: Store): Promise<void> =>
    inParallel(transactions, 8, async (number) =>
      store.write(number * ROWS_PER_TRANSACTION, ROWS_PER_TRANSACTION, IMAGE_VALUE_BYTES),
    )
  const upload = async (store: Store): Promise<number> => {
    const { sentBytes } = bucket.counts
    await store.archived()
    return bucket.counts.sentBytes - sentBytes
  }
  const skein = await startSkeinStore(undefined)
  await fill(skein)
  await skein.enableBackup(bucket)
  await skein.archived()
  const skeinBytes = await skein.metric('skein_archive_image_bytes')
  await skein.stop()
  const ours = { bytes: skeinBytes, ...(await restoreAll(skein, records)) }
  const sqlite = await startSqliteStore(bucket, false)
  await fill(sqlite)
  const theirs = { bytes: await upload(sqlite), ...(await restoreAll(sqlite, records)) }
  return compare(
    [`restore of ${shown(imageBytes / 2 ** 20)} MiB of values`, 'Skein', 'Litestream'],
    [[ours], [theirs]],
    {
      'image, MB': ({ bytes }) => bytes / 1e6,
      'time, s': ({ wallMs }) => wallMs / 1_000,
      'CPU time, s': ({ cpuMs }) => cpuMs / 1_000,
      'MB of image a CPU second': ({ bytes, cpuMs }) => bytes / cpuMs / 1_000,
      'anonymous memory, MiB': ({ peakMib }) => peakMib,
    },
  )
}

const PARTS: ReadonlyMap<string, (bench: Bench) => Promise<Table>> = new Map(
  Object.entries({ loss, throughput, replay, image }),
)

export async function benchArchive(names: readonly string[], isSmoke: boolean): Promise<void> {
  const unknown = names.find((name) => !PARTS.has(name))
  if (unknown !== undefined) throw new Error(`unknown part ${unknown}: --help lists them`)
  const versions = await sqliteVersions()
  const minio = await startMinio()
  console.log(`Node.js ${process.versions.node}, ${versions}, MinIO ${minio.version}`)
  const s3 = connectS3(minio)
  await s3.makeBucket().finally(s3.close)
  const bucket = await meterBucket(minio)
  for (const [name, measure] of PARTS) {
    if (names.length > 0 && !names.includes(name)) continue
    const share = othersShare()
    const table = tableOf(await measure({ ...(isSmoke ? SMOKE : FULL), bucket }))
    console.log(`\n${table}\nOther programs used ${Math.round(share() * 100)} % of the cores.`)
  }
  bucket.close()
  await minio.stop()
}
