/**
 * Counts of completed jobs, dead-lettered jobs and failed attempts per queue: the last week by the hour, and the last hour
 * by the minute. Only a space's leader counts, so the sum over all servers is the total. Tracks the 50 busiest queues.
 */
import { strictText, utf8, type GroupId } from '../../../platform/base/index.ts'
import type { JobSeries } from '../../../protocol/wire/index.ts'
import type { JobOutcomes } from '../../../replication/replica/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { openRowsFile, type RowsFile, type OnSaved } from './rows-file.ts'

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
const COUNTS = NAME + NAME_BYTES / CELL_BYTES
/** Maximum untracked queues whose jobs are counted in memory, as candidates to replace a less busy tracked queue. */
const MAX_CANDIDATES = 1_000

/** One queue's job counts on this server. Those from before tracking began are null. */
export type CountedJobs = JobSeries & { readonly space: number; readonly queue: string }

export interface JobCounts {
  /** Counts finished jobs of a space that this server leads. */
  add(space: GroupId, outcomes: readonly JobOutcomes[]): void
  /** Drops the queues of deleted spaces. */
  keepOnly(spaces: ReadonlySet<number>): void
  /** Each tracked queue's hourly job counts for the last week, up to the current hour. */
  hours(): readonly CountedJobs[]
  /** The same for the last hour by the minute. A queue may be tracked at only one of the two resolutions. */
  minutes(): readonly CountedJobs[]
  /** A week of null job counts, reported for a queue that is not tracked. */
  unknown(): JobSeries
  close(done: () => void): void
}

type Kind = Exclude<keyof JobOutcomes, 'queue'>
type Series<K extends Kind> = Pick<CountedJobs, 'space' | 'queue' | 'from'> & Readonly<Record<K, JobSeries['done']>>
type Counts<S> = Pick<JobCounts, 'keepOnly' | 'close'> & {
  add(space: GroupId, outcomes: readonly JobOutcomes[], wallMs: number): void
  series(): readonly S[]
}

type JobsContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  readonly onSaved?: OnSaved
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createJobCounts(context: JobsContext): JobCounts {
  const [hours, minutes] = [openResolution(context, HOURLY), openResolution(context, MINUTELY)]
  const counts = both(hours, minutes)
  return {
    ...counts,
    // The median of the voters' clocks is computed once for all four files.
    add: (space, outcomes) => counts.add(space, outcomes, context.wallMs()),
    hours: () => hours.series(),
    minutes: () => minutes.series(),
    unknown() {
      const { steps, stepMs } = HOURLY
      const nulls = Array.from({ length: steps }, () => null)
      return { from: Math.floor(context.wallMs() / stepMs) - steps + 1, done: nulls, failed: nulls }
    },
  }
}

function both(first: Counts<unknown>, second: Counts<unknown>): Omit<Counts<unknown>, 'series'> {
  return {
    add(space, outcomes, wallMs) {
      first.add(space, outcomes, wallMs)
      second.add(space, outcomes, wallMs)
    },
    keepOnly(spaces) {
      first.keepOnly(spaces)
      second.keepOnly(spaces)
    },
    close: (done) => first.close(() => second.close(done)),
  }
}

/** Failed attempts have a file of their own, so that the other counts survive an upgrade from 0.8.0 and a rollback. */
function openResolution(context: JobsContext, resolution: Resolution): Counts<CountedJobs> {
  const jobs = openCounts(context, resolution, ['done', 'failed'])
  const attempts = openCounts(context, { ...resolution, name: `${resolution.name}-attempts` }, ['failedAttempts'])
  return {
    ...both(jobs, attempts),
    series() {
      const failing = new Map(attempts.series().map((one) => [keyOf(one.space, one.queue), one]))
      return Array.from(jobs.series(), (one) => ({ ...failing.get(keyOf(one.space, one.queue)), ...one }))
    },
  }
}

const keyOf = (space: number, queue: string): string => `${space} ${queue}`

