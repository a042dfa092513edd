/**
 * `skein completion SHELL` prints a script that completes commands and options, generated from the table in
 * `commands.ts`.
 */
import { FAILURES } from '../platform/base/index.ts'
import type { Command } from './command.ts'
import { EXIT, usage } from './exit.ts'
import { COMMON_OPTIONS, type OptionSpec, type OptionSpecs, type Parsed } from './options.ts'
import type { Output } from './output.ts'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
type Shell = (typeof SHELLS)[number]

export function completion(commands: readonly Command[], parsed: Parsed, output: Output): number {
  const [requested, ...rest] = parsed.positionals
  const shell = SHELLS.find((candidate) => candidate === requested)
  if (shell === undefined || rest.length > 0) usage(`skein completion takes one shell: ${SHELLS.join(', ')}`)
  const script = scriptFor(shell, [...commands, HELP])
  if (output.json) output.object({ shell, script })
  else output.print(script)
  return EXIT.ok
}

type CompletedCommand = Pick<Command, 'name' | 'summary' | 'options' | 'subcommands' | 'placeholder'>

/** `skein help` is added by hand: the dispatcher handles it, so it is not in the command table. */
const HELP: CompletedCommand = { name: 'help', summary: 'show all commands, or the options of one', options: {} }

export function scriptFor(shell: Shell, commands: readonly CompletedCommand[]): string {
  switch (shell) {
    case 'bash':
      return bash(commands)
    case 'zsh':
      return zsh(commands)
    case 'fish':
      return fish(commands)
    default:
      return shell satisfies never
  }
}

function optionsOf(command: CompletedCommand): readonly (readonly [name: string, spec: OptionSpec])[] {
  const ofSubcommands = Object.assign({}, ...(command.subcommands ?? []).map(({ options }) => options)) as OptionSpecs
  return Object.entries({ ...ofSubcommands, ...command.options, ...COMMON_OPTIONS }).filter(
    ([, spec]) => spec.hidden !== true,
  )
}

/** Returns the completions for a command's positional argument, if any are known. */
function wordsOf(command: CompletedCommand, commands: readonly CompletedCommand[]): readonly string[] {
  switch (command.name) {
    case 'help':
      return commands.map(({ name }) => name)
    case 'explain':
      return Object.keys(FAILURES)
    case 'completion':
      return SHELLS
    case 'lock':
      return ['list']
    case 'kill':
    case 'pause':
    case 'restart':
      return ['leader']
    default:
      return command.subcommands?.map(({ name }) => name).filter((name) => name !== command.placeholder) ?? []
  }
}

function takesPath(command: CompletedCommand): boolean {
  return command.name === 'keygen' || command.name === 'doctor'
}

function takes(spec: OptionSpec): 'nothing' | 'file' | 'directory' | 'text' {
  if (spec.kind === 'flag') return 'nothing'
  return spec.value === 'FILE' ? 'file' : spec.value === 'DIR' ? 'directory' : 'text'
}

function bash(commands: readonly CompletedCommand[]): string {
  const patterns = (valueKind: 'file' | 'directory' | 'text'): string => {
    const optionPatterns = commands.flatMap((command) =>
      optionsOf(command).flatMap(([name, spec]) => (takes(spec) === valueKind ? [`"${command.name} --${name}"`] : [])),
    )
    return optionPatterns.join(' | ')
  }
  const cases = commands.map((command) => {
    const options = optionsOf(command).map(([name]) => `--${name}`)
    const words = wordsOf(command, commands)
    const path = takesPath(command) ? ' paths=yes' : ''
    return `    ${command.name}) options=${quoted(options.join(' '))} words=${quoted(words.join(' '))}${path} ;;`
  })
  return `# Completes skein in bash. In ~/.bashrc: source <(skein completion bash)
_skein() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD - 1]} options='' words='' paths=''
  COMPREPLY=()
  if [ "$COMP_CWORD" -eq 1 ]; then
    mapfile -t COMPREPLY < <(compgen -W ${quoted(commands.map(({ name }) => name).join(' '))} -- "$word")
    return
  fi
  case "\${COMP_WORDS[1]} $before" in
    ${patterns('file')}) mapfile -t COMPREPLY < <(compgen -f -- "$word"); return ;;
    ${patterns('directory')}) mapfile -t COMPREPLY < <(compgen -d -- "$word"); return ;;
    ${patterns('text')}) return ;;
  esac
  case "\${COMP_WORDS[1]}" in
${cases.join('\n')}
  esac
  case "$word" in
    -*) mapfile -t COMPREPLY < <(compgen -W "$options" -- "$word") ;;
    *)
      if [ -n "$paths" ]; then mapfile -t COMPREPLY < <(compgen -f -- "$word")
      else mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word"); fi ;;
  esac
}
complete -o filenames -F _skein skein ./skein`
}

function zsh(commands: readonly CompletedCommand[]): string {
  const escapeZsh = (text: string): string => text.replaceAll(/[[\]:\\]/g, String.raw`\$&`)
  const argument = (spec: OptionSpec): string => {
    const kind = takes(spec)
    if (kind === 'nothing') return ''
    return `:${escapeZsh(spec.value)}:${kind === 'file' ? '_files' : kind === 'directory' ? '_files -/' : ''}`
  }
  const cases = commands.map((command) => {
    const options = optionsOf(command).map(([name, spec]) =>
      quoted(`--${name}[${escapeZsh(spec.help)}]${argument(spec)}`),
    )
    const words = wordsOf(command, commands)
    const positionalSpec = takesPath(command)
      ? '*:path:_files'
      : words.length > 0
        ? `*:word:(${words.join(' ')})`
        : '*: :'
    return `    ${command.name})\n      _arguments -S ${[...options, quoted(positionalSpec)].join(' \\\n        ')} ;;`
  })
  return `#compdef skein
# Completes skein in zsh. In ~/.zshrc, after compinit: source <(skein completion zsh)
_skein() {
  local -a commands
  commands=(
${commands.map(({ name, summary }) => `    ${quoted(`${name}:${escapeZsh(summary)}`)}`).join('\n')}
  )
  if (( CURRENT == 2 )); then
    _describe command commands
    return
  fi
  local command=$words[2]
  shift words
  (( CURRENT-- ))
  case $command in
${cases.join('\n')}
  esac
}
if [ "$funcstack[1]" = _skein ]; then _skein "$@"; else compdef _skein skein; fi`
}

function fish(commands: readonly CompletedCommand[]): string {
  const lines = commands.flatMap((command) => {
    const completePrefix = `complete -c skein -n ${quoted(`__fish_seen_subcommand_from ${command.name}`)}`
    const words = wordsOf(command, commands)
    return [
      `complete -c skein -n __fish_use_subcommand -a ${command.name} -d ${quoted(command.summary)}`,
      ...(words.length > 0 ? [`${completePrefix} -a ${quoted(words.join(' '))}`] : []),
      ...(takesPath(command) ? [`${completePrefix} -F`] : []),
      ...optionsOf(command).map(([name, spec]) => {
        const kind = takes(spec)
        const value = kind === 'nothing' ? '' : kind === 'file' ? ' -r -F' : kind === 'directory' ? DIRECTORIES : ' -x'
        return `${completePrefix} -l ${name}${value} -d ${quoted(spec.help)}`
      }),
    ]
  })
  return `# Completes skein in fish: skein completion fish > ~/.config/fish/completions/skein.fish\ncomplete -c skein -f\n${lines.join('\n')}`
}

const DIRECTORIES = " -x -a '(__fish_complete_directories)'"

/** Single-quotes text for bash, zsh and fish. An embedded quote becomes `'\''`. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
