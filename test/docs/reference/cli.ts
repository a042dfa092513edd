/** docs/reference/cli.md, from the command table. */
import { CLIENT_OPTIONS, DATA_OPTIONS } from '../../../src/cli/client-session.ts'
import type { Command, Subcommand } from '../../../src/cli/command.ts'
import { COMMANDS, withSubcommands } from '../../../src/cli/commands.ts'
import { EXIT } from '../../../src/cli/exit.ts'
import { formsOf } from '../../../src/cli/noun.ts'
import { withFullName } from '../../../src/cli/resolve.ts'
import { COMMON_OPTIONS, type OptionSpecs } from '../../../src/cli/options.ts'
import { block, code, page, prose, table } from './markdown.ts'
import { membersOf } from './source.ts'

const TOP_LEVEL = await Promise.all(COMMANDS.map(withSubcommands))

/** Every runnable command. A subcommand has its full name, such as `lab run`. */
export const ALL_COMMANDS: readonly Subcommand[] = TOP_LEVEL.flatMap(
  (command): readonly Subcommand[] => command.subcommands?.map((verb) => withFullName(command.name, verb)) ?? [command],
)

const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${prose(text.slice(1))}.`

export function optionTable(options: OptionSpecs): string {
  const rows = Object.entries(options)
    .filter(([, { hidden }]) => hidden !== true)
    .map(([name, { value, help }]) => [code(`--${name} ${value}`.trim()), prose(help)])
  return table(['Option', 'Description'], rows)
}

/** Lists a command's own options, and links to the shared ones. */
function optionsOf({ name, options }: Subcommand): readonly string[] {
  if (name === 'server') return ['Options: see [Configuration](configuration.md#server-flags).']
  const isShared = (option: string): boolean => options[option] === DATA_OPTIONS[option]
  const connects = Object.keys(CLIENT_OPTIONS).every(isShared)
  const own = Object.entries(options).filter(([option]) => !(connects && isShared(option)))
  const link = `Takes the [connection options](#connection-options)${isShared('space') ? ' and `--space`' : ''}.`
  return [...(own.length > 0 ? [optionTable(Object.fromEntries(own))] : []), ...(connects ? [link] : [])]
}

function sectionOf(command: Subcommand): readonly string[] {
  const { name, summary, details = [], modes, examples } = command
  // Indented details are a sample of input, whose empty lines matter.
  const paragraphs = details
    .join('\n')
    .split(/\n\n((?: {2}.*\n\n)+)/)
    .flatMap((text, i) => (i % 2 === 1 ? [block([text.trimEnd()])] : text.split('\n').filter(Boolean).map(prose)))
  return [
    `${name.includes(' ') ? '####' : '###'} skein ${name}`,
    sentence(summary),
    ...(modes === undefined
      ? []
      : [block(modes.flatMap(([purpose, example]) => [`# ${purpose}`, `skein ${example}`]))]),
    block(formsOf(command).map((form) => `skein ${name} ${form}`.trim())),
    ...paragraphs,
    ...optionsOf(command),
    ...(examples.length === 0 ? [] : ['Examples:', block(examples.map((example) => `skein ${example}`))]),
  ]
}

function sectionsOf(command: Command): readonly string[] {
  const { name, summary, details = [], subcommands } = command
  if (subcommands === undefined) return sectionOf(command)
  const verbs = subcommands.flatMap((verb) => sectionOf(withFullName(name, verb)))
  return [`### skein ${name}`, sentence(summary), ...details.map(prose), ...verbs]
}

export function cliPage(): string {
  const index = TOP_LEVEL.map(({ name }) => `[${name}](#skein-${name.replaceAll(' ', '-')})`)
  const exitCodes = membersOf('cli/exit.ts', 'EXIT').map(({ name, doc }) => [`${EXIT[name as keyof typeof EXIT]}`, doc])
  return page('Command line', [
    '`skein help COMMAND` prints the same text. Results go to standard output, progress and errors to standard error.',
    index.join(' · '),
    '## Common options',
    'Options may come before or after arguments, as `--name VALUE` or `--name=VALUE`. Everything after `--` is an argument. A `DURATION` is written like `500ms`, `30s`, `1h30m` or `14d`. See also the [environment variables](configuration.md#environment-variables).',
    optionTable(COMMON_OPTIONS),
    '## Connection options',
    optionTable(DATA_OPTIONS),
    '## Exit codes',
    'Exit codes are stable. [Errors](errors.md) has the exit code of each error. `skein lock -- COMMAND` and the `lab` commands have their own.',
    table(['Code', 'Meaning'], exitCodes),
    '## Commands',
    ...TOP_LEVEL.flatMap(sectionsOf),
  ])
}
