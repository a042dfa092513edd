/**
 * Write downtime per space for each of the last 90 days (UTC days since 1970). The totals outlive the events they were
 * computed from.
 */
import type { World } from '../../../platform/world/index.ts'
import { openRowsFile, type RowsFile } from './rows-file.ts'

const FILE = 'past.days'
const DAY_MS = 86_400_000
const DAYS = 90
/** A cluster has at most 500 spaces, 500 shards, and `default`. */
const ROWS = 1_024
/**
 * Layout of one space's row in the file: checksum, space number, first day, newest day, end of the last counted outage,
 * then the daily downtime totals.
 */
const [SPACE, SINCE, NEWEST, COUNTED, FIRST] = [1, 2, 3, 4, 6] as const
const CELLS = FIRST + DAYS
const CELL_BYTES = 4
const PIECE = 50

export interface DailyDowntime {
  /** Whether the downtime file has been loaded. No outage may be added before that. */
  isReady(): boolean
  has(space: number): boolean
  /** Starts tracking a space's downtime from the given time. */
  begin(space: number, sinceMs: number): void
  /** Adds a finished outage. Overlap with earlier ones is skipped, so outages must be added in order of end time. */
  add(space: number, fromMs: number, toMs: number): void
  /** Drops the downtime totals of deleted spaces. */
  keepOnly(spaces: ReadonlySet<number>): void
  /** Yields each space's daily downtime as JSON chunks, keyed by space number. */
  tell(): Generator<string, void, void>
  close(done: () => void): void
}

type DaysContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createDailyDowntime({ world, directory, owner, wallMs }: DaysContext): DailyDowntime {
  const rowOf = new Map<number, number>()
  let isLoaded = false
  const rowBytes = CELLS * CELL_BYTES
  const file: RowsFile = openRowsFile(
    { world, path: `${directory}/${FILE}`, rowBytes, rows: ROWS, owner: `days 1 of ${owner}` },
    () => {
      for (let row = 0; row < ROWS; row++) {
        const space = cells[row * CELLS + SPACE]
        if (space) rowOf.set(space, row)
      }
      isLoaded = true
    },
  )
  const cells = new Uint32Array(file.bytes.buffer)
  const times = new Float64Array(file.bytes.buffer)
  const countedAt = (at: number): number => (at + COUNTED) / 2

  const dayAt = (at: number, day: number): number => at + FIRST + (day % DAYS)
  /** Advances a space's ring buffer of daily totals to `day`, clearing the oldest days. */
  const reach = (at: number, day: number): void => {
    const newest = cells[at + NEWEST] as number
    for (let next = Math.max(newest, day - DAYS) + 1; next <= day; next++) cells[dayAt(at, next)] = 0
    cells[at + NEWEST] = Math.max(newest, day)
  }
  const daysOf = (at: number): Record<string, number> => {
    const today = Math.floor(wallMs() / DAY_MS)
    const newest = cells[at + NEWEST] as number
    const known = Array.from({ length: DAYS }, (_, i) => newest - i).filter((day) => day > today - DAYS)
    return Object.fromEntries(
      known.flatMap((day) => {
        const downMs = cells[dayAt(at, day)] as number
        return downMs === 0 ? [] : [[day, downMs]]
      }),
    )
  }

  return {
    isReady: () => isLoaded,
    has: (space) => rowOf.has(space),
    begin(space, sinceMs) {
      const taken = new Set(rowOf.values())
      const row = Array.from({ length: ROWS }, (_, i) => i).find((one) => !taken.has(one))
      if (row === undefined || rowOf.has(space)) return
      const at = row * CELLS
      cells.fill(0, at, at + CELLS)
      cells[at + SPACE] = space
      cells[at + SINCE] = Math.floor(sinceMs / DAY_MS)
      cells[at + NEWEST] = Math.floor(sinceMs / DAY_MS)
      rowOf.set(space, row)
      file.changed(row)
    },
    add(space, fromMs, toMs) {
      const row = rowOf.get(space)
      if (row === undefined) return
      const at = row * CELLS
      const countedMs = times[countedAt(at)] as number
      if (toMs <= countedMs) return
      for (let ms = Math.max(fromMs, countedMs, toMs - DAYS * DAY_MS); ms < toMs;) {
        const day = Math.floor(ms / DAY_MS)
        const endMs = Math.min(toMs, (day + 1) * DAY_MS)
        reach(at, day)
        const cell = dayAt(at, day)
        if (day > (cells[at + NEWEST] as number) - DAYS) cells[cell] = (cells[cell] as number) + Math.round(endMs - ms)
        ms = endMs
      }
      times[countedAt(at)] = toMs
      file.changed(row)
    },
    keepOnly(spaces) {
      const highest = Math.max(...spaces)
      for (const [space, row] of rowOf) {
        // A lagging server may not know the newest spaces. Space numbers only increase, so a missing space was deleted
        // only if a higher number exists.
        if (spaces.has(space) || space > highest) continue
        cells.fill(0, row * CELLS, (row + 1) * CELLS)
        rowOf.delete(space)
        file.changed(row)
      }
    },
    *tell() {
      const all = [...rowOf].map(([space, row]) => [space, row * CELLS] as const)
      yield '"days":{'
      for (let from = 0; from < all.length; from += PIECE) {
        const texts = all
          .slice(from, from + PIECE)
          .map(([space, at]) => `"${space}":${JSON.stringify({ since: cells[at + SINCE], downMs: daysOf(at) })}`)
        yield `${from === 0 ? '' : ','}${texts.join()}`
      }
      yield '}'
    },
    close: file.close,
  }
}
