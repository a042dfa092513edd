/** The texts of `skein help` and `skein help COMMAND`. */
import type { CommandGroup, Subcommand } from './command.ts'
import { COMMANDS } from './commands.ts'
import { EXIT } from './exit.ts'
import { commandName } from './command-name.ts'
import { formsOf } from './noun.ts'
import { COMMON_OPTIONS } from './options.ts'
import { paint, type Output } from './output.ts'
import type { Runnable } from './resolve.ts'
import { wrap } from './wrap.ts'

const GROUPS: Readonly<Record<CommandGroup, string>> = {
  local: 'Try it locally',
  keys: 'Keys and values',
  coordination: 'Jobs and locks',
  objects: 'Objects (S3)',
  servers: 'Run a server',
  cluster: 'Change a cluster',
  diagnosis: 'Find a problem',
  storage: 'Reclaim storage',
  backup: 'Back up, restore',
  security: 'Secure and audit',
  migration: 'Migrate data',
  other: 'Other',
}

const commandsIn = (group: string): readonly Subcommand[] => COMMANDS.filter((command) => command.group === group)

/** Fits a terminal of 80 columns and 24 lines. */
export function overview(output: Output): string[] {
  const skein = commandName()
  const width = Math.max(...Object.values(GROUPS).map(({ length }) => length)) + 3
  const groups = Object.entries(GROUPS).map(([group, title]) => {
    const names = commandsIn(group).map(({ name }) => name)
    return `  ${paint(output, 'bold', title.padEnd(width))}${names.join(', ')}`
  })
  return [
    `${paint(output, 'bold', 'skein')}: replicated jobs, locks, state and objects`,
    '',
    `  ${skein} COMMAND [VERB] [options]`,
    '',
    ...groups,
    '',
    `Start with:  ${skein} up`,
    `More:        ${skein} help COMMAND [VERB]`,
    `All commands and exit codes:  ${skein} help --all`,
  ]
}

export function listAll(output: Output): string[] {
  const width = Math.max(...COMMANDS.map(({ name }) => name.length)) + 2
  const section = ([group, title]: readonly [string, string]): readonly string[] => [
    paint(output, 'bold', title),
    ...commandsIn(group).map(({ name, summary }) => `  ${name.padEnd(width)}${summary}`),
    '',
  ]
  return [
    ...Object.entries(GROUPS).flatMap(section),
    `Exit codes: ${EXIT.ok} success, ${EXIT.refused} rejected, ${EXIT.notFound} not found, ${EXIT.usage} usage error, ${EXIT.unreachable} no server or no leader,`,
    `            ${EXIT.unknown} outcome unknown, ${EXIT.removed} removed from its cluster (server),`,
    `            ${EXIT.withoutFiles} objects skipped (backup, restore), ${EXIT.withoutSome} backup incomplete, ${EXIT.internal} internal error`,
  ]
}

export function helpFor(command: Runnable, output: Output): string[] {
  if (command.subcommands !== undefined) return helpForMany(command, command.subcommands, output)
  const options = Object.entries({ ...command.options, ...COMMON_OPTIONS })
    .filter(([, spec]) => spec.hidden !== true)
    .map(([name, spec]) => [`--${name}${spec.value === '' ? '' : ` ${spec.value}`}`, spec.help] as const)
  const width = Math.min(28, Math.max(...options.map(([label]) => label.length)))
  return [
    `${paint(output, 'bold', `skein ${command.name}`)}: ${command.summary}`,
    '',
    ...modesOf(command, output),
    ...formsOf(command).map((form) => `  ${commandName()} ${command.name} ${form}`.trimEnd()),
    ...(command.details === undefined ? [] : ['', ...command.details.flatMap(paragraph)]),
    '',
    paint(output, 'bold', 'Options'),
    ...options.flatMap(([label, help]) => optionLines(label, help, width)),
    ...examplesOf(command, output),
  ]
}

function helpForMany(command: Runnable, subcommands: readonly Subcommand[], output: Output): string[] {
  const { name, summary, details } = command
  const width = Math.max(...subcommands.map((subcommand) => subcommand.name.length))
  return [
    `${paint(output, 'bold', `skein ${name}`)}: ${summary}`,
    '',
    ...subcommands.flatMap((subcommand) => optionLines(subcommand.name, subcommand.summary, width)),
    ...(details === undefined ? [] : ['', ...details.flatMap(paragraph)]),
    '',
    `More: ${commandName()} help ${name} VERB`,
    ...examplesOf(command, output),
  ]
}

function modesOf({ modes }: Runnable, output: Output): string[] {
  if (modes === undefined) return []
  const lines = modes.flatMap(([purpose, example]) => [`  # ${purpose}`, `  ${commandName()} ${example}`])
  return [...lines, '', paint(output, 'bold', 'Usage')]
}

function examplesOf({ examples }: Runnable, output: Output): string[] {
  if (examples.length === 0) return []
  return ['', paint(output, 'bold', 'Examples'), ...examples.map((example) => `  ${commandName()} ${example}`)]
}

const WIDTH = 96

/** Wraps a help paragraph. A line that fits is left unchanged, to keep its indentation. */
function paragraph(text: string): string[] {
  return text.length <= WIDTH ? [text] : wrap(text, WIDTH)
}

function optionLines(label: string, help: string, width: number): string[] {
  const indent = ' '.repeat(width + 4)
  const [first = '', ...rest] = wrap(help, WIDTH - indent.length)
  const head = label.length > width ? [`  ${label}`, indent + first] : [`  ${label.padEnd(width)}  ${first}`]
  return [...head, ...rest.map((line) => indent + line)]
}
