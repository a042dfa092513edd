/**
 * Write downtime per space for each of the last 90 days (UTC days since 1970). The totals outlive the events they were
 * computed from.
 */
import type { World } from '../../../platform/world/index.ts'
import { openRowsFile, type RowsFile, type OnSaved } from './rows-file.ts'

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
const SPACES_PER_CHUNK = 50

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
  toJsonChunks(): Generator<string, void, void>
  close(done: () => void): void
}

type DowntimeContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  readonly onSaved?: OnSaved
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createDailyDowntime({ world, directory, onSaved, owner, wallMs }: DowntimeContext): DailyDowntime {
  const rowOf = new Map<number, number>()
  let isLoaded = false
  const rowBytes = CELLS * CELL_BYTES
  const file: RowsFile = openRowsFile(
    { world, onSaved, path: `${directory}/${FILE}`, rowBytes, rows: ROWS, owner: `days 1 of ${owner}` },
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
  const countedAt = (offset: number): number => (offset + COUNTED) / 2

  const dayAt = (offset: number, day: number): number => offset + FIRST + (day % DAYS)
  /** Advances a space's ring buffer of daily totals to `day`, clearing the oldest days. */
  const advanceTo = (offset: number, day: number): void => {
    const newest = cells[offset + NEWEST] as number
    for (let next = Math.max(newest, day - DAYS) + 1; next <= day; next++) cells[dayAt(offset, next)] = 0
    cells[offset + NEWEST] = Math.max(newest, day)
  }
  const daysOf = (offset: number): Record<string, number> => {
    const today = Math.floor(wallMs() / DAY_MS)
    const newest = cells[offset + NEWEST] as number
    const recentDays = Array.from({ length: DAYS }, (_, i) => newest - i).filter((day) => day > today - DAYS)
    return Object.fromEntries(
      recentDays.flatMap((day) => {
        const downMs = cells[dayAt(offset, day)] as number
        return downMs === 0 ? [] : [[day, downMs]]
      }),
    )
  }

  return {
    isReady: () => isLoaded,
    has: (space) => rowOf.has(space),
    begin(space, sinceMs) {
      const usedRows = new Set(rowOf.values())
      const row = Array.from({ length: ROWS }, (_, i) => i).find((candidate) => !usedRows.has(candidate))
      if (row === undefined || rowOf.has(space)) return
      const offset = row * CELLS
      cells.fill(0, offset, offset + CELLS)
      cells[offset + SPACE] = space
      cells[offset + SINCE] = Math.floor(sinceMs / DAY_MS)
      cells[offset + NEWEST] = Math.floor(sinceMs / DAY_MS)
      rowOf.set(space, row)
      file.markDirty(row)
    },
    add(space, fromMs, toMs) {
      const row = rowOf.get(space)
      if (row === undefined) return
      const offset = row * CELLS
      const countedMs = times[countedAt(offset)] as number
      if (toMs <= countedMs) return
      for (let ms = Math.max(fromMs, countedMs, toMs - DAYS * DAY_MS); ms < toMs;) {
        const day = Math.floor(ms / DAY_MS)
        const endMs = Math.min(toMs, (day + 1) * DAY_MS)
        advanceTo(offset, day)
        const cell = dayAt(offset, day)
        if (day > (cells[offset + NEWEST] as number) - DAYS)
          cells[cell] = (cells[cell] as number) + Math.round(endMs - ms)
        ms = endMs
      }
      times[countedAt(offset)] = toMs
      file.markDirty(row)
    },
    keepOnly(spaces) {
      const highest = Math.max(...spaces)
      for (const [space, row] of rowOf) {
        // A lagging server may not know the newest spaces. Space numbers only increase, so a missing space was deleted
        // only if a higher number exists.
        if (spaces.has(space) || space > highest) continue
        cells.fill(0, row * CELLS, (row + 1) * CELLS)
        rowOf.delete(space)
        file.markDirty(row)
      }
    },
    *toJsonChunks() {
      const offsets = [...rowOf].map(([space, row]) => [space, row * CELLS] as const)
      yield '"days":{'
      for (let from = 0; from < offsets.length; from += SPACES_PER_CHUNK) {
        const texts = offsets
          .slice(from, from + SPACES_PER_CHUNK)
          .map(
            ([space, offset]) =>
              `"${space}":${JSON.stringify({ since: cells[offset + SINCE], downMs: daysOf(offset) })}`,
          )
        yield `${from === 0 ? '' : ','}${texts.join()}`
      }
      yield '}'
    },
    close: file.close,
  }
}
