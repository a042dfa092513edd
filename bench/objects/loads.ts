/** Measures listings, and repair after the loss of a server. */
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
}

/** The number of timed listings. */
const LISTINGS = 30

/** Lists 1,000 of `names` objects, from varying start keys. */
export async function measureListing(side: Side, s3: S3, names: number): Promise<readonly Figure[]> {
  const nameOf = (i: number): string => `list/${String(i).padStart(9, '0')}`
  await side.fill(names, nameOf)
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
  const body = contentOf(64 * MIB)
  await inParallel(LOST_OBJECTS, 2, async (i) => s3.put(`lost/${i}`, body))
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
      throw new Error(`${side.name} still lacks ${leftBytes()} bytes of replicas`)
    await pause(100)
  }
  const tookMs = performance.now() - began
  return [
    { what: 'MiB of objects on a server that is lost', value: lostBytes / MIB, digits: 0 },
    { what: 'until they have three replicas again, s', value: tookMs / 1_000, digits: 1 },
  ]
}

const LOSS_LIMIT_MS = 180_000
const LOST_OBJECTS = 16
/** Smaller files are not object data, or are stored inline. */
const LEAST_BYTES = 65_536

/** The size of a complete data file, otherwise 0. Incomplete files have temporary names. */
const wholeBytes = ({ size }: Stats, name: string): number =>
  size < LEAST_BYTES || name.startsWith('.') || name.endsWith('.new') ? 0 : size
