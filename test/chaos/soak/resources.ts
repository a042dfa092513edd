/** Samples what each server uses, and checks that none of it grows after the warm-up. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { serverName } from '../../../src/lab/real/command-lines.ts'

const MIB = 2 ** 20
/** Longer than it takes to compact the history, to reclaim deleted objects, and to clean up after a shard split. */
export const WARM_UP_MS: number = 30 * 60_000
/** Each third of it spans the five minutes between two compactions. */
const MIN_OBSERVED_MS = 15 * 60_000
const TOLERANCE = 1.1
/** Never killed, because a restart hides a leak of memory or descriptors. */
export const SPARED_SERVER = 0

/**
 * `slack` covers the steps in which a resource is allocated. The WAL is freed in whole segments of 64 MiB. Blobs are
 * reclaimed after 10 to 15 minutes, depending on restarts, and the load deletes 6 MiB in the difference. Growth counts
 * from `floor`: the WAL cleaner starts at four segments of garbage, which this load writes only after the warm-up.
 */
export const RESOURCES = {
  memory: { title: 'Memory (anonymous, resident)', unit: 'MiB', slack: 8 },
  heap: { title: 'Live heap and buffers', unit: 'MiB', slack: 1 },
  descriptors: { title: 'File descriptors', unit: 'descriptors', slack: 5 },
  database: { title: 'Disk: database', unit: 'MiB', slack: 1 },
  blobs: { title: 'Disk: large objects', unit: 'MiB', slack: 6 },
  wal: { title: 'Disk: write-ahead log', unit: 'MiB', slack: 64, floor: 256 },
} as const
export type Resource = keyof typeof RESOURCES

export type Sample = { readonly atMs: number; readonly server: number } & Readonly<Record<Resource, number>>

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
    return { atMs, server, memory, heap, descriptors: readdirSync(`/proc/${pid}/fd`).length, ...disk }
  } catch (error) {
    if (!['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    return undefined
  }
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

/**
 * Compares the first and the last third of the time after the warm-up. Most resources rise and fall, so one has grown if
 * its later median exceeds its earlier 90th percentile, or if its 10th percentile has risen. Returns undefined if the
 * run is too short to tell.
 */
export function checkGrowth(samples: readonly Sample[]): readonly string[] | undefined {
  const endMs = samples.at(-1)?.atMs ?? 0
  if (endMs < WARM_UP_MS + MIN_OBSERVED_MS) return undefined
  const thirdMs = (endMs - WARM_UP_MS) / 3
  const problems: string[] = []
  if (!samples.some(({ server, atMs }) => server === SPARED_SERVER && atMs >= endMs - thirdMs))
    problems.push(`growth: ${serverName(SPARED_SERVER)} has no samples at the end, so its memory was not checked`)
  for (const server of new Set(samples.map((one) => one.server)))
    for (const resource of Object.keys(RESOURCES) as Resource[]) {
      // A restarted server's memory shows only how long it has been up.
      if (resource === 'memory' && server !== SPARED_SERVER) continue
      const quantile = (fromMs: number, q: number): number => {
        const values = samples
          .filter((one) => one.server === server && one.atMs >= fromMs && one.atMs <= fromMs + thirdMs)
          .map((one) => one[resource])
        return values.toSorted((a, b) => a - b)[Math.floor(q * values.length)] ?? 0
      }
      const { unit, slack, floor } = { floor: 0, ...RESOURCES[resource] }
      const grown = [
        { before: quantile(WARM_UP_MS, 0.9), after: quantile(endMs - thirdMs, 0.5) },
        { before: quantile(WARM_UP_MS, 0.1), after: quantile(endMs - thirdMs, 0.1) },
      ].find(({ before, after }) => after > Math.max(before, floor) * TOLERANCE + slack)
      if (grown === undefined) continue
      const change = `from ${grown.before.toFixed(1)} to ${grown.after.toFixed(1)} ${unit}`
      problems.push(`growth: ${resource} of ${serverName(server)} went ${change}`)
    }
  return problems
}
