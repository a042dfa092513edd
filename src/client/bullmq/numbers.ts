/** Redis's scripts accept a number as text, so programs pass environment variables as they are. */
import { refuse } from '../../platform/base/index.ts'

/** Converts text, and returns any other value unchanged. */
export function numeric<Value extends number | null | undefined>(name: string, value: Value): Value {
  if (typeof (value as unknown) !== 'string') return value
  if (!Number.isFinite(Number(value))) refuse('invalid-request', `${name} is a number, not ${JSON.stringify(value)}`)
  return Number(value) as Value
}

export function withNumbers<Options extends object>(
  options: Options,
  names: readonly (keyof Options & string)[],
): Options {
  const texts = names.filter((name) => typeof options[name] === 'string')
  if (texts.length === 0) return options
  return { ...options, ...Object.fromEntries(texts.map((name) => [name, numeric(name, options[name] as number)])) }
}