function openCounts<K extends Kind>(
  { world, directory, onSaved, owner, wallMs }: JobsContext,
  { name: fileName, stepMs, steps }: Resolution,
  kinds: readonly K[],
): Counts<Series<K>> {
  const columns = kinds.map((kind, i) => ({ kind, first: COUNTS + i * steps }))
  const rowCells = COUNTS + kinds.length * steps
  const rowOf = new Map<string, number>()
  /** Total jobs of each queue that has no row in the file, since the queue was first seen. */
  const untracked = new Map<string, number>()
  /** The step of the last failed search for a queue to evict, and the smallest job total that it found. */
  let lastSearch = { step: 0, least: 0 }
  let isLoaded = false
  const rowBytes = rowCells * CELL_BYTES
  const file: RowsFile = openRowsFile(
    { world, onSaved, path: `${directory}/past.${fileName}`, rowBytes, rows: ROWS, owner: `${fileName} 1 of ${owner}` },
    () => {
      for (let row = 0; row < ROWS; row++)
        if (cells[row * rowCells + SPACE]) rowOf.set(keyOf(spaceIn(row), nameIn(row)), row)
      isLoaded = true
    },
  )
  const cells = new Uint32Array(file.bytes.buffer)
  const stepNow = (): number => Math.floor(wallMs() / stepMs)
  const spaceIn = (row: number): number => cells[row * rowCells + SPACE] as number
  const nameIn = (row: number): string => {
    const from = row * rowBytes + NAME * CELL_BYTES
    return strictText(file.bytes.subarray(from, from + (cells[row * rowCells + LENGTH] as number))) ?? ''
  }

  /** Advances a queue's ring buffer of job counts to `step`, clearing the oldest steps. */
  const advanceTo = (row: number, step: number): void => {
    const offset = row * rowCells
    const newest = cells[offset + NEWEST] as number
    for (let next = Math.max(newest, step - steps) + 1; next <= step; next++)
      for (const { first } of columns) cells[offset + first + (next % steps)] = 0
    cells[offset + NEWEST] = Math.max(newest, step)
  }
  const sumOf = (row: number): number =>
    cells.subarray(row * rowCells + COUNTS, (row + 1) * rowCells).reduce((sum, count) => sum + count, 0)

  /** Returns a free row of the file, evicting a queue with fewer than `count` jobs if necessary. */
  const rowFor = (count: number, step: number): number | undefined => {
    // Skip the search for a queue to evict if it already failed this step: job totals only grow within a step.
    if (lastSearch.step === step && count <= lastSearch.least) return undefined
    const keysByRow = new Map(Array.from(rowOf, ([key, row]) => [row, key]))
    let leastBusy: { readonly row: number; readonly sum: number } | undefined
    for (let row = 0; row < ROWS; row++) {
      if (!keysByRow.has(row)) return row
      advanceTo(row, step)
      const sum = sumOf(row)
      if (leastBusy === undefined || sum < leastBusy.sum) leastBusy = { row, sum }
    }
    if (leastBusy === undefined || leastBusy.sum >= count) {
      lastSearch = { step, least: leastBusy?.sum ?? 0 }
      return undefined
    }
    rowOf.delete(keysByRow.get(leastBusy.row) ?? '')
    return leastBusy.row
  }

  const startTracking = (space: number, queue: string, count: number, step: number): number | undefined => {
    const name = utf8(queue)
    const row = name.length > NAME_BYTES ? undefined : rowFor(count, step)
    if (row === undefined) return undefined
    const offset = row * rowCells
    cells.fill(0, offset, offset + rowCells)
    cells[offset + SPACE] = space
    cells[offset + SINCE] = step
    cells[offset + LENGTH] = name.length
    file.bytes.set(name, (offset + NAME) * CELL_BYTES)
    rowOf.set(keyOf(space, queue), row)
    return row
  }

  return {
    add(space, outcomes, nowMs) {
      if (!isLoaded) return
      const step = Math.floor(nowMs / stepMs)
      for (const outcome of outcomes) {
        const { queue } = outcome
        const key = keyOf(space, queue)
        const count = kinds.reduce((sum, kind) => sum + outcome[kind], untracked.get(key) ?? 0)
        const row = rowOf.get(key) ?? startTracking(space, queue, count, step)
        if (row === undefined) {
          if (untracked.size >= MAX_CANDIDATES) untracked.clear()
          untracked.set(key, count)
          continue
        }
        untracked.delete(key)
        advanceTo(row, step)
        const offset = row * rowCells + (step % steps)
        for (const { kind, first } of columns) cells[offset + first] = (cells[offset + first] as number) + outcome[kind]
        file.markDirty(row)
      }
    },
    keepOnly(spaces) {
      const highest = Math.max(...spaces)
      for (const [key, row] of rowOf) {
        if (spaces.has(spaceIn(row)) || spaceIn(row) > highest) continue
        cells.fill(0, row * rowCells, (row + 1) * rowCells)
        rowOf.delete(key)
        file.markDirty(row)
      }
    },
    series() {
      const step = stepNow()
      return Array.from(rowOf.values(), (row) => {
        advanceTo(row, step)
        const offset = row * rowCells
        const column = (first: number): readonly (number | null)[] =>
          Array.from({ length: steps }, (_, i) => {
            const pastStep = step - steps + 1 + i
            return pastStep < (cells[offset + SINCE] as number)
              ? null
              : (cells[offset + first + (pastStep % steps)] as number)
          })
        const counts = Object.fromEntries(columns.map(({ kind, first }) => [kind, column(first)]))
        return { space: spaceIn(row), queue: nameIn(row), from: step - steps + 1, ...counts } as Series<K>
      })
    },
    close: file.close,
  }
}
