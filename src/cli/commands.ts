/** The table of all commands: each one's help text, options and handler. Most entries live beside their handlers. */
import { VERSION } from '../platform/base/index.ts'
import type { Command, Subcommand } from './command.ts'
import { completion } from './completion.ts'
import { EXIT, usage } from './exit.ts'
import { explain } from './explain.ts'
import { ACCESS_KEY_COMMAND, BUCKET_COMMAND, OBJECT_COMMAND } from './data/bucket-commands.ts'
import { FOLLOW_COMMAND } from './follow/command.ts'
import { keygen } from './server/keygen.ts'
import { MIGRATION_COMMANDS } from './migration/commands.ts'
import { SERVER_COMMANDS } from './server/server-commands.ts'
import { CLUSTER_COMMANDS } from './cluster/cluster-commands.ts'
import { SITE_COMMAND } from './site/commands.ts'
import { DATA_COMMANDS } from './data/data-commands.ts'
import { LOCAL_COMMANDS } from './up/local-commands.ts'

/** Loads subcommands on demand: those of `skein lab` import half of all code, which would slow every other command. */
export async function withSubcommands(command: Command): Promise<Command> {
  return command.loadSubcommands === undefined ? command : { ...command, subcommands: await command.loadSubcommands() }
}

async function labCommands(): Promise<readonly Subcommand[]> {
  const { LAB_COMMANDS } = await import('./lab/lab.ts')
  return LAB_COMMANDS
}

export const COMMANDS: readonly Command[] = [
  ...LOCAL_COMMANDS,
  ...SERVER_COMMANDS,
  {
    name: 'keygen',
    group: 'servers',
    summary: 'generate a key that authenticates a cluster’s members, or encrypts backups',
    usage: 'FILE',
    options: {},
    examples: ['keygen cluster-key'],
    run: keygen,
  },
  ...CLUSTER_COMMANDS,
  SITE_COMMAND,
  ...DATA_COMMANDS,
  BUCKET_COMMAND,
  OBJECT_COMMAND,
  ACCESS_KEY_COMMAND,
  FOLLOW_COMMAND,
  ...MIGRATION_COMMANDS,
  {
    name: 'lab',
    group: 'other',
    summary: 'run deterministic simulations and chaos tests, and check histories',
    usage: 'COMMAND',
    options: {},
    loadSubcommands: labCommands,
    examples: ['lab run --seeds 50', 'lab replay skein-failures/kv-17.json', 'lab check history.edn'],
    run: async () => usage(`skein lab needs a subcommand: ${(await labCommands()).map(({ name }) => name).join(', ')}`),
  },
  {
    name: 'completion',
    group: 'other',
    summary: 'print a shell completion script',
    usage: 'bash | zsh | fish',
    options: {},
    details: ['To use it in the current shell: source <(skein completion bash)'],
    examples: ['completion bash', 'completion fish'],
    run: async (parsed, output) => completion(await Promise.all(COMMANDS.map(withSubcommands)), parsed, output),
  },
  {
    name: 'explain',
    group: 'diagnosis',
    summary: 'explain the code of an error or a warning, and how to fix it',
    usage: '[CODE]',
    options: {},
    examples: ['explain no-leader', 'explain'],
    run: explain,
  },
  {
    name: 'version',
    group: 'other',
    summary: 'print the versions of Skein, Node.js and the etcd API',
    usage: '',
    options: {},
    examples: ['version'],
    run(_parsed, output) {
      if (output.json) output.object({ skein: VERSION, node: process.versions.node, etcdApi: '3.5' })
      else output.print(`skein ${VERSION} (Node.js ${process.versions.node}, etcd API 3.5)`)
      return EXIT.ok
    },
  },
]
