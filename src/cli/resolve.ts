/** Resolves a command line to one command of the table and its options. */
import { nearest } from '../platform/base/index.ts'
import type { Command, Subcommand } from './command.ts'
import { COMMANDS, withSubcommands } from './commands.ts'
import { usage } from './exit.ts'
import { isGiven, parseOptions, type OptionSpecs, type Parsed } from './options.ts'

/** A command, or a verb under its full name, such as `lab run`. */
export type Runnable = Subcommand & Pick<Command, 'subcommands'>

export type Resolved = {
  readonly command: Runnable
  /** For a verb, the first positional is its name. */
  readonly parsed: Parsed
}

/** Throws a usage error for an unknown command, verb or option. */
export async function resolve(name: string, args: readonly string[]): Promise<Resolved> {
  const noun = await findCommand(name)
  if (noun.subcommands === undefined) {
    const parsed = parseOptions(name, noun.isForeign === true ? passThrough(args) : args, noun.options)
    return { command: noun, parsed }
  }
  // Options may precede the verb, so those of all verbs are parsed.
  const verbs = verbsOf(noun)
  const leading = verbs.get(args[0] ?? '')
  const all = Object.assign({}, ...[...verbs.values()].map(({ options }) => options)) as OptionSpecs
  const specs = leading === undefined ? all : { ...hidden(all), ...leading.options }
  const given = parseOptions(leading?.name ?? name, args, specs)

  const [first, ...rest] = given.positionals
  const verb = first ?? (given.flag('help') ? undefined : noun.defaultVerb?.(given))
  if (verb === undefined) return { command: noun, parsed: given }
  const command =
    verbs.get(verb) ??
    verbs.get(noun.placeholder ?? verb) ??
    rejectUnknown(`${name} ${verb}`, noun.subcommands, `${name} `)
  const misplaced = Object.keys(all).find((option) => isGiven(given, option) && !Object.hasOwn(command.options, option))
  if (misplaced !== undefined) rejectMisplaced(misplaced, [...verbs.values()])
  return { command, parsed: { ...given, positionals: [verb, ...rest] } }
}

/** Looks up a command, or its verb if one is given. */
export async function find(name: string, verb?: string): Promise<Runnable> {
  const noun = await findCommand(name)
  if (noun.subcommands === undefined || verb === undefined) return noun
  const verbs = verbsOf(noun)
  return (
    verbs.get(verb) ??
    verbs.get(noun.placeholder ?? verb) ??
    rejectUnknown(`${name} ${verb}`, noun.subcommands, `${name} `)
  )
}

async function findCommand(name: string): Promise<Command> {
  const command = COMMANDS.find((candidate) => candidate.name === name)
  if (command !== undefined) return withSubcommands(command)
  if (name.startsWith('-')) usage(`the command comes first: skein COMMAND ${name}`)
  return rejectUnknown(name, COMMANDS)
}

const verbsOf = ({ name, subcommands = [] }: Command): ReadonlyMap<string, Runnable> =>
  new Map(subcommands.map((verb) => [verb.name, withFullName(name, verb)]))

export function withFullName(noun: string, verb: Subcommand): Subcommand {
  return { ...verb, name: `${noun} ${verb.name}`, examples: verb.examples.map((example) => `${noun} ${example}`) }
}

/** Keeps options out of the suggestions for a typo. */
const hidden = (specs: OptionSpecs): OptionSpecs =>
  Object.fromEntries(Object.entries(specs).map(([name, spec]) => [name, { ...spec, hidden: true }]))

/** Passes arguments in another program's syntax through as positionals, except for `--help` and `--json`. */
const passThrough = (words: readonly string[]): readonly string[] =>
  words.some((word) => /^--?h(?:elp)?$/.test(word)) ? ['--help'] : ['--', ...words.filter((word) => word !== '--json')]

function rejectMisplaced(option: string, verbs: readonly Runnable[]): never {
  const owners = new Set(verbs.flatMap(({ name, options }) => (Object.hasOwn(options, option) ? `skein ${name}` : [])))
  usage(`--${option} can only be used with ${[...owners].join(', ').replace(/, (?=[^,]*$)/, ' and ')}`)
}

function rejectUnknown(name: string, commands: readonly { readonly name: string }[], prefix = ''): never {
  const suggestion = nearest(
    name.slice(prefix.length),
    commands.map((command) => command.name),
  )
  return usage(
    `there is no command ${JSON.stringify(name)}${suggestion === undefined ? '' : `; did you mean ${prefix}${suggestion}?`}`,
  )
}
