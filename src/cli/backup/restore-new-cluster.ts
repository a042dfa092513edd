/** `skein restore FILE --up-data DIR` and `--data DIR`: creates the data directories of a new cluster. */
import { resolve } from 'node:path'
import type { BackupSummary } from '../../cluster/member/index.ts'
import { sizeCommands } from '../../ops/backup/index.ts'
import { allSpaceFilesIn, summaryOf } from '../../ops/node/backup-files/index.ts'
import { count } from '../../ops/health/index.ts'
import { backlogField, backlogOf, describeBackup, printBacklog, revisionsToSkip } from '../../ops/restore/index.ts'
import {
  checkDataDirectory,
  checkLocalCluster,
  restoreDataDirectory,
  restoreLocalCluster,
} from '../../ops/node/backup/index.ts'
import type { World } from '../../platform/world/index.ts'
import { commandLine } from '../command-name.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { parseCluster, readClusterKey } from '../server/server.ts'
import { printEtcdSummary, printSummary } from './print-summary.ts'
import { adviseRemaining, adviseStart, commandLineFor } from './restore-advice.ts'
import { NOTHING_CHANGED } from './restore-plan.ts'
import { bumpOf, type RestoreSource } from './restore-source.ts'

type Created = {
  readonly directory: string
  /** What was created, such as `3 servers`. */
  readonly what: string
  readonly summary: BackupSummary
  readonly addresses: readonly string[]
}
type Create = (file: string) => Promise<Created>

export async function createCluster(
  world: World,
  parsed: Parsed,
  output: Output,
  { place: location, saved, snapshot }: RestoreSource,
): Promise<number> {
  const upData = parsed.text('up-data')
  const create = upData === undefined ? oneServer(world, parsed) : localCluster(world, parsed, upData)
  const hasOtherSpaces = (snapshot?.manifest.spaces ?? allSpaceFilesIn(location)).some(({ name }) => name !== 'default')
  const hasOtherData = hasOtherSpaces || (snapshot?.manifest.files?.count ?? 0) > 0
  // A snapshot may also have empty buckets and access keys.
  const hasRemaining = hasOtherSpaces || snapshot !== undefined
  return saved.withFile('default', async (file, etcd) => {
    const { keys, users, size, backlog, needsSharedUsers } = await describeBackup(world, file)
    if (needsSharedUsers && !parsed.flag('allow-public'))
      refuse(
        'invalid-request',
        `the users of default protected the space in ${location}, and a new cluster would have none`,
        'Restore it into a cluster with users with --space NAME, or add --allow-public.',
      )
    const { directory, what, summary, addresses } = await create(file)
    const cluster = {
      addresses,
      hasAuth: users.some((user) => user.type === 'auth' && user.auth.isEnabled),
      sizeCommands: sizeCommands(size),
      ...(upData !== undefined && { directory }),
    }
    const isDryRun = parsed.flag('dry-run')
    const queues = backlog.map(backlogOf)
    const withQueues: Output = {
      ...output,
      object: (fields) => output.object({ ...(fields as object), ...backlogField(queues) }),
    }
    const action = `made: ${what} of a new cluster`
    if (isDryRun && output.json)
      withQueues.object({ dryRun: true, space: 'default', file: location, path: 'directory', directory, keys })
    else if (isDryRun) output.print(`${directory} would be ${action}, with ${count(keys, 'key')} in default`)
    else if (etcd === undefined) printSummary(withQueues, directory, summary, action)
    else printEtcdSummary(withQueues, directory, action, etcd, summary)
    const reporting = {
      output,
      isDryRun,
      commandLine: commandLineFor(parsed, cluster),
      pausesQueues: saved.pausesQueues === true,
    }
    // With --data, this is one of several commands that are known to be needed.
    const isPartial = upData !== undefined && !isDryRun && hasOtherData
    const doneCode = isPartial ? EXIT.withoutSome : EXIT.ok
    const exitCode = printBacklog(reporting, [{ space: 'default', queues }]) ? doneCode : EXIT.refused
    if (isDryRun && !output.json) output.print(NOTHING_CHANGED)
    if (isDryRun || output.json) return exitCode
    if (upData === undefined) adviseStart(parsed, output)
    else output.print(`start it with: ${commandLine('up', upData)}`)
    adviseRemaining(
      parsed,
      output,
      hasRemaining ? { place: location, ...(snapshot && { at: snapshot.name }) } : undefined,
      cluster,
    )
    return exitCode
  })
}

const skipAfter = ({ revision }: BackupSummary, world: World, parsed: Parsed): number =>
  revisionsToSkip(revision, bumpOf(parsed), world.clock.wallMs())

function oneServer(world: World, parsed: Parsed): Create {
  if (parsed.text('cluster-key-file') !== undefined)
    usage('--cluster-key-file cannot be used with --cluster: give it to skein server')
  const requiredOption = (name: string): string =>
    parsed.text(name) ?? usage(`skein restore needs --${name}, or --up-data DIR, or --whole-cluster`)
  const directory = requiredOption('data')
  const clusterToken = parsed.text('cluster-token')
  const options = {
    dataDirectory: resolve(directory),
    name: requiredOption('name'),
    cluster: parseCluster('cluster', requiredOption('cluster')),
    ...(clusterToken !== undefined && { clusterToken }),
    follows: parsed.flag('follow'),
  }
  const addresses = options.cluster.map(({ address }) => address)
  return async (file) => {
    // Each server of a cluster is restored by a command of its own, and their clocks would give different revisions.
    const bumpRevision = addresses.length > 1 ? bumpOf(parsed) : skipAfter(await summaryOf(file), world, parsed)
    const summary = await (parsed.flag('dry-run') ? checkDataDirectory : restoreDataDirectory)(world, {
      ...options,
      bumpRevision,
      file,
    })
    return { directory, what: options.name, summary, addresses }
  }
}

function localCluster(world: World, parsed: Parsed, directory: string): Create {
  for (const name of ['data', 'name', 'cluster', 'cluster-token'])
    if (parsed.text(name) !== undefined) usage(`--${name} cannot be used with --up-data`)
  const keyFile = parsed.text('cluster-key-file')
  const clusterSettings = {
    servers: parsed.number('servers', 1, 15),
    port: parsed.number('port', 1, 65_535),
    key: keyFile === undefined ? undefined : readClusterKey(keyFile),
  }
  return async (file) => {
    // Verify the backup before creating anything: a wrong file is the most common error.
    const options = { bumpRevision: skipAfter(await summaryOf(file), world, parsed), follows: parsed.flag('follow') }
    const create = parsed.flag('dry-run') ? checkLocalCluster : restoreLocalCluster
    const { summary, addresses } = await create(world, directory, clusterSettings, { ...options, file })
    return { directory, what: count(addresses.length, 'server'), summary, addresses }
  }
}
