/**
 * `npm run bench -- sharding` measures how one sharded space scales, and compares it on six servers with a Redis Cluster.
 * Redis should be faster: it replicates asynchronously, and can lose acknowledged writes.
 */
import { WIDE } from '../layouts.ts'
import { benchScaling, SIZES } from '../scaling.ts'
import { compare } from './compare.ts'
import { benchLargeSplit } from './large-split.ts'
import { startTheirs } from './redis-side.ts'
import { benchScans } from './scans.ts'
import { startOurs } from './skein-side.ts'

const SCALING_WRITES = 4_800
const SCANNED = 100_000
const LARGE_MIB = 100

/** `only` selects one benchmark. `amounts` are server counts for `servers`, or the size in MiB for `large`. */
export async function benchSharding(isSmoke: boolean, only?: string, amounts: readonly number[] = []): Promise<void> {
  const all: Readonly<Record<string, () => Promise<void>>> = {
    servers: async () =>
      benchScaling(
        WIDE,
        isSmoke ? 1_200 : SCALING_WRITES,
        amounts.length > 0 ? amounts : SIZES.slice(0, isSmoke ? 2 : 4),
      ),
    skein: async () => compare(await startOurs(), isSmoke),
    redis: async () => compare(await startTheirs(), isSmoke),
    large: async () => benchLargeSplit(amounts[0] ?? (isSmoke ? 5 : LARGE_MIB)),
    scans: async () => benchScans(isSmoke ? SCANNED / 100 : SCANNED),
  }
  if (only !== undefined && !(only in all))
    throw new Error(`there is no ${only} to measure: ${Object.keys(all).join(', ')}`)
  for (const [name, measure] of Object.entries(all)) if (only === undefined || only === name) await measure()
}
