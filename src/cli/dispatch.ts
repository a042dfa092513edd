/** Runs the command that a command line names, and turns errors into messages and exit codes. */
import { describe, describeForPrograms, EXIT, exitCodeOf, usage } from './exit.ts'
import { helpFor, listAll, overview } from './help.ts'
import { createOutput, toJson, type Output } from './output.ts'
import { printable } from './printable.ts'
import { find, resolve, type Resolved } from './resolve.ts'

/** Runs the command line `args` (without node and the script) and resolves with the exit code; never rejects. */
export async function runCommandLine(
  args: readonly string[],
  outputFor: (json: boolean) => Output = createOutput,
): Promise<number> {
  // Detect `--json` before parsing the options, so that a parse error is printed as JSON too.
  const end = args.indexOf('--')
  const output = outputFor((end === -1 ? args : args.slice(0, end)).includes('--json'))
  const [first = 'help', ...rest] = args
  const name = ['--version', '-v', '-V'].includes(first) ? 'version' : first
  let resolved: Resolved | undefined
  try {
    // Reject arguments with U+FFFD: Node.js substitutes it for invalid UTF-8, so the original bytes are lost.
    if (args.some((word) => word.includes('\uFFFD')))
      usage('an argument is not valid UTF-8: give a key as hex digits with --hex, and a value on standard input')
    if (name === 'help' || name === '--help' || name === '-h') {
      print(output, await help(rest, output))
      return args.length === 0 ? EXIT.usage : EXIT.ok
    }
    resolved = await resolve(name, rest)
    return await run(resolved, output)
  } catch (error) {
    const command =
      resolved?.command ??
      (await find(name, rest[0])
        .catch(async () => find(name))
        .catch(() => undefined))
    output.progress(output.json ? toJson(describeForPrograms(error)) : printable(describe(error, command?.name)))
    return exitCodeOf(error)
  }
}

async function help(args: readonly string[], output: Output): Promise<readonly string[]> {
  const [name = 'help', verb] = args.filter((word) => !word.startsWith('-'))
  if (name !== 'help') return helpFor(await find(name, verb), output)
  return args.includes('--all') ? listAll(output) : overview(output)
}

async function run({ command, parsed }: Resolved, output: Output): Promise<number> {
  if (parsed.flag('help')) {
    print(output, helpFor(command, output))
    return EXIT.ok
  }
  const warnings = new Set<string>()
  const onIgnored = (option: string, mode: string): void => {
    const message = `skein ${command.name} ignores --${option} ${mode}`
    if (!output.json && !warnings.has(message)) output.progress(`warning: ${message}`)
    warnings.add(message)
  }
  const code = await command.run({ ...parsed, onIgnored }, output)
  // Only now, because programs expect nothing but the error object on stderr if a command fails.
  if (output.json) for (const message of warnings) output.progress(toJson({ event: 'warning', message }))
  return code
}

function print(output: Output, lines: readonly string[]): void {
  for (const line of lines) output.print(line)
}
