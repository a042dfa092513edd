/** Samples what each server uses, and checks that none of it grows after the warm-up. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { serverName } from '../../../src/lab/real/command-lines.ts'
import { type Layout, SPARED_SERVER } from './layout.ts'

const MIB = 2 ** 20
/** Longer than it takes to compact the history, to reclaim deleted objects, and to clean up after a shard split. */
export const WARM_UP_MS: number = 30 * 60_000
/** Each third of it spans the five minutes between two compactions. */
const MIN_OBSERVED_MS = 15 * 60_000
const TOLERANCE = 1.1

/**
 * `slack` covers the steps in which a resource is allocated. The WAL is freed in whole segments of 64 MiB. Blobs are
 * reclaimed after 10 to 15 minutes, depending on restarts, and the load deletes 6 MiB in the difference. Growth counts
 * from `floor`: the WAL cleaner starts at four segments of garbage, which this load writes only after the warm-up.
 */
export const RESOURCES = {
  memory: { title: 'Memory (anonymous, resident)', unit: 'MiB', slack: 8 },
  heap: { title: 'Live heap and buffers', unit: 'MiB', slack: 1 },
  descriptors: { title: 'File descriptors', unit: 'descriptors', slack: 5 },
  database: { title: 'Disk: database, in use', unit: 'MiB', slack: 1 },
  blobs: { title: 'Disk: large objects', unit: 'MiB', slack: 6 },
  wal: { title: 'Disk: write-ahead log', unit: 'MiB', slack: 64, floor: 256 },
} as const
export type Resource = keyof typeof RESOURCES

/** The tuning of embedded servers. With the defaults, a light load would not start the WAL cleaner within an hour. */
export const SMALL_WAL = { segmentBytes: 4_194_304, keepEntries: 1_000 } as const
/** A server that restarts may retain twice the entries, which the cleaner doubles again. */
const SMALL_WAL_LIMITS = { floor: 16, slack: 24 } as const

export type Sample = { readonly atMs: number; readonly server: number; readonly walCreatedMs: number } & Readonly<
  Record<Resource, number>
>

