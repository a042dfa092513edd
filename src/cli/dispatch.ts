/** Finds the command that a command line names, runs it, and turns errors into messages and exit codes. */
import { nearest } from '../platform/base/index.ts'
import type { GuardedParsed } from './client-session.ts'
import type { Command } from './command.ts'
import { COMMANDS, withSubcommands } from './commands.ts'
import { describe, describeForPrograms, EXIT, exitCodeOf, usage } from './exit.ts'
import { helpFor, overview } from './help.ts'
import { levelGuard, terminalConfirm } from './feature-level-guard.ts'
import { levelNeedOf } from './feature-level-needs.ts'
import { parseOptions } from './options.ts'
import { createOutput, toJson, type Output } from './output.ts'
import { printable } from './printable.ts'

/** Runs the command line `args` (without node and the script) and resolves with the exit code; never rejects. */
export async function runCommandLine(
  args: readonly string[],
  outputFor: (json: boolean) => Output = createOutput,
): Promise<number> {
  // Detect `--json` before parsing the options, so that a parse error is printed as JSON too.
  const end = args.indexOf('--')
  const output = outputFor((end === -1 ? args : args.slice(0, end)).includes('--json'))
  try {
    return await run(args, output)
  } catch (error) {
    const [name, next] = args
    const command = COMMANDS.find((candidate) => candidate.name === name)
    const { subcommands } = command === undefined ? {} : await withSubcommands(command)
    const subcommand = subcommands?.find((candidate) => candidate.name === next)
    const fullName = subcommand === undefined ? command?.name : `${name} ${subcommand.name}`
    output.progress(output.json ? toJson(describeForPrograms(error)) : printable(describe(error, fullName)))
    return exitCodeOf(error)
  }
}

async function run(args: readonly string[], output: Output): Promise<number> {
  const [name = 'help', ...rest] = args
  if (name === '--version' || name === '-v' || name === '-V') return run(['version', ...rest], output)
  // Reject arguments with U+FFFD: Node.js substitutes it for invalid UTF-8, so the original bytes are lost.
  if (args.some((word) => word.includes('\uFFFD')))
    usage('an argument is not valid UTF-8: give a key as hex digits with --hex, and a value on standard input')
  if (name === 'help' || name === '--help' || name === '-h') {
    const [fullName, subcommand] = rest.filter((word) => !word.startsWith('-'))
    print(
      output,
      fullName === undefined || fullName === 'help'
        ? overview(output)
        : helpFor(await find(fullName, subcommand), output),
    )
    return args.length === 0 ? EXIT.usage : EXIT.ok
  }
  const command = await find(name, rest[0])
  const parsed = parseOptions(command.name, command.isForeign === true ? passThrough(rest) : rest, command.options)
  if (parsed.flag('help')) {
    print(output, helpFor(command, output))
    return EXIT.ok
  }
  const levelNeed = levelNeedOf(command.name, parsed)
  if (levelNeed === undefined) return command.run(parsed, output)
  const confirm = parsed.flag('yes') ? undefined : terminalConfirm(output)
  const guarded: GuardedParsed = { ...parsed, guard: levelGuard(levelNeed, output, confirm) }
  return command.run(guarded, output)
}

/** Passes arguments in another program's syntax through as positionals, except for `--help` and `--json`. */
const passThrough = (words: readonly string[]): readonly string[] =>
  words.some((word) => /^--?h(?:elp)?$/.test(word)) ? ['--help'] : ['--', ...words.filter((word) => word !== '--json')]

/** Looks up a command by name, or its subcommand if `next`, the following argument, names one. */
async function find(name: string, next?: string): Promise<Omit<Command, 'group'>> {
  const command = COMMANDS.find((candidate) => candidate.name === name)
  if (command === undefined) {
    if (name.startsWith('-')) usage(`the command comes first: skein COMMAND ${name}`)
    return rejectUnknown(name, COMMANDS)
  }
  const found = await withSubcommands(command)
  if (found.subcommands === undefined || next === undefined || next.startsWith('-')) return found
  const subcommand =
    found.subcommands.find((subcommand) => subcommand.name === next) ??
    rejectUnknown(`${name} ${next}`, found.subcommands, `${name} `)
  return {
    ...subcommand,
    name: `${name} ${subcommand.name}`,
    examples: subcommand.examples.map((example) => `${name} ${example}`),
  }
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

function print(output: Output, lines: readonly string[]): void {
  for (const line of lines) output.print(line)
}
