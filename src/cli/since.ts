/** Parses `--since` and `--to`: a duration such as `30m` or `2d`, or a timestamp. */
import { durationMs } from './duration.ts'
import { usage } from './exit.ts'

export const SINCE_HELP = 'in the last 30m, 1h or 2d, or after a time such as 2026-03-01T14:30'

/** Parses the value of an option. A timestamp without a time zone is local time. */
export function sinceOf(text: string, name = 'since'): { readonly withinMs: number } | { readonly since: Date } {
  const withinMs = durationMs(text)
  if (withinMs !== undefined) return { withinMs }
  const isTime = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d.*)?$/.test(text)
  // Append midnight to a bare date, which JavaScript would otherwise parse as UTC rather than local time.
  const since = new Date(text.length === 10 ? `${text}T00:00` : text)
  if (isTime && since.getTime() >= 0) return { since }
  return usage(`--${name} needs a duration such as 30m, 1h or 2d, or a time such as 2026-03-01T14:30, not ${text}`)
}
