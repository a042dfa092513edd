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
  /** Loads the subcommands lazily; see `withSubcommands`. */
  readonly loadSubcommands?: () => Promise<readonly Subcommand[]>
  /** The verbs of earlier releases, each with the command that it now stands for: `ls` is `object list`. */
  readonly formerVerbs?: Readonly<Record<string, string>>
  /** The forms of earlier releases that do not begin with a verb. */
  readonly formerForms?: {
    /** The options that only those forms have. */
    readonly options?: OptionSpecs
    /** Returns undefined if the command line is not such a form. */
    translate(parsed: Parsed): Translation | undefined
  }
  /** Runs the command and returns its exit code. A subcommand gets its own name as the first positional argument. */
  run(parsed: Parsed, output: Output): Promise<number> | number
}

/** A former form in today's grammar. `flags` are set in addition to the given options. */
export type Translation = {
  readonly verb: string
  readonly words: readonly string[]
  readonly flags?: readonly string[]
}

export type Subcommand = Pick<
  Command,
  'name' | 'summary' | 'usage' | 'options' | 'isForeign' | 'details' | 'modes' | 'examples' | 'run'
> & {
  /** The options of other verbs that 0.6.0 accepted and ignored here. They cause a warning, and all others an error. */
  readonly ignores?: readonly string[]
}
