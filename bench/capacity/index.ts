/**
 * `npm run bench -- capacity [LOAD...] [--fraction=F[,F...]] [--scale-quotas]`: fills three real servers that have default
 * settings, takes them through every maintenance step under a steady probe, and exits with 1 if an aim is missed.
 *
 * - LOAD is `objects` (or `objects-4k`, `objects-64k`), `sharded`, `queue` or `clients`. Default: all of these.
 * - `packs` (or `packs-4k`, `packs-64k`, `packs-millions`) has its own steps and aims. `--older=DIRECTORY` compares it with
 *   the version that is built there.
 * - `--fraction` is the share of each load's whole size. Default: 0.01. With several, such as `0.01,0.1`, the duration
 *   of maintenance is compared between them.
 * - `--scale-quotas` shrinks the quotas by the fraction, so that objects are packed and shards split in a small run too.
 */
import { tmpdir } from 'node:os'
import { DEFAULT_QUOTA_BYTES } from '../../src/cluster/member/index.ts'
import { formatSize } from '../../src/ops/health/index.ts'
import { diskSpaceOf } from '../../src/platform/world/node/index.ts'
import { checkAims, type LoadRun } from './aims.ts'
import { LOADS, type Load } from './loads.ts'
import { printHeading, printStep, printVerdicts } from './measure.ts'
import { PACK_LOADS, type PackLoad } from './pack-loads.ts'
import { runLoad } from './steps.ts'

/** Three replicas, a backup, and three restored replicas. */
const COPIES_ON_DISK = 7
/** The WALs, and the reserve that blobs leave free. */
const SPARE_BYTES = 4 * 2 ** 30
const SPARE_INODES = 100_000
/** Each tenth needs an item. */
const MIN_COUNT = 10

type AnyLoad = Load | PackLoad

function chooseLoads(words: readonly string[]): readonly AnyLoad[] {
  const all = [...LOADS, ...PACK_LOADS]
  const matches = ({ name }: AnyLoad, word: string): boolean => name === word || name.startsWith(`${word}-`)
  const unknown = words.find((word) => !all.some((load) => matches(load, word)))
  if (unknown !== undefined)
    throw new Error(`unknown load ${unknown}: choose from ${all.map(({ name }) => name).join(', ')}`)
  return words.length === 0 ? LOADS : all.filter((load) => words.some((word) => matches(load, word)))
}

function parseOptions(options: readonly string[]): {
  readonly fractions: readonly number[]
  readonly scalesQuotas: boolean
  readonly older: string | undefined
} {
  let older: string | undefined
  let [list, scalesQuotas] = ['0.01', false]
  for (const option of options)
    if (option === '--scale-quotas') scalesQuotas = true
    else if (option === '--smoke') list = '0.0001'
    else if (option.startsWith('--fraction=')) list = option.slice('--fraction='.length)
    else if (option.startsWith('--older=')) older = option.slice('--older='.length)
    else throw new Error(`unknown option ${option}: capacity takes --fraction, --scale-quotas and --older`)
  const fractions = list.split(',').map(Number)
  if (!fractions.every((fraction) => fraction > 0 && Number.isFinite(fraction)))
    throw new Error(`--fraction must be positive numbers, such as 0.01,0.1, not ${JSON.stringify(list)}`)
  return { fractions: fractions.toSorted((a, b) => a - b), scalesQuotas, older }
}

async function requireDisk({ name, diskBytes, inodes }: AnyLoad, fraction: number): Promise<void> {
  const neededBytes = diskBytes * fraction * COPIES_ON_DISK + SPARE_BYTES
  const neededInodes = Math.ceil(inodes * fraction * COPIES_ON_DISK) + SPARE_INODES
  const space = await diskSpaceOf(tmpdir())
  const [freeBytes, freeInodes] = [space?.freeBytes ?? 0, space?.inodes?.free ?? Infinity]
  if (freeBytes >= neededBytes && freeInodes >= neededInodes) return
  const needed = `${name} at ${fraction} needs about ${formatSize(neededBytes)} and ${neededInodes} inodes`
  throw new Error(`${needed}, but ${tmpdir()} has ${formatSize(freeBytes)} and ${freeInodes}: set TMPDIR`)
}

export async function benchCapacity(words: readonly string[], options: readonly string[]): Promise<void> {
  const { fractions, scalesQuotas, older } = parseOptions(options)
  const loads = chooseLoads(words)
  for (const load of loads) await requireDisk(load, Math.max(...fractions))
  for (const load of loads) {
    let smaller: LoadRun | undefined
    for (const fraction of fractions) {
      const count = Math.max(MIN_COUNT, Math.round(load.count * fraction))
      if ('run' in load) {
        console.log(`\n${load.name}: ${count.toLocaleString('en')}`)
        printVerdicts(await load.run({ count, fraction, older }))
        continue
      }
      const { quotaFlag } = load
      const flags =
        scalesQuotas && quotaFlag !== undefined ? [quotaFlag, `${Math.ceil(DEFAULT_QUOTA_BYTES * fraction)}`] : []
      console.log(`\n${load.name}: ${count.toLocaleString('en')}, with ${flags.join(' ') || 'default settings'}`)
      printHeading()
      const run = await runLoad(load, { count, flags }, printStep)
      printVerdicts(checkAims(run, smaller))
      smaller = run
    }
  }
}
