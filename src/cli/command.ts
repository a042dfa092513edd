/** The type of an entry in the command table. */
import type { OptionSpecs, Parsed } from './options.ts'
import type { Output } from './output.ts'

export type CommandGroup =
  | 'local'
  | 'keys'
  | 'coordination'
  | 'objects'
  | 'servers'
  | 'cluster'
  | 'diagnosis'
  | 'storage'
  | 'backup'
  | 'security'
  | 'migration'
  | 'other'

export type Command = {
  readonly name: string
  /** The task under which `skein help` lists it. */
  readonly group: CommandGroup
  readonly summary: string
  /** The usage after `skein NAME`. ` | ` separates forms, which the help prints on separate lines. */
  readonly usage: string
  readonly options: OptionSpecs
  /** True if the flags follow another program's syntax. The command then gets all arguments as positionals. */
  readonly isForeign?: true
  /** Help paragraphs, wrapped when printed. */
  readonly details?: readonly string[]
  /** For a command with several modes, the purpose and an example of each. The help starts with them. */
  readonly modes?: readonly (readonly [purpose: string, example: string])[]
  readonly examples: readonly string[]
  /** Subcommands, such as `run` in `skein lab run`, each with its own help and options. */
  readonly subcommands?: readonly Subcommand[]
  /** The subcommand that takes any other first word. Its name is a placeholder, as in `skein import TABLE`. */
  readonly placeholder?: string
  /** Loads the subcommands lazily; see `withSubcommands`. */
  readonly loadSubcommands?: () => Promise<readonly Subcommand[]>
  /** Chooses the verb if none is given. */
  readonly defaultVerb?: (parsed: Parsed) => string
  /** Runs the command and returns its exit code. A subcommand gets its own name as the first positional argument. */
  run(parsed: Parsed, output: Output): Promise<number> | number
}

export type Subcommand = Pick<
  Command,
  'name' | 'summary' | 'usage' | 'options' | 'isForeign' | 'details' | 'modes' | 'examples' | 'run'
>
