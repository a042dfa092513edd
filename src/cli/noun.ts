/** Builds the table entry of a command of the form `skein NOUN VERB`, which checks each verb's number of arguments. */
import type { Command, Subcommand } from './command.ts'
import { commandName } from './command-name.ts'
import { usage } from './exit.ts'
import type { OptionSpecs, Parsed } from './options.ts'
import type { Output } from './output.ts'

export type Verb = Pick<Subcommand, 'name' | 'summary' | 'usage' | 'details'> & {
  readonly options?: OptionSpecs
  readonly examples?: readonly string[]
  /** `words` are the arguments after the verb, as many as `usage` allows. */
  run(words: readonly string[], parsed: Parsed, output: Output): Promise<number>
}

type Noun = Pick<Command, 'name' | 'group' | 'summary' | 'details' | 'examples' | 'defaultVerb'> & {
  /** The options of every verb. */
  readonly options: OptionSpecs
  readonly verbs: readonly Verb[]
  /** Runs if no verb is given. */
  readonly run?: Command['run']
}

export function noun({ verbs, ...command }: Noun): Command {
  const subcommands = verbs.map((verb): Subcommand => ({
    examples: [],
    ...verb,
    options: { ...verb.options, ...command.options },
    run(parsed, output) {
      const words = parsed.positionals.slice(1)
      if (!formsOf(verb).some((form) => takes(form, words.length))) rejectUsage(command.name, verb)
      return verb.run(words, parsed, output)
    },
  }))
  const run = (): never => usage(`usage: ${commandName()} ${command.name} ${verbs.map(({ name }) => name).join(' | ')}`)
  return { usage: 'VERB', run, ...command, subcommands }
}

export function rejectUsage(name: string, verb: Pick<Verb, 'name' | 'usage'>): never {
  usage(`usage: ${commandName()} ${name} ${verb.name} ${verb.usage}`.trimEnd())
}

/** A form's arguments precede its options, and those in brackets are optional. */
function takes(form: string, count: number): boolean {
  const [head = ''] = form.split(/\[?--/, 1)
  const parameters = head.split(' ').filter((word) => word !== '')
  const required = parameters.filter((word) => !word.startsWith('['))
  return count >= required.length && count <= parameters.length
}

/** Splits a usage string into its alternatives, at each ` | ` that is outside all brackets and parentheses. */
export function formsOf(command: Pick<Command, 'usage'>): string[] {
  const forms: string[] = []
  const isOpen = (form: string): boolean => form.split(/[[(]/).length > form.split(/[\])]/).length
  for (const part of command.usage.split(' | '))
    forms.push(isOpen(forms.at(-1) ?? '') ? `${forms.pop()} | ${part}` : part)
  return forms
}
