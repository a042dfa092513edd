/**
 * Counts of completed and dead-lettered jobs per queue: the last week by the hour, and the last hour by the minute. Only
 * a space's leader counts, so the sum over all servers is the total. Tracks the 50 busiest queues.
 */
import { strictText, utf8, type GroupId } from '../../../platform/base/index.ts'
import type { JobSeries } from '../../../protocol/wire/index.ts'
import type { JobOutcomes } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { openRowsFile, type RowsFile } from './rows-file.ts'

/** The ring buffers of one file, `past.NAME`: `steps` intervals of `stepMs`. */
type Resolution = { readonly name: string; readonly stepMs: number; readonly steps: number }

const HOURLY: Resolution = { name: 'jobs', stepMs: 3_600_000, steps: 168 }
/** A file of its own, so that the hourly counts of 0.4.0 survive an upgrade and a rollback. */
const MINUTELY: Resolution = { name: 'job-minutes', stepMs: 60_000, steps: 60 }
const ROWS = 50
/** Job counts are not tracked for queues whose names exceed this length. */
const NAME_BYTES = 256
/**
 * Layout of one queue's row in the file: checksum, space number, first step, newest step, name length, name, then the
 * job counts.
 */
const [SPACE, SINCE, NEWEST, LENGTH, NAME] = [1, 2, 3, 4, 5] as const
const CELL_BYTES = 4
const DONE = NAME + NAME_BYTES / CELL_BYTES
/** Maximum untracked queues whose jobs are counted in memory, as candidates to replace a less busy tracked queue. */
const MAX_CANDIDATES = 1_000

/** One queue's job counts on this server. Those from before tracking began are null. */
export type CountedJobs = JobSeries & { readonly space: number; readonly queue: string }

export interface JobCounts {
  /** Counts finished jobs of a space that this server leads. */
  ended(space: GroupId, ends: readonly JobOutcomes[]): void
  /** Drops the queues of deleted spaces. */
  keepOnly(spaces: ReadonlySet<number>): void
  /** Each tracked queue's hourly job counts for the last week, up to the current hour. */
  told(): readonly CountedJobs[]
  /** The same for the last hour by the minute. A queue may be tracked at only one of the two resolutions. */
  minutes(): readonly CountedJobs[]
  /** A week of null job counts, reported for a queue that is not tracked. */
  unknown(): JobSeries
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

export function createJobCounts(context: JobsContext): JobCounts {
  const [hours, minutes] = [openCounts(context, HOURLY), openCounts(context, MINUTELY)]
  return {
    ...hours,
    ended(space, ends) {
      hours.ended(space, ends)
      minutes.ended(space, ends)
    },
    keepOnly(spaces) {
      hours.keepOnly(spaces)
      minutes.keepOnly(spaces)
    },
    minutes: () => minutes.told(),
    close: (done) => hours.close(() => minutes.close(done)),
  }
}

function openCounts(
  { world, directory, owner, wallMs }: JobsContext,
  { name: fileName, stepMs, steps }: Resolution,
): Omit<JobCounts, 'minutes'> {
  const failedAt = DONE + steps
  const rowCells = failedAt + steps
  const rowOf = new Map<string, number>()
  /** Total jobs of each queue that has no row in the file, since the queue was first seen. */
  const others = new Map<string, number>()
  /** The step of the last failed search for a queue to evict, and the smallest job total that it found. */
  let searched = { step: 0, least: 0 }
  let isLoaded = false
  const rowBytes = rowCells * CELL_BYTES
  const file: RowsFile = openRowsFile(
    { world, path: `${directory}/past.${fileName}`, rowBytes, rows: ROWS, owner: `${fileName} 1 of ${owner}` },
    () => {
      for (let row = 0; row < ROWS; row++)
        if (cells[row * rowCells + SPACE]) rowOf.set(keyOf(spaceIn(row), nameIn(row)), row)
      isLoaded = true
    },
  )
  const cells = new Uint32Array(file.bytes.buffer)
  const stepNow = (): number => Math.floor(wallMs() / stepMs)
  const keyOf = (space: number, queue: string): string => `${space} ${queue}`
  const spaceIn = (row: number): number => cells[row * rowCells + SPACE] as number
  const nameIn = (row: number): string => {
    const from = row * rowBytes + NAME * CELL_BYTES
    return strictText(file.bytes.subarray(from, from + (cells[row * rowCells + LENGTH] as number))) ?? ''
  }

  /** Advances a queue's ring buffer of job counts to `step`, clearing the oldest steps. */
  const reach = (row: number, step: number): void => {
    const at = row * rowCells
    const newest = cells[at + NEWEST] as number
    for (let next = Math.max(newest, step - steps) + 1; next <= step; next++)
      for (const first of [DONE, failedAt]) cells[at + first + (next % steps)] = 0
    cells[at + NEWEST] = Math.max(newest, step)
  }
  const sumOf = (row: number): number =>
    cells.subarray(row * rowCells + DONE, (row + 1) * rowCells).reduce((sum, count) => sum + count, 0)

  /** Returns a free row of the file, evicting a queue with fewer than `count` jobs if necessary. */
  const rowFor = (count: number): number | undefined => {
    const step = stepNow()
    // Skip the search for a queue to evict if it already failed this step: job totals only grow within a step.
    if (searched.step === step && count <= searched.least) return undefined
    const taken = new Map(Array.from(rowOf, ([key, row]) => [row, key]))
    let least: { readonly row: number; readonly sum: number } | undefined
    for (let row = 0; row < ROWS; row++) {
      if (!taken.has(row)) return row
      reach(row, step)
      const sum = sumOf(row)
      if (least === undefined || sum < least.sum) least = { row, sum }
    }
    if (least === undefined || least.sum >= count) {
      searched = { step, least: least?.sum ?? 0 }
      return undefined
    }
    rowOf.delete(taken.get(least.row) ?? '')
    return least.row
  }

  const begin = (space: number, queue: string, count: number): number | undefined => {
    const name = utf8(queue)
    const row = name.length > NAME_BYTES ? undefined : rowFor(count)
    if (row === undefined) return undefined
    const at = row * rowCells
    cells.fill(0, at, at + rowCells)
    cells[at + SPACE] = space
    cells[at + SINCE] = stepNow()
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
        const step = stepNow()
        reach(row, step)
        const at = row * rowCells + (step % steps)
        cells[at + DONE] = (cells[at + DONE] as number) + done
        cells[at + failedAt] = (cells[at + failedAt] as number) + failed
        file.changed(row)
      }
    },
    keepOnly(spaces) {
      const highest = Math.max(...spaces)
      for (const [key, row] of rowOf) {
        if (spaces.has(spaceIn(row)) || spaceIn(row) > highest) continue
        cells.fill(0, row * rowCells, (row + 1) * rowCells)
        rowOf.delete(key)
        file.changed(row)
      }
    },
    told() {
      const step = stepNow()
      return [...rowOf.values()].map((row) => {
        reach(row, step)
        const at = row * rowCells
        const column = (first: number): readonly (number | null)[] =>
          Array.from({ length: steps }, (_, i) => {
            const then = step - steps + 1 + i
            return then < (cells[at + SINCE] as number) ? null : (cells[at + first + (then % steps)] as number)
          })
        return {
          space: spaceIn(row),
          queue: nameIn(row),
          from: step - steps + 1,
          done: column(DONE),
          failed: column(failedAt),
        }
      })
    },
    unknown() {
      const nothing = Array.from({ length: steps }, () => null)
      return { from: stepNow() - steps + 1, done: nothing, failed: nothing }
    },
    close: file.close,
  }
}
