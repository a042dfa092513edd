/** Prints the next commands to run after a cluster is restored, ready to paste. */
import { quote } from '../../platform/base/index.ts'
import { commandLine } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { S3_OPTIONS } from './s3-settings.ts'

/** The location of a backup that holds more than the space `default`. `at` selects one of its snapshots. */
type RemainingBackup = { readonly place: string; readonly at?: string }

type NewCluster = {
  readonly addresses: readonly string[]
  /** The cluster's directory, if `skein up` runs it. */
  readonly directory?: string
  readonly hasAuth: boolean
  /** The commands that set the old cluster's number of voters and scaling policy. */
  readonly sizeCommands: readonly string[]
}

const givenOptions = (parsed: Parsed, names: readonly string[]): readonly string[] =>
  names.flatMap((name) => {
    const value = parsed.text(name)
    return value === undefined ? [] : [`--${name}`, value]
  })

const quotedCommand = (...words: readonly string[]): string => commandLine(words.map(quote).join(' '))

/** The command by which a cluster takes over the target at `place`, without the options that name the cluster. */
export const adoptCommand = (parsed: Parsed, location: string): string =>
  quotedCommand('backup', 'adopt', location, ...targetOptions(parsed))

/** The given options that another command needs to open the same target. */
export const targetOptions = (parsed: Parsed): readonly string[] =>
  givenOptions(parsed, ['encryption-key-file', ...Object.keys(S3_OPTIONS)])

export function adviseAdoption(output: Output, command: string): void {
  output.print(
    'The target still belongs to the old cluster, and refuses backups of this one. A test copy needs a new target.',
  )
  output.print(`if this cluster replaces the old one, let it continue the backups: ${command}`)
}

export function adviseStart(parsed: Parsed, output: Output): void {
  output.print('do the same for each server of the new cluster, then start them all')
  output.print('add the options that the old servers had, such as --cluster-key-file and those for TLS')
  output.print(
    `start it with: ${quotedCommand('server', ...givenOptions(parsed, ['name', 'data', 'cluster', 'cluster-token']))}`,
  )
}

export function adviseRemaining(
  parsed: Parsed,
  output: Output,
  remaining: RemainingBackup | undefined,
  cluster: NewCluster,
): void {
  const connection = connectionTo(parsed, cluster)
  for (const command of cluster.sizeCommands)
    output.print(`once it runs, size it like the old one: ${quotedCommand(...command.split(' '), ...connection)}`)
  if (remaining === undefined) return
  const { place: location, at } = remaining
  const options = [
    ...(at === undefined ? [] : ['--at', at]),
    ...['no-pause-queues', 'keep-revisions'].filter((name) => parsed.flag(name)).map((name) => `--${name}`),
    ...givenOptions(parsed, ['bump-revision', 'encryption-key-file', ...Object.keys(S3_OPTIONS)]),
  ]
  output.print(
    `once it runs, restore the rest: ${quotedCommand('restore', location, '--all-spaces', ...options, ...connection)}`,
  )
  if (at !== undefined) adviseAdoption(output, [adoptCommand(parsed, location), ...connection.map(quote)].join(' '))
}

/** Builds command lines that reach the new cluster, once it runs. */
export const commandLineFor =
  (parsed: Parsed, cluster: NewCluster) =>
  (words: string): string =>
    quotedCommand(...words.split(' '), ...connectionTo(parsed, cluster))

function connectionTo(parsed: Parsed, { addresses, directory, hasAuth }: NewCluster): readonly string[] {
  const [SKEIN_ENDPOINTS, SKEIN_USER] = ['SKEIN_ENDPOINTS', 'SKEIN_USER'].map((name) => process.env[name]?.trim() ?? '')
  // SKEIN_ENDPOINTS overrides --data, and may still name the old cluster.
  const clusterArgs =
    directory !== undefined && SKEIN_ENDPOINTS === '' ? ['--data', directory] : ['--endpoints', addresses.join(',')]
  const user = hasAuth && SKEIN_USER === '' ? ['--user', 'root'] : []
  return [...clusterArgs, ...user, ...givenOptions(parsed, ['tls-ca', 'tls-cert', 'tls-key'])]
}
