/**
 * `npm run bench -- versions [COUNT]` lists pages of an object with a million versions, and of a million delete
 * markers, each compared with a thousand. Then 100 clients write one key concurrently.
 */
import { latin1, utf8 } from '../../src/platform/base/index.ts'
import { Skein } from '../../src/index.ts'
import { encodeObjectHead, headKey, markerKey, nextVersionId, versionKey } from '../../src/objects/metadata/index.ts'
import { othersShare } from '../cpu-usage.ts'
import { quantile } from '../operations/row.ts'
import { cpuMs, startSkein, type Cluster } from '../cluster.ts'
import { fillRecords, HEAD } from './bulk-metadata.ts'
import { BUCKET, connectS3, type S3 } from './s3.ts'

const SERVERS = 3
const PAGES = 30
const PAGE = 1_000
/** A page of noncurrent versions, plus the current one. */
const FEW = PAGE + 1
const WRITERS = 100
const RACES = 5
const QUOTA = ['--quota-bytes', String(8 * 1024 ** 3)]

/** The newest version has the lowest id. */
const idOf = (place: number, count: number): string =>
  nextVersionId((0xffff_ffff - count + place).toString(16).padStart(8, '0'), '0'.repeat(16))
const deletedName = (folder: string, i: number): string => `${folder}/${String(i).padStart(7, '0')}`

async function writeVersions(cluster: Cluster, name: string, count: number): Promise<void> {
  const key = latin1(utf8(name))
  await fillRecords(cluster, count, (place) => {
    const version = idOf(place, count)
    const isCurrent = place === 0
    const head = encodeObjectHead({ ...HEAD, version, replacedMs: isCurrent ? 0 : HEAD.modifiedMs })
    return [isCurrent ? headKey(BUCKET, key) : versionKey(BUCKET, key, version), head]
  })
}

async function writeMarkers(cluster: Cluster, folder: string, count: number): Promise<void> {
  const head = encodeObjectHead({ ...HEAD, sizeBytes: 0, etag: '', fields: [], version: idOf(0, 1), isMarker: true })
  await fillRecords(cluster, count, (i) => [markerKey(BUCKET, latin1(utf8(deletedName(folder, i)))), head])
}

/** `list` fetches the page that starts at the fraction `part` of all entries. */
type Listing = { readonly what: string; readonly list: (s3: S3, part: number) => Promise<number> }

const versionsOf = (name: string, count: number): Listing => ({
  what: `${PAGE} of ${count} versions of one name`,
  list: async (s3, part) => {
    const marker = idOf(Math.floor(part * (count - FEW)), count)
    return s3.versions({ prefix: name, 'key-marker': name, 'version-id-marker': marker })
  },
})

const markersIn = (folder: string, count: number): Listing => ({
  what: `${PAGE} markers of ${count} deleted names`,
  list: async (s3, part) =>
    s3.versions({ prefix: folder, 'key-marker': deletedName(folder, Math.floor(part * (count - FEW))) }),
})

async function measure(cluster: Cluster, s3: S3, { what, list }: Listing): Promise<void> {
  const cpuBefore = cpuMs(cluster)
  const tookMs: number[] = []
  for (let i = 0; i < PAGES; i++) {
    const beganMs = performance.now()
    const found = await list(s3, i / PAGES)
    if (found !== PAGE) throw new Error(`${what}: a page has ${found}`)
    tookMs.push(performance.now() - beganMs)
  }
  tookMs.sort((a, b) => a - b)
  const figures = [quantile(tookMs, 0.5), tookMs.at(-1) ?? 0, (cpuMs(cluster) - cpuBefore) / PAGES]
  console.log(what.padEnd(44) + figures.map((one) => one.toFixed(1).padStart(11)).join(''))
}

/** Concurrent writes to one key, which are serialised because each creates a version. */
async function race(s3: S3): Promise<void> {
  const tookS: number[] = []
  for (let i = 0; i < RACES; i++) {
    const beganMs = performance.now()
    await Promise.all(Array.from({ length: WRITERS }, (_, at) => s3.put(`race-${i}`, utf8(`${at}`))))
    tookS.push((performance.now() - beganMs) / 1_000)
    const found = await s3.versions({ prefix: `race-${i}` })
    if (found !== WRITERS) throw new Error(`${WRITERS} writes of one name have made ${found} versions`)
  }
  console.log(`${WRITERS} writes of one name at once took ${tookS.map((s) => s.toFixed(1)).join(', ')} s`)
}

export async function benchVersions(count: number): Promise<void> {
  const share = othersShare()
  const cluster = await startSkein(SERVERS, undefined, QUOTA)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const s3 = connectS3({ endpoints: cluster.endpoints, signer: await client.accessKeys.create() })
  try {
    await s3.makeBucket()
    await client.buckets.keepVersions(BUCKET, { days: 30 })
    const began = performance.now()
    for (const [size, name] of [
      [FEW, 'few'],
      [count, 'many'],
    ] as const) {
      await writeVersions(cluster, name, size)
      await writeMarkers(cluster, `deleted-${name}`, size)
    }
    console.log(`${2 * count} records were written in ${((performance.now() - began) / 1_000).toFixed(0)} s`)
    console.log(''.padEnd(44) + ['median ms', 'longest ms', 'cpu ms'].map((one) => one.padStart(11)).join(''))
    const listings = [
      versionsOf('few', FEW),
      versionsOf('many', count),
      markersIn('deleted-few', FEW),
      markersIn('deleted-many', count),
    ]
    // Warm up the JIT.
    for (let i = 0; i < PAGES; i++) await listings[i % listings.length]?.list(s3, 0)
    for (const listing of listings) await measure(cluster, s3, listing)
    await race(s3)
    console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
  } finally {
    client.close()
    s3.close()
    await cluster.stop()
  }
}
