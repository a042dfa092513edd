/** The soak's small objects, which are written through `client.bucket` and live long enough to be packed. */
import { readdirSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Client } from '../../../src/client/index.ts'
import { createBucketClientCheck } from '../../../src/lab/scenarios/s3-bucket-client.ts'
import { BUCKET } from '../../../src/lab/scenarios/s3-retries.ts'
import { OBJECT_QUOTA_BYTES } from './cluster.ts'
import { recordCase } from './coverage.ts'
import { dump } from './strong-workloads.ts'
import type { SoakWorkload } from './windows.ts'

const PACK_BYTES = OBJECT_QUOTA_BYTES / 32
const OBJECT_BYTES = 60_000
/** Enough to start the packing as soon as the upgrade is finished. */
export const SMALL_STOCK: readonly string[] = Array.from({ length: 150 }, (_, i) => `small/stock/${i}`)

export const smallContentOf = (key: string): string => `${key} `.repeat(OBJECT_BYTES).slice(0, OBJECT_BYTES)

/** Returns the objects that are not as they were written. */
export async function wrongSmallObjects(client: Client, keys: Iterable<string>): Promise<readonly string[]> {
  const wrong: string[] = []
  for (const key of keys)
    if ((await (await client.bucket(BUCKET).get(key))?.text()) !== smallContentOf(key)) wrong.push(key)
  return wrong
}

/** Starts again if a server deletes a directory meanwhile. */
function listFiles(directory: string): readonly string[] {
  try {
    return readdirSync(directory, { recursive: true, encoding: 'utf8' })
  } catch (error) {
    const { code, path } = error as NodeJS.ErrnoException
    if (code !== 'ENOENT' || path === directory) throw error
    return listFiles(directory)
  }
}

/** The full packs that any server under `directory` stores. No other blob of the soak has their size. */
export const packsIn = (directory: string): ReadonlySet<string> => blobsIn(directory, PACK_BYTES)

/** The names of the blobs under `directory` that have about this size. */
export function blobsIn(directory: string, aboutBytes: number): ReadonlySet<string> {
  const paths = listFiles(directory).filter((path) => {
    if (!/\/[0-9a-f]{32}-0$/.test(path)) return false
    const sizeBytes = statSync(join(directory, path), { throwIfNoEntry: false })?.size ?? 0
    return Math.abs(sizeBytes - aboutBytes) <= OBJECT_BYTES
  })
  return new Set(paths.map((path) => basename(path)))
}

let lastPacks: ReadonlySet<string> = new Set()

function recordPacks(directory: string): void {
  const packs = packsIn(directory)
  // The first packs are those of the stock.
  if (lastPacks.size > 0) for (const id of packs) if (!lastPacks.has(id)) recordCase(directory, 'packs written')
  for (const id of lastPacks) if (!packs.has(id)) recordCase(directory, 'packs reclaimed')
  lastPacks = packs
}

/** The acknowledged objects of the last window, which the next one reads again before it deletes them. */
let earlier: readonly string[] = []

export const BUCKET_CLIENT: SoakWorkload = {
  name: 'bucket-client',
  clients: 1,
  pauseMs: 1_500,
  open({ soak, client, scope }) {
    const overwritten = createBucketClientCheck()
    const written: string[] = []
    const deleteUnder = async (prefix: string, isKept: (key: string) => boolean): Promise<void> => {
      const bucket = client.bucket(BUCKET)
      for await (const { key } of bucket.list({ prefix })) if (!isKept(key)) await bucket.delete(key)
    }
    return {
      async act(turn) {
        if (turn.fraction(0) < 0.4) return overwritten.access({ ...turn, id: scope + turn.id })
        const key = `small/windows/${scope}${turn.id}`
        await turn.client.bucket(BUCKET).put(key, smallContentOf(key))
        return void written.push(key)
      },
      async check() {
        const wrong = await wrongSmallObjects(client, [...earlier, ...written])
        earlier = written
        recordCase(soak.cluster.directory, 'verified downloads', overwritten.verified())
        recordPacks(soak.cluster.directory)
        return [...overwritten.problems, ...wrong.map((key) => `packed-content: ${key} is not as it was written`)]
      },
      history: () => dump(written),
      async clear() {
        await deleteUnder('library/', () => false)
        await deleteUnder('small/windows/', (key) => key.includes(scope))
      },
    }
  },
}
