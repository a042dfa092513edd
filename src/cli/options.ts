/**
 * The option parser, with suggestions for typos. Hand-written because positionals may start with a dash, as in `skein
 * put balance -5`.
 */
import { nearest } from '../platform/base/index.ts'
import { durationMs, durationOrCountMs, durationText } from './duration.ts'
import { usage } from './exit.ts'

export type OptionSpec = {
  readonly kind: 'text' | 'flag'
  /** The placeholder for the option's value in the help text, such as `N` or `DIR`. */
  readonly value: string
  readonly help: string
  /** Hides the option from the help. For options that only `skein up` passes to its child servers. */
  readonly hidden?: boolean
  /** The unit of a duration that is given as a bare number. Without it, a duration needs a unit. */
  readonly unitMs?: number
}
export type OptionSpecs = Readonly<Record<string, OptionSpec>>

export const flag = (help: string): OptionSpec => ({ kind: 'flag', value: '', help })
export const option = (value: string, help: string): OptionSpec => ({ kind: 'text', value, help })
export const duration = (help: string, bare: Pick<OptionSpec, 'unitMs'> = {}): OptionSpec => ({
  ...option('DURATION', help),
  ...bare,
})

/** Options that every command understands. */
export const COMMON_OPTIONS: OptionSpecs = {
  json: flag('print results as JSON, one object per line'),
  help: flag('show this help'),
}

export type Parsed = {
  readonly positionals: readonly string[]
  /** The number of positionals after `--`, which are never read as subcommand names. */
  readonly literals: number
  text(name: string): string | undefined
  /** All values of an option that may be given several times, in their order. */
  texts(name: string): readonly string[]
  flag(name: string): boolean
  /**
   * Returns an integer option, or undefined if absent. Throws a usage error if it is not an integer from `min` to
   * `max`.
   */
  number(name: string, min: number, max: number): number | undefined
  /** Returns a duration in whole milliseconds, or undefined if absent. Throws a usage error if it is out of range. */
  durationMs(name: string, minMs: number, maxMs: number): number | undefined
  /** Set by the dispatcher, which prints the warning. See `warnIfGiven`. */
  readonly onIgnored?: (option: string, mode: string) => void
}

export const isGiven = (parsed: Parsed, name: string): boolean => parsed.flag(name) || parsed.text(name) !== undefined

/**
 * Warns about options that have no effect in a mode of the command, such as `with --listen`. They are no error, because
 * released versions accepted them.
 */
export function warnIfGiven(parsed: Parsed, names: readonly string[], mode: string): void {
  for (const name of names) if (isGiven(parsed, name)) parsed.onIgnored?.(name, mode)
}

/** Parses a command's arguments, or throws a usage error. For a repeated option, `text` returns the last value. */
export function parseOptions(command: string, args: readonly string[], specs: OptionSpecs): Parsed {
  const all: OptionSpecs = { ...COMMON_OPTIONS, ...specs }
  const positionals: string[] = []
  const texts = new Map<string, readonly string[]>()
  const flags = new Set<string>()
  let literals = 0
  for (let i = 0; i < args.length; i++) {
    const arg = args[i] as string
    if (arg === '--') {
      literals = args.length - i - 1
      positionals.push(...args.slice(i + 1))
      break
    }
    const match = arg === '-h' ? ['-h', 'help', undefined] : /^--([a-z][a-z-]*)(?:=([\s\S]*))?$/i.exec(arg)
    if (match === null) {
      if (/^-[a-z]/i.test(arg)) usage(`skein ${command} has no option ${arg}; options have long names, as in --help`)
      positionals.push(arg)
      continue
    }
    const [, name = '', inline] = match
    const spec = Object.hasOwn(all, name) ? all[name] : undefined
    if (spec === undefined) {
      if (name === 'console') usage('there is no option --console: enable users, or pass --allow-anonymous')
      const suggestion = nearest(name, visible(all))
      usage(
        `skein ${command} has no option --${name}${suggestion === undefined ? '' : `; did you mean --${suggestion}?`}`,
      )
    }
    if (spec.kind === 'flag') {
      if (inline !== undefined) usage(`--${name} takes no value`)
      flags.add(name)
      continue
    }
    const next = args[i + 1]
    const value = inline ?? (next?.startsWith('--') === true ? undefined : next)
    if (value === undefined) usage(`--${name} needs a value: --${name} ${spec.value}`)
    if (inline === undefined) i++
    texts.set(name, [...(texts.get(name) ?? []), value])
  }
  return { positionals, literals, ...readersOf(all, texts), flag: (name) => flags.has(name) }
}

function readersOf(
  specs: OptionSpecs,
  texts: ReadonlyMap<string, readonly string[]>,
): Pick<Parsed, 'text' | 'texts' | 'number' | 'durationMs'> {
  const text = (name: string): string | undefined => texts.get(name)?.at(-1)
  const number = (name: string, min: number, max: number): number | undefined => {
    const value = text(name)
    if (value === undefined) return undefined
    if (!/^-?\d+$/.test(value) || Number(value) < min || Number(value) > max)
      usage(`--${name} must be a whole number from ${min} to ${max}, not ${JSON.stringify(value)}`)
    return Number(value)
  }
  return {
    text,
    texts: (name) => texts.get(name) ?? [],
    number,
    durationMs(name, minMs, maxMs) {
      const value = text(name)
      if (value === undefined) return undefined
      const unitMs = specs[name]?.unitMs
      const ms = value === '0' || unitMs !== undefined ? durationOrCountMs(value, unitMs ?? 1) : durationMs(value)
      if (ms === undefined)
        usage(`--${name} must be a duration such as 500ms, 30s or 14d, not ${JSON.stringify(value)}`)
      if (ms < minMs) usage(`--${name} must be at least ${durationText(minMs)}, not ${value}`)
      if (ms > maxMs) usage(`--${name} must be at most ${durationText(maxMs)}, not ${value}`)
      return Math.round(ms)
    },
  }
}

/** Reads a TTL, which servers count in whole seconds. */
export function secondsOf(parsed: Parsed, name: string, maxSeconds: number): number | undefined {
  const ms = parsed.durationMs(name, 1_000, maxSeconds * 1_000)
  if (ms !== undefined && ms % 1_000 !== 0) usage(`--${name} must be whole seconds, not ${parsed.text(name)}`)
  return ms && ms / 1_000
}

function visible(specs: OptionSpecs): string[] {
  return Object.entries(specs).flatMap(([name, spec]) => (spec.hidden === true ? [] : [name]))
}
