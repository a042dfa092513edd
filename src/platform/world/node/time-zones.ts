/** Looks up time zones in the tables of the runtime. */
import type { OffsetAt } from '../index.ts'

const SECOND_MS = 1_000
const NUMERIC = 'numeric'
const FIELDS = {
  year: NUMERIC,
  month: NUMERIC,
  day: NUMERIC,
  hour: NUMERIC,
  minute: NUMERIC,
  second: NUMERIC,
} as const

/** Returns the UTC offset lookup for a time zone name, or undefined if the runtime does not know the zone. */
export function zone(name: string): OffsetAt | undefined {
  const format = formatOf(name)
  return (
    format &&
    ((atMs) => {
      const secondMs = Math.floor(atMs / SECOND_MS) * SECOND_MS
      const localFields: Partial<Record<string, number>> = {}
      for (const { type, value } of format.formatToParts(secondMs)) localFields[type] = Number(value)
      const { year = 0, month = 1, day = 1, hour = 0, minute = 0, second = 0 } = localFields
      return Date.UTC(year, month - 1, day, hour, minute, second) - secondMs
    })
  )
}

function formatOf(timeZone: string): Intl.DateTimeFormat | undefined {
  try {
    return new Intl.DateTimeFormat('en-US', { timeZone, hourCycle: 'h23', ...FIELDS })
  } catch {
    return undefined
  }
}