/** Returns undefined if the server is down, has not yet probed its heap, or deletes a file meanwhile. */
export function sample(directory: string, server: number, pid: number | undefined, atMs: number): Sample | undefined {
  try {
    const data = join(directory, serverName(server))
    const disk = { database: 0, blobs: 0, wal: 0 }
    for (const name of readdirSync(data)) {
      // The server's log and its metrics history take days to reach their size limits.
      if (name.startsWith('server.log') || name.startsWith('past.')) continue
      disk[name === 'log' ? 'wal' : name === 'files' ? 'blobs' : 'database'] += diskBytes(join(data, name)) / MIB
    }
    const memory = Number(/^RssAnon:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024
    if (Number.isNaN(memory)) return undefined
    const heap = server === SPARED_SERVER ? heapBytes(join(heapDirectoryOf(directory), String(pid))) / MIB : 0
    if (server === SPARED_SERVER && heap === 0) return undefined
    const walCreatedMs = statSync(join(data, 'log')).birthtimeMs
    return { atMs, server, walCreatedMs, memory, heap, descriptors: readdirSync(`/proc/${pid}/fd`).length, ...disk }
  } catch (error) {
    if (!['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    return undefined
  }
}

/** The database file never shrinks, so its size shows the worst moment of the run, and not what is kept. */
export function withoutFreePages(
  found: Sample,
  { dbSize, dbSizeInUse }: { readonly dbSize: number; readonly dbSizeInUse: number },
): Sample {
  return { ...found, database: Math.max(0, found.database - (dbSize - dbSizeInUse) / MIB) }
}

/** Where `heap-probe.ts` writes. */
export const heapDirectoryOf = (directory: string): string => join(directory, 'heap')

const heapBytes = (threads: string): number =>
  readdirSync(threads).reduce((sum, name) => sum + Number(readFileSync(join(threads, name), 'utf8')), 0)

function diskBytes(path: string): number {
  const stats = statSync(path)
  if (!stats.isDirectory()) return stats.blocks * 512
  return readdirSync(path).reduce((sum, name) => sum + diskBytes(join(path, name)), 0)
}

function limitsOf(layout: Layout, server: number, resource: Resource): { floor: number; slack: number } {
  return resource === 'wal' && layout.embedded.includes(server)
    ? SMALL_WAL_LIMITS
    : { floor: 0, ...RESOURCES[resource] }
}

const endOf = (samples: readonly Sample[]): number => samples.at(-1)?.atMs ?? 0
const isTooShort = (samples: readonly Sample[]): boolean => endOf(samples) < WARM_UP_MS + MIN_OBSERVED_MS
const serversIn = (samples: readonly Sample[]): readonly number[] =>
  [...new Set(samples.map(({ server }) => server))].toSorted((a, b) => a - b)
const quantile = (values: readonly number[], q: number): number =>
  values.toSorted((a, b) => a - b)[Math.floor(q * values.length)] ?? 0

/** The readings in the first and the last third of the time after the warm-up. */
function thirdsOf(samples: readonly Sample[], server: number, resource: Resource): { first: number[]; last: number[] } {
  const thirdMs = (endOf(samples) - WARM_UP_MS) / 3
  const from = (fromMs: number): number[] =>
    samples
      .filter((one) => one.server === server && one.atMs >= fromMs && one.atMs <= fromMs + thirdMs)
      .map((one) => one[resource])
  return { first: from(WARM_UP_MS), last: from(endOf(samples) - thirdMs) }
}

/**
 * Most resources rise and fall, so one has grown if its later median exceeds its earlier 90th percentile, or if its 10th
 * percentile has risen. Returns that change.
 */
function growthOf(samples: readonly Sample[], layout: Layout, server: number, resource: Resource): string | undefined {
  const { first, last } = thirdsOf(samples, server, resource)
  const { floor, slack } = limitsOf(layout, server, resource)
  const grown = [
    { before: quantile(first, 0.9), after: quantile(last, 0.5) },
    { before: quantile(first, 0.1), after: quantile(last, 0.1) },
  ].find(({ before, after }) => after > Math.max(before, floor) * TOLERANCE + slack)
  return grown && `from ${grown.before.toFixed(1)} to ${grown.after.toFixed(1)} ${RESOURCES[resource].unit}`
}

/** Returns undefined if the run is too short to tell. */
export function checkGrowth(samples: readonly Sample[], layout: Layout): readonly string[] | undefined {
  if (isTooShort(samples)) return undefined
  const problems: string[] = []
  for (let server = 0; server < layout.servers; server++)
    if (thirdsOf(samples, server, 'database').last.length === 0)
      problems.push(`growth: ${serverName(server)} has no samples at the end, so it was not checked`)
  for (const server of serversIn(samples))
    for (const resource of Object.keys(RESOURCES) as Resource[]) {
      // A restarted server's memory shows only how long it has been up.
      if (resource === 'memory' && server !== SPARED_SERVER) continue
      const change = growthOf(samples, layout, server, resource)
      if (change !== undefined) problems.push(`growth: ${resource} of ${serverName(server)} went ${change}`)
    }
  return problems
}

/** Says for each server whether its WAL still grows. One that is within its limits but never shrank proves nothing. */
export function describeWal(samples: readonly Sample[], layout: Layout): readonly string[] {
  return serversIn(samples).map((server) => {
    const own = samples.filter((one) => one.server === server)
    const peak = own.reduce((most, { wal }) => Math.max(most, wal), 0)
    const title = `WAL of ${serverName(server)}, at most ${peak.toFixed(0)} MiB`
    if (isTooShort(samples)) return `${title}: the run is too short for a verdict.`
    const { first, last } = thirdsOf(samples, server, 'wal')
    const medians = `its median went from ${quantile(first, 0.5).toFixed(0)} to ${quantile(last, 0.5).toFixed(0)} MiB after the warm-up`
    if (growthOf(samples, layout, server, 'wal') !== undefined) return `${title}: still grows; ${medians}.`
    const later = own.filter(({ atMs }) => atMs >= WARM_UP_MS)
    if (new Set(later.map(({ walCreatedMs }) => walCreatedMs)).size > 1)
      return `${title}: no verdict, because its disk was replaced.`
    const hasShrunk = later.some(({ wal }, i) => wal < (later[i - 1]?.wal ?? 0) - 1)
    return `${title}: ${hasShrunk ? 'bounded' : 'no verdict, because it was not cleaned yet'}; ${medians}.`
  })
}
