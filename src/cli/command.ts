/** The type of an entry in the command table. */
import type { OptionSpecs, Parsed } from './options.ts'
import type { Output } from './output.ts'

export type Command = {
  readonly name: string
  readonly group: 'cluster' | 'data' | 'other'
  readonly summary: string
  /** The usage after `skein NAME`. ` | ` separates forms, which the help prints on separate lines. */
  readonly usage: string
  readonly options: OptionSpecs
  /** True if the flags follow another program's syntax. The command then gets all arguments as positionals. */
  readonly isForeign?: true
  /** Help paragraphs, wrapped when printed. */
  readonly details?: readonly string[]
  readonly examples: readonly string[]
  /** Subcommands, such as `run` in `skein lab run`, each with its own help and options. */
  readonly subcommands?: readonly Subcommand[]
  /** Loads the subcommands lazily; see `withSubcommands`. */
  readonly loadSubcommands?: () => Promise<readonly Subcommand[]>
  /** Runs the command and returns its exit code. A subcommand gets its own name as the first positional argument. */
  run(parsed: Parsed, output: Output): Promise<number> | number
}

export type Subcommand = Omit<Command, 'group' | 'subcommands' | 'loadSubcommands'>
