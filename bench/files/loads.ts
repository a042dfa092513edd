/** The workloads for both object stores: puts and gets of three sizes, and listings. */
import type { Stats } from 'node:fs'
import { inParallel, pause, quantile } from '../operations/row.ts'
import { contentOf, MIB } from './content.ts'
import { usedBytes } from './disk.ts'
import type { S3 } from './s3.ts'
import type { Side } from './side.ts'

export type Figure = {
  readonly what: string
  readonly value: number
  readonly digits: number
  /** Whether a larger value is better. */
  readonly isRate?: boolean
}

const KIB = 1024
type Size = { readonly title: string; readonly sizeBytes: number; readonly count: number; readonly width: number }

const SIZES: readonly Size[] = [
  { title: '4 KiB', sizeBytes: 4 * KIB, count: 1_000, width: 16 },
  { title: '1 MiB', sizeBytes: MIB, count: 100, width: 8 },
  { title: '64 MiB', sizeBytes: 64 * MIB, count: 6, width: 2 },
]
/** The number of timed listings. */
const LISTINGS = 30

/** Puts and gets objects of each size. The first tenth is warm-up. */
export async function measureSizes(side: Side, s3: S3, isSmoke: boolean): Promise<readonly Figure[]> {
  const figures: Figure[] = []
  for (const { title, sizeBytes, count, width } of SIZES) {
    const objects = Math.max(2, isSmoke ? count / 20 : count)
    const body = contentOf(sizeBytes)
    const put = async (i: number): Promise<void> => s3.put(`${sizeBytes}/${i}`, body)
    const get = async (i: number): Promise<void> => s3.get(`${sizeBytes}/${i}`, sizeBytes)
    await inParallel(Math.ceil(objects / 10), width, put)
    await inParallel(Math.ceil(objects / 10), width, get)
    const usedBefore = usedBytes(side.directory)
    const puts = await timed(side, { count: objects, width, call: (i) => put(i + objects) })
    const stored = usedBytes(side.directory) - usedBefore
    const gets = await timed(side, { count: objects, width, call: (i) => get(i + objects) })
    const megabytes = (objects * sizeBytes) / MIB
    const rates = sizeBytes < MIB ? 1 : sizeBytes / MIB
    const unit = sizeBytes < MIB ? 'a second' : 'MiB/s'
    figures.push(
      { what: `puts of ${title}, ${unit}`, value: puts.perSecond * rates, digits: 0, isRate: true },
      { what: `gets of ${title}, ${unit}`, value: gets.perSecond * rates, digits: 0, isRate: true },
      { what: `put of ${title}, processor time of all servers, ms a MiB`, value: puts.cpuMs / megabytes, digits: 1 },
      { what: `get of ${title}, processor time of all servers, ms a MiB`, value: gets.cpuMs / megabytes, digits: 1 },
      { what: `bytes on all disks for each byte in ${title}`, value: stored / (objects * sizeBytes), digits: 2 },
    )
  }
  return figures
}

/** Lists 1,000 of `names` objects, from varying start keys. */
export async function measureListing(side: Side, s3: S3, names: number): Promise<readonly Figure[]> {
  const empty = new Uint8Array(1)
  const nameOf = (i: number): string => `list/${String(i).padStart(9, '0')}`
  if (side.fill === undefined) await inParallel(names, 32, async (i) => s3.put(nameOf(i), empty))
  else await side.fill(names, nameOf)
  const tookMs: number[] = []
  for (let i = 0; i < LISTINGS; i++) {
    const began = performance.now()
    const found = await s3.list(nameOf(Math.floor((i * (names - 1_000)) / LISTINGS)), 1_000)
    tookMs.push(performance.now() - began)
    if (found !== 1_000) throw new Error(`${side.name} has listed ${found} names instead of 1,000`)
  }
  tookMs.sort((a, b) => a - b)
  return [{ what: 'listing of 1,000 names, median, ms', value: quantile(tookMs, 0.5), digits: 1 }]
}

/** Destroys a server and its disk, and measures the time until every large object has three replicas again. */
export async function measureLoss(side: Side, s3: S3): Promise<readonly Figure[]> {
  const held = (): readonly number[] => side.contentOf.map((directory) => usedBytes(directory, wholeBytes))
  if (held().every((bytes) => bytes === 0)) {
    // The loss benchmark is running alone, so no earlier one has stored objects.
    const body = contentOf(64 * MIB)
    await inParallel(LOST_OBJECTS, 2, async (i) => s3.put(`lost/${i}`, body))
  }
  const before = held()
  const allBytes = before.reduce((sum, bytes) => sum + bytes, 0)
  const lostBytes = before.at(-1) ?? 0
  const began = performance.now()
  await side.lose()
  const leftBytes = (): number =>
    allBytes -
    held()
      .slice(0, -1)
      .reduce((sum, bytes) => sum + bytes, 0)
  while (leftBytes() > 0) {
    if (performance.now() - began > LOSS_LIMIT_MS)
      throw new Error(`${side.name} still lacks ${leftBytes()} bytes of copies`)
    await pause(100)
  }
  const tookMs = performance.now() - began
  return [
    { what: 'MiB of files on a server that is lost', value: lostBytes / MIB, digits: 0 },
    { what: 'until they have three copies again, s', value: tookMs / 1_000, digits: 1 },
  ]
}

const LOSS_LIMIT_MS = 180_000
const LOST_OBJECTS = 16
/** Smaller files are not object data, or are stored elsewhere by one of the systems. */
const LEAST_BYTES = 65_536

/** The size of a complete data file, otherwise 0. Both systems write incomplete files under temporary names. */
const wholeBytes = ({ size }: Stats, name: string): number =>
  size < LEAST_BYTES || name.startsWith('.') || name.endsWith('.new') ? 0 : size

type Timed = { readonly perSecond: number; readonly cpuMs: number }
type Load = { readonly count: number; readonly width: number; readonly call: (i: number) => Promise<void> }

async function timed(side: Side, { count, width, call }: Load): Promise<Timed> {
  const [began, cpuBefore] = [performance.now(), side.cpuMs()]
  await inParallel(count, width, call)
  const tookMs = performance.now() - began
  return { perSecond: (count * 1_000) / tookMs, cpuMs: side.cpuMs() - cpuBefore }
}
