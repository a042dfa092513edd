/**
 * The option parser, with suggestions for typos. Hand-written because positionals may start with a dash, as in `skein
 * put balance -5`.
 */
import { nearest, resolveAlias } from '../platform/base/index.ts'
import { usage } from './exit.ts'

export type OptionSpec = {
  readonly kind: 'text' | 'flag'
  /** The placeholder for the option's value in the help text, such as `N` or `DIR`. */
  readonly value: string
  readonly help: string
  /** Hides the option from the help. For options that only `skein up` passes to its child servers. */
  readonly hidden?: boolean
  /** An older name, which the parser accepts but help and completion do not show. */
  readonly oldName?: string
}
export type OptionSpecs = Readonly<Record<string, OptionSpec>>

export const flag = (help: string): OptionSpec => ({ kind: 'flag', value: '', help })
export const option = (value: string, help: string): OptionSpec => ({ kind: 'text', value, help })
export const formerly = (oldName: string, spec: OptionSpec): OptionSpec => ({ ...spec, oldName })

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
    const spec = Object.hasOwn(all, name) ? all[name] : Object.values(all).find(({ oldName }) => oldName === name)
    if (spec === undefined) {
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
  for (const [name, { oldName }] of Object.entries(all)) {
    if (oldName === undefined) continue
    if (flags.has(oldName)) flags.add(name)
    const values = resolveAlias([`--${name}`, texts.get(name)], [`--${oldName}`, texts.get(oldName)], 'usage')
    if (values !== undefined) texts.set(name, values)
  }
  return {
    positionals,
    literals,
    text: (name) => texts.get(name)?.at(-1),
    texts: (name) => texts.get(name) ?? [],
    flag: (name) => flags.has(name),
    number(name, min, max) {
      const value = texts.get(name)?.at(-1)
      if (value === undefined) return undefined
      const number = Number(value)
      if (!/^-?\d+$/.test(value) || number < min || number > max) {
        usage(`--${name} must be a whole number from ${min} to ${max}, not ${JSON.stringify(value)}`)
      }
      return number
    },
  }
}

function visible(specs: OptionSpecs): string[] {
  return Object.entries(specs).flatMap(([name, spec]) => (spec.hidden === true ? [] : [name]))
}
