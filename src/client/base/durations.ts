/** The options that take a time such as `'3d'`. Each stands for the option of the same name with `Ms`. */
import { durationMs, refuse, refuseIfMonths, UNITS_MS } from '../../platform/base/index.ts'
import { keepSecondsOf } from '../../protocol/wire/index.ts'

/** A time with its unit, such as `'500ms'`, `'1h30m'` or `'3d'`. */
export type Duration = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}${string}`

const OF_JOBS: readonly string[] = ['delay', 'backoff', 'maxBackoff', 'timeLimit', 'catchUp']
const NAMES: readonly string[] = [...OF_JOBS, 'every', 'window']

export const takesTime = (name: string): boolean => NAMES.includes(name)

type GivenOptions = Readonly<Record<string, unknown>>

/** A number has no unit, so such an option stays unknown with one, and the warning names the option that takes it. */
export function knownNames(options: unknown, names: readonly string[]): readonly string[] {
  if (!names.some((name) => NAMES.includes(name))) return names
  const fields = Object(options) as GivenOptions
  const isKnown = (name: string): boolean =>
    typeof fields[name] === 'string' || (name in fields && fields[name] === undefined)
  return names.filter((name) => !NAMES.includes(name) || isKnown(name))
}

/** Converts those options to milliseconds. Throws `invalid-request` for a malformed or ambiguous time, or if both forms are given. */
export function inMilliseconds<Options>(options: Options, names: readonly string[] = OF_JOBS): Options {
  const fields = options as GivenOptions | null | undefined
  if (fields?.['keepResult'] !== undefined) refuseIfMonths('keepResult', fields['keepResult'])
  const given = names.filter((name) => typeof fields?.[name] === 'string')
  if (given.length === 0) return options
  const converted = Object.fromEntries(Object.entries(fields ?? {}).filter(([name]) => !given.includes(name)))
  for (const name of given) {
    const written = String(fields?.[name])
    if ((converted[`${name}Ms`] ?? undefined) !== undefined)
      refuse('invalid-request', `give either ${name} or ${name}Ms, not both`)
    converted[`${name}Ms`] =
      durationMs(written) ??
      refuse('invalid-request', `${name} is a time such as 500ms, 1h30m or 3d, not ${JSON.stringify(written)}`)
  }
  return converted as Options
}

/** A retention time in one unit, which is all that servers and older clients read. An invalid one stays as it is. */
export function inOneUnit<Time>(time: Time): Time {
  if (typeof time !== 'string' || keepSecondsOf(time) !== undefined) return time
  const ms = Math.round(durationMs(time) ?? 0)
  const [unit = 'ms', unitMs = 1] = Object.entries(UNITS_MS).findLast(([, size]) => ms % size === 0) ?? []
  const converted = `${ms / unitMs}${unit}`
  return keepSecondsOf(converted) === undefined ? time : (converted as Time)
}

/** A stored retention time as calls accept it. */
export const withMinutesSpelt = (stored: unknown): string => String(stored).replace(/m$/, 'min')
