/**
 * Hourly counts of completed and permanently failed jobs per queue, for the last week. Only a space's leader counts, so
 * the sum over all servers is the total. Tracks the 50 busiest queues.
 */
import type { GroupId } from '../../../platform/base/index.ts'
import { strictText, utf8 } from '../../../platform/base/index.ts'
import type { JobOutcomes } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { RowsFile } from './rows-file.ts'
import { openRowsFile } from './rows-file.ts'

const FILE = 'past.jobs'
const HOUR_MS = 3_600_000
const HOURS = 168
const ROWS = 50
/** Job counts are not tracked for queues whose names exceed this length. */
const NAME_BYTES = 256
/**
 * Layout of one queue's row in the file: checksum, space number, first hour, newest hour, name length, name, then the
 * hourly job counts.
 */
const [SPACE, SINCE, NEWEST, LENGTH, NAME] = [1, 2, 3, 4, 5] as const
const CELL_BYTES = 4
const DONE = NAME + NAME_BYTES / CELL_BYTES
const FAILED = DONE + HOURS
const CELLS = FAILED + HOURS
/** Maximum untracked queues whose jobs are counted in memory, as candidates to replace a less busy tracked queue. */
const MAX_CANDIDATES = 1_000

/** One queue's hourly job counts on this server. Hours before tracking began are null. */
export type CountedJobs = {
  readonly space: number
  readonly queue: string
  /** The hour of the first count, in hours since the Unix epoch. */
  readonly from: number
  readonly done: readonly (number | null)[]
  readonly failed: readonly (number | null)[]
}

export interface JobCounts {
  /** Counts finished jobs of a space that this server leads. */
  ended(space: GroupId, ends: readonly JobOutcomes[]): void
  /** Drops the queues of deleted spaces. */
  keepOnly(spaces: ReadonlySet<number>): void
  /** Each tracked queue's hourly job counts for the last week, up to the current hour. */
  told(): readonly CountedJobs[]
  /** A week of null job counts, reported for a queue that is not tracked. */
  unknown(): Pick<CountedJobs, 'from' | 'done' | 'failed'>
  close(done: () => void): void
}

type JobsContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createJobCounts({ world, directory, owner, wallMs }: JobsContext): JobCounts {
  const rowOf = new Map<string, number>()
  /** Total jobs of each queue that has no row in the file, since the queue was first seen. */
  const others = new Map<string, number>()
  /** The hour of the last failed search for a queue to evict, and the smallest job total that it found. */
  let searched = { hour: 0, least: 0 }
  let isLoaded = false
  const rowBytes = CELLS * CELL_BYTES
  const file: RowsFile = openRowsFile(
    { world, path: `${directory}/${FILE}`, rowBytes, rows: ROWS, owner: `jobs 1 of ${owner}` },
    () => {
      for (let row = 0; row < ROWS; row++)
        if (cells[row * CELLS + SPACE]) rowOf.set(keyOf(spaceIn(row), nameIn(row)), row)
      isLoaded = true
    },
  )
  const cells = new Uint32Array(file.bytes.buffer)
  const hourNow = (): number => Math.floor(wallMs() / HOUR_MS)
  const keyOf = (space: number, queue: string): string => `${space} ${queue}`
  const spaceIn = (row: number): number => cells[row * CELLS + SPACE] as number
  const nameIn = (row: number): string => {
    const from = row * rowBytes + NAME * CELL_BYTES
    return strictText(file.bytes.subarray(from, from + (cells[row * CELLS + LENGTH] as number))) ?? ''
  }

  /** Advances a queue's ring buffer of job counts to `hour`, clearing the oldest hours. */
  const reach = (row: number, hour: number): void => {
    const at = row * CELLS
    const newest = cells[at + NEWEST] as number
    for (let next = Math.max(newest, hour - HOURS) + 1; next <= hour; next++)
      for (const first of [DONE, FAILED]) cells[at + first + (next % HOURS)] = 0
    cells[at + NEWEST] = Math.max(newest, hour)
  }
  const sumOf = (row: number): number =>
    cells.subarray(row * CELLS + DONE, (row + 1) * CELLS).reduce((sum, count) => sum + count, 0)

  /** Returns a free row of the file, evicting a queue with fewer than `count` jobs if necessary. */
  const rowFor = (count: number): number | undefined => {
    const hour = hourNow()
    // Skip the search for a queue to evict if it already failed this hour: job totals only grow within an hour.
    if (searched.hour === hour && count <= searched.least) return undefined
    const taken = new Map(Array.from(rowOf, ([key, row]) => [row, key]))
    let least: { readonly row: number; readonly sum: number } | undefined
    for (let row = 0; row < ROWS; row++) {
      if (!taken.has(row)) return row
      reach(row, hour)
      const sum = sumOf(row)
      if (least === undefined || sum < least.sum) least = { row, sum }
    }
    if (least === undefined || least.sum >= count) {
      searched = { hour, least: least?.sum ?? 0 }
      return undefined
    }
    rowOf.delete(taken.get(least.row) ?? '')
    return least.row
  }

  const begin = (space: number, queue: string, count: number): number | undefined => {
    const name = utf8(queue)
    const row = name.length > NAME_BYTES ? undefined : rowFor(count)
    if (row === undefined) return undefined
    const at = row * CELLS
    cells.fill(0, at, at + CELLS)
    cells[at + SPACE] = space
    cells[at + SINCE] = hourNow()
    cells[at + LENGTH] = name.length
    file.bytes.set(name, (at + NAME) * CELL_BYTES)
    rowOf.set(keyOf(space, queue), row)
    return row
  }

  return {
    ended(space, ends) {
      if (!isLoaded) return
      for (const { queue, done, failed } of ends) {
        const key = keyOf(space, queue)
        const count = (others.get(key) ?? 0) + done + failed
        const row = rowOf.get(key) ?? begin(space, queue, count)
        if (row === undefined) {
          if (others.size >= MAX_CANDIDATES) others.clear()
          others.set(key, count)
          continue
        }
        others.delete(key)
        const hour = hourNow()
        reach(row, hour)
        const at = row * CELLS + (hour % HOURS)
        cells[at + DONE] = (cells[at + DONE] as number) + done
        cells[at + FAILED] = (cells[at + FAILED] as number) + failed
        file.changed(row)
      }
    },
    keepOnly(spaces) {
      const highest = Math.max(...spaces)
      for (const [key, row] of rowOf) {
        if (spaces.has(spaceIn(row)) || spaceIn(row) > highest) continue
        cells.fill(0, row * CELLS, (row + 1) * CELLS)
        rowOf.delete(key)
        file.changed(row)
      }
    },
    told() {
      const hour = hourNow()
      return [...rowOf.values()].map((row) => {
        reach(row, hour)
        const at = row * CELLS
        const column = (first: number): readonly (number | null)[] =>
          Array.from({ length: HOURS }, (_, i) => {
            const then = hour - HOURS + 1 + i
            return then < (cells[at + SINCE] as number) ? null : (cells[at + first + (then % HOURS)] as number)
          })
        return {
          space: spaceIn(row),
          queue: nameIn(row),
          from: hour - HOURS + 1,
          done: column(DONE),
          failed: column(FAILED),
        }
      })
    },
    unknown() {
      const nothing = Array.from({ length: HOURS }, () => null)
      return { from: hourNow() - HOURS + 1, done: nothing, failed: nothing }
    },
    close: file.close,
  }
}
