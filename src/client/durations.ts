/** The options of a job that take a time such as `'3d'`. Each stands for the option of the same name with `Ms`. */
import { durationMs, refuse } from '../platform/base/index.ts'

/** A time with its unit, such as `'500ms'`, `'1h30m'` or `'3d'`. */
export type Duration = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}${string}`

const NAMES: readonly string[] = ['delay', 'backoff', 'maxBackoff', 'timeLimit', 'catchUp']

type GivenOptions = Readonly<Record<string, unknown>>

/** A number has no unit, so such an option stays unknown with one, and the warning names the option that takes it. */
export function knownNames(options: unknown, names: readonly string[]): readonly string[] {
  if (!names.some((name) => NAMES.includes(name))) return names
  const fields = Object(options) as GivenOptions
  const isKnown = (name: string): boolean =>
    typeof fields[name] === 'string' || (name in fields && fields[name] === undefined)
  return names.filter((name) => !NAMES.includes(name) || isKnown(name))
}

/** Converts those options to milliseconds. Throws `invalid-request` for a malformed time, or if both forms are given. */
export function inMilliseconds<Options>(options: Options): Options {
  const fields = options as GivenOptions | null | undefined
  const given = NAMES.filter((name) => typeof fields?.[name] === 'string')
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
