/** S3 puts and gets against Garage and MinIO. */
import { randomFillSync } from 'node:crypto'
import { join } from 'node:path'
import { buildName } from '../cluster.ts'
import { contentOf, MIB } from '../objects/content.ts'
import { startGarage, startMinio } from '../objects/peers.ts'
import { connectS3, type S3 } from '../objects/s3.ts'
import type { ObjectStore } from '../objects/side.ts'
import { startSkeinSide } from '../objects/skein-side.ts'
import type { Effort, Sample, Section } from './section.ts'
import { CHECKPOINT_WAIT_MS, inTurns, RATE_LEGEND, rateCells, ROUNDS, sample, WRITE_ROUND_MS } from './section.ts'

type Size = {
  readonly title: string
  readonly bytes: number
  readonly inFlight: number
  readonly warmUpMs: number
  readonly hasGets: boolean
}

const SIZES: readonly Size[] = [
  { title: '4 KiB', bytes: 4_096, inFlight: 32, warmUpMs: 6_000, hasGets: true },
  { title: '1 MiB', bytes: MIB, inFlight: 8, warmUpMs: 2_000, hasGets: true },
  // Puts of 1 MiB have warmed up the same code.
  { title: '64 MiB', bytes: 64 * MIB, inFlight: 1, warmUpMs: 0, hasGets: false },
]
/** Larger objects bypass Skein's storage engine, so their rounds need not include its checkpoint. */
const MAX_INLINE_BYTES = 65_536
const READ_ROUND_MS = 800
const SHORT_WRITE_ROUND_MS = 1_000
/** The peers are compiled ahead of time, so their warm-up only opens connections and fills caches. */
const PEER_WARM_UP_MS = 500

export const objects: Section = {
  name: 'objects',
  title: 'Object storage',
  async measure(effort) {
    const peers = [await startGarage(), await startMinio()]
    const table = await compare(peers, effort)
    return {
      peers: peers.map(({ name, version }) => `${name} ${version}`),
      about: `Requests in flight: ${SIZES.map(({ inFlight, title }) => `${inFlight} at ${title}`).join(', ')}. Skein and \
Garage have four servers and three replicas, and acknowledge after two fsynced them. Garage is faster with its default, no \
fsync. Skein stores 4 KiB inline with the metadata; Garage does so only up to 3 KiB. MinIO is one process with four drives \
(erasure coding 2+2), so it does not survive the loss of a server.`,
      table,
    }
  },
  async beside(directory, effort) {
    const name = `Skein ${await buildName(directory)}`
    const other = await startSkeinSide(join(directory, 'dist/src/cli/main.js'))
    return {
      peers: [name],
      about: 'Each version has four servers and three replicas. A ratio above 1 favours this one.',
      table: await compare([{ ...other, name }], effort),
    }
  },
}

async function compare(peers: readonly ObjectStore[], effort: Effort): Promise<string[][]> {
  const scale = effort === 'smoke' ? 1 / 10 : 1
  const rounds = ROUNDS[effort]
  const stores = [await startSkeinSide(), ...peers].map((store) => ({ store, s3: connectS3(store) }))
  for (const { s3 } of stores) await s3.makeBucket()
  const table = [[RATE_LEGEND, ...stores.map(({ store }) => store.name), 'ratio']]
  for (const size of SIZES) {
    const loads = stores.map(({ store, s3 }) => loadOf(store, s3, size, scale))
    for (const { puts, gets, warmUpMs } of size.warmUpMs > 0 ? loads : []) {
      await puts(warmUpMs)
      await gets(warmUpMs / 2)
    }
    table.push([`puts, ${size.title}`, ...rateCells(await inTurns(loads, rounds, async ({ puts }) => puts()))])
    if (size.hasGets)
      table.push([`gets, ${size.title}`, ...rateCells(await inTurns(loads, rounds, async ({ gets }) => gets()))])
  }
  return table
}

type Round = (durationMs?: number) => Promise<Sample>

/** Puts create new objects. Gets read random ones of them. */
function loadOf(
  { name, cpuMs }: ObjectStore,
  s3: S3,
  { bytes, inFlight, warmUpMs }: Size,
  scale: number,
): { puts: Round; gets: Round; warmUpMs: number } {
  const bodies = Array.from({ length: inFlight }, () => contentOf(bytes))
  let count = 0
  const round =
    (usualMs: number, waitMs: number, call: (body: Uint8Array) => Promise<void>): Round =>
    async (durationMs = usualMs) =>
      sample(cpuMs, waitMs, async () => {
        const endMs = performance.now() + durationMs * scale
        let calls = 0
        const loop = async (body: Uint8Array): Promise<void> => {
          for (; performance.now() < endMs; calls++) await call(body)
        }
        await Promise.all(bodies.map(loop))
        return calls
      })
  const put = async (body: Uint8Array): Promise<void> => {
    // Garage deduplicates blocks of 1 MiB, so every one must differ.
    for (let at = 0; at < bytes; at += MIB) randomFillSync(body, at, 16)
    await s3.put(`${bytes}/${count++}`, body)
  }
  const isSkein = name.startsWith('Skein')
  const isCheckpointed = isSkein && bytes <= MAX_INLINE_BYTES
  return {
    warmUpMs: isSkein ? warmUpMs : PEER_WARM_UP_MS,
    puts: isCheckpointed ? round(WRITE_ROUND_MS, CHECKPOINT_WAIT_MS, put) : round(SHORT_WRITE_ROUND_MS, 0, put),
    gets: round(READ_ROUND_MS, 0, async () => s3.get(`${bytes}/${Math.floor(Math.random() * count)}`, bytes)),
  }
}
