/** The texts of `skein help` and `skein help COMMAND`. */
import type { Command, Subcommand } from './command.ts'
import { COMMANDS } from './commands.ts'
import { EXIT } from './exit.ts'
import { commandName } from './command-name.ts'
import { COMMON_OPTIONS } from './options.ts'
import { paint, type Output } from './output.ts'
import { wrap } from './wrap.ts'

const GROUPS = [
  ['cluster', 'Cluster'],
  ['data', 'Data'],
  ['other', 'Other'],
] as const

export function overview(output: Output): string[] {
  const skein = commandName()
  const lines = [
    `${paint(output, 'bold', 'skein')}: an etcd-compatible distributed store`,
    '',
    `  ${skein} COMMAND [options]`,
  ]
  const width = Math.max(...COMMANDS.map(({ name }) => name.length)) + 2
  for (const [group, title] of GROUPS) {
    lines.push('', paint(output, 'bold', title))
    for (const command of COMMANDS) {
      if (command.group === group) lines.push(`  ${command.name.padEnd(width)}${command.summary}`)
    }
  }
  return [
    ...lines,
    '',
    `Start with: ${skein} up      More: ${skein} help COMMAND`,
    `Exit codes: ${EXIT.ok} success, ${EXIT.refused} rejected, ${EXIT.notFound} no such key, ${EXIT.usage} usage error, ${EXIT.unreachable} no server or no leader,`,
    `            ${EXIT.unknown} outcome unknown, ${EXIT.removed} removed from its cluster (server),`,
    `            ${EXIT.withoutFiles} objects skipped (backup, restore), ${EXIT.withoutSome} object data missing (backup), ${EXIT.internal} internal error`,
  ]
}

export function helpFor(command: Omit<Command, 'group'>, output: Output): string[] {
  if (command.subcommands !== undefined) return helpForMany(command, command.subcommands, output)
  const options = Object.entries({ ...command.options, ...COMMON_OPTIONS })
    .filter(([, spec]) => spec.hidden !== true)
    .map(([name, spec]) => [`--${name}${spec.value === '' ? '' : ` ${spec.value}`}`, spec.help] as const)
  const width = Math.min(28, Math.max(...options.map(([label]) => label.length)))
  return [
    `${paint(output, 'bold', `skein ${command.name}`)}: ${command.summary}`,
    '',
    ...formsOf(command).map((form) => `  ${commandName()} ${command.name} ${form}`.trimEnd()),
    ...(command.details === undefined ? [] : ['', ...command.details.flatMap(paragraph)]),
    '',
    paint(output, 'bold', 'Options'),
    ...options.flatMap(([label, help]) => optionLines(label, help, width)),
    '',
    ...examplesOf(command, output),
  ]
}

/** Splits a usage string into its alternatives, at each ` | ` that is outside all brackets and parentheses. */
export function formsOf({ usage }: Pick<Command, 'usage'>): string[] {
  const forms: string[] = []
  const isOpen = (form: string): boolean => form.split(/[[(]/).length > form.split(/[\])]/).length
  for (const part of usage.split(' | ')) forms.push(isOpen(forms.at(-1) ?? '') ? `${forms.pop()} | ${part}` : part)
  return forms
}

function helpForMany(command: Omit<Command, 'group'>, subcommands: readonly Subcommand[], output: Output): string[] {
  const { name, summary } = command
  const width = Math.max(...subcommands.map((subcommand) => subcommand.name.length))
  return [
    `${paint(output, 'bold', `skein ${name}`)}: ${summary}`,
    '',
    ...subcommands.flatMap((subcommand) => optionLines(subcommand.name, subcommand.summary, width)),
    '',
    `More: ${commandName()} help ${name} COMMAND`,
    '',
    ...examplesOf(command, output),
  ]
}

function examplesOf({ examples }: Pick<Command, 'examples'>, output: Output): string[] {
  return [paint(output, 'bold', 'Examples'), ...examples.map((example) => `  ${commandName()} ${example}`)]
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
