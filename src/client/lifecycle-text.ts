/** Formats lifecycle rules and their effects as text, for the CLI and the console. */
import type { Expiration, RuleSummary } from '../protocol/wire/index.ts'

const pluralize = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`
/** The caller formats dates, because the client does not use `Date`. */
type FormatDay = (ms: number) => string
/** Later object expirations are not described: `Date` cannot format a day that is millions of days away. */
const YEAR_10000_MS = 253_402_300_800_000

export function describeRule(rule: RuleSummary, dayOf: FormatDay): string {
  const { id, prefix, hasSizeFilter, days, dateMs, noncurrentDays, newerNoncurrentVersions: retainedVersions } = rule
  const actions = [
    days > 0 && `objects after ${pluralize(days, 'day')}`,
    dateMs > 0 && `objects from ${dayOf(dateMs)} on`,
    noncurrentDays > 0 &&
      `old versions after ${pluralize(noncurrentDays, 'day')}${retainedVersions > 0 ? `, except the newest ${retainedVersions}` : ''}`,
  ]
  const filters = [prefix !== '' && `prefix ${JSON.stringify(prefix)}`, hasSizeFilter && 'size filter']
  const filter = filters.filter(Boolean).join(', ')
  return `Lifecycle rule ${JSON.stringify(id)}${filter && ` (${filter})`} expires ${actions.filter(Boolean).join(' and ')}.`
}

/** One sentence for each rule and day on which restored objects expire, the earliest first. */
export function describeExpirations(expirations: readonly Expiration[], dayOf: FormatDay): readonly string[] {
  const groups = new Map<string, { readonly first: Expiration; count: number }>()
  for (const expiration of expirations.filter(({ atMs }) => atMs < YEAR_10000_MS).sort((a, b) => a.atMs - b.atMs)) {
    const name = `${expiration.isDue ? 'due' : dayOf(expiration.atMs)} ${expiration.rule}`
    const group = groups.get(name) ?? { first: expiration, count: 0 }
    group.count++
    groups.set(name, group)
  }
  return Array.from(groups.values(), ({ first: { key, rule, atMs, isDue }, count }) => {
    const what = count === 1 ? key : `${key} and ${pluralize(count - 1, 'other object')}`
    const when = isDue ? 'again by the next midnight UTC, unless the rule is changed' : `on ${dayOf(atMs)} at 00:00 UTC`
    return `Lifecycle rule ${JSON.stringify(rule)} will expire ${what} ${when}.`
  })
}
