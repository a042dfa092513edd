/** The loads that test packs. Each has its own steps and aims. */
import type { Verdict } from './aims.ts'
import type { Load } from './loads.ts'
import { runMillions } from './pack-millions.ts'
import { runPuts, type PutRun } from './pack-puts.ts'

const [KIB, GIB] = [2 ** 10, 2 ** 30]

export type PackLoad = Pick<Load, 'name' | 'count' | 'diskBytes' | 'inodes'> & {
  run(size: Pick<PutRun, 'count' | 'fraction' | 'older'>): Promise<readonly Verdict[]>
}

const puts = (count: number, kib: number): PackLoad => ({
  name: `packs-${kib}k`,
  count,
  diskBytes: count * kib * KIB + 2 * GIB,
  inodes: 0,
  run: async (size) => runPuts({ ...size, sizeBytes: kib * KIB }),
})

export const PACK_LOADS: readonly PackLoad[] = [
  puts(500_000, 4),
  puts(100_000, 64),
  { name: 'packs-millions', count: 5_000_000, diskBytes: 4 * GIB, inodes: 0, run: runMillions },
]
