/** `skein restore`: creates a new cluster from a backup, or restores spaces and objects into a running one. */
import { readdirSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { BackupSummary } from '../../cluster/member/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import {
  allSpaceFilesIn,
  count,
  fileOfSpace,
  requireFile,
  summaryOf,
  withDisk,
} from '../../ops/node/backup-files/index.ts'
import { printSummary, printEtcdSummary } from './print-summary.ts'
import type { Catalogue, EtcdFileSummary } from '../../ops/node/backup/index.ts'
import { CLIENT_OPTIONS } from '../client-session.ts'
import {
  addressesOf,
  completed,
  openClusterDirectory,
  serverAddress,
  serverName,
} from '../../ops/node/supervisor/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import { flag, formerly, option } from '../options.ts'
import type { Output } from '../output.ts'
import { checkSelection, isTarget } from './known-target.ts'
import type { NewCluster, Rest } from './restore-advice.ts'
import { adviseBump, adviseRest, adviseStart } from './restore-advice.ts'
import type { SpacesSource } from './restore-space.ts'
import { S3_OPTIONS } from './s3-settings.ts'
import { parseCluster, readClusterKey } from '../server/server.ts'

export const RESTORE_OPTIONS: OptionSpecs = {
  ...CLIENT_OPTIONS,
  space: option('NAME', 'restore into this space of a running cluster, created if missing (default: none)'),
  'all-spaces': flag('restore every space except default from a directory written by skein backup --all-spaces'),
  replicas: formerly(
    'copies',
    option('N', 'with --space or --all-spaces: number of replicas of a new space (default: as in the backup, else 3)'),
  ),
  data: option('DIR', 'create one server’s data directory, for skein server --data DIR (default: none)'),
  name: option('NAME', 'this server’s name in --cluster (required with --data)'),
  cluster: option(
    'S1=HOST:PORT,…',
    'all members of the new cluster; the same list on each server (required with --data)',
  ),
  'cluster-token': option(
    'TEXT',
    'with --data: token of the new cluster; pass the same one to skein server (default: empty)',
  ),
  'up-data': option('DIR', 'create a whole local cluster, for skein up --data DIR (default: none)'),
  servers: option('N', 'with --up-data: number of servers (default 5)'),
  port: option('PORT', 'with --up-data: port of the first server; the others use the following ports (default 7701)'),
  ...S3_OPTIONS,
  at: option(
    'SNAPSHOT',
    'snapshot of a --files backup to restore, as named by skein backup list (default: the newest)',
  ),
  bucket: option('NAME', 'restore this bucket of a --files backup into a running cluster (default: none)'),
  prefix: option('TEXT', 'with --bucket: only objects with this key prefix (default: all)'),
  file: option('NAME', 'with --bucket: only the object with this key (default: all)'),
  to: option('BUCKET', 'with --bucket: destination bucket (default: the same name)'),
  force: flag('overwrite existing objects'),
  'cluster-key-file': option(
    'FILE',
    'with --up-data: the old cluster’s key, which keeps access keys and auth tokens valid (default: a new key)',
  ),
  follow: flag('with an etcd snapshot: prepare the new cluster to follow that etcd; see skein help follow'),
  'bump-revision': option(
    'N',
    'number of revisions to add in a new cluster or a strong space; earlier revisions are compacted (default: none)',
  ),
}

export async function restore(parsed: Parsed, output: Output): Promise<number> {
  if (
    parsed.flag('follow') &&
    ['space', 'all-spaces', 'bump-revision', 'bucket'].some(
      (name) => parsed.text(name) !== undefined || parsed.flag(name),
    )
  )
    usage('--follow makes a cluster with the revisions of the etcd: give it with --up-data or --data alone')
  const [file, ...more] = parsed.positionals
  if (file === undefined || more.length > 0) usage('skein restore takes one backup file')
  checkSelection(parsed, file)
  const isIntoSpaces = parsed.flag('all-spaces') || parsed.text('space') !== undefined
  if (!isTarget(file)) {
    const readCatalogue = async (): Promise<Catalogue> =>
      (await import('../../ops/node/backup/index.ts')).catalogueIn(file)
    if (isIntoSpaces) return restoreIntoSpaces(parsed, output, { path: file, readCatalogue })
    const hasOthers = allSpaceFilesIn(file).some(({ name }) => name !== 'default')
    return createCluster(parsed, output, fileOfSpace(file, 'default'), hasOthers ? { place: file } : undefined)
  }
  const { chooseSnapshot, restoreSavedObjects, withSavedSpaces } = await import('./restore-objects.ts')
  const { targetAt } = await import('./targets.ts')
  const open = targetAt(file, parsed, output)
  // Choose the backup snapshot only once: the old cluster may still be writing newer ones to the same target.
  const chosen = await chooseSnapshot(parsed, output, open)
  const from = { open, chosen, output }
  if (!output.json) output.print(`from the snapshot ${chosen.name}:`)
  if (parsed.text('bucket') !== undefined) return restoreSavedObjects(parsed, output, from)
  const only = (name: string) => (space: string) => space === name
  if (!isIntoSpaces)
    return withSavedSpaces(from, only('default'), async (directory) =>
      createCluster(parsed, output, fileOfSpace(directory, 'default'), { place: file, at: chosen.name }),
    )
  const { catalogueIn } = await import('../../ops/node/backup/index.ts')
  if (!parsed.flag('all-spaces')) {
    const readCatalogue = async (): Promise<Catalogue> => {
      let catalogue: Catalogue = new Map()
      await withSavedSpaces(from, only('default'), async (directory) => {
        catalogue = await catalogueIn(directory)
        return EXIT.ok
      })
      return catalogue
    }
    return withSavedSpaces(from, only(parsed.text('space') ?? ''), async (path) =>
      restoreIntoSpaces(parsed, output, { path, readCatalogue }),
    )
  }
  let catalogue: Catalogue = new Map()
  const spaces = await withSavedSpaces(
    from,
    () => true,
    async (path) => {
      catalogue = await catalogueIn(path)
      return restoreIntoSpaces(parsed, output, { path, readCatalogue: async () => Promise.resolve(catalogue) })
    },
  )
  // S3 objects are restored even if the backup of a space is damaged.
  const files = await restoreSavedObjects(parsed, output, from, catalogue.get(OBJECT_METADATA_SPACE)?.[0])
  return spaces === EXIT.ok ? files : spaces
}

async function restoreIntoSpaces(parsed: Parsed, output: Output, source: SpacesSource): Promise<number> {
  const { restoreSpaces } = await import('./restore-space.ts')
  requireFile(source.path)
  return restoreSpaces(parsed, output, source, bumpOf(parsed))
}

async function createCluster(parsed: Parsed, output: Output, file: string, rest: Rest | undefined): Promise<number> {
  const bumpRevision = bumpOf(parsed)
  const upData = parsed.text('up-data')
  if (upData === undefined && parsed.text('cluster-key-file') !== undefined)
    usage('--cluster-key-file goes with --up-data; skein server takes it as well')
  const { withBackup } = await import('../../ops/node/backup/index.ts')
  return withDisk(async (world) => {
    const advise = async (cluster: Omit<NewCluster, 'hasAuth'>): Promise<number> => {
      if (output.json) return EXIT.ok
      if (upData === undefined) adviseStart(parsed, output)
      else output.print(`start it with: ${commandLine('up', upData)}`)
      if (bumpRevision === 0) adviseBump(output)
      if (rest === undefined) return EXIT.ok
      const { describeBackup } = await import('../../ops/node/backup/index.ts')
      const { users } = await describeBackup(world, resolve(file))
      const hasAuth = users.some((one) => one.type === 'auth' && one.auth.isEnabled)
      adviseRest(parsed, output, rest, { ...cluster, hasAuth })
      return EXIT.ok
    }
    if (upData !== undefined) {
      for (const name of ['data', 'name', 'cluster', 'cluster-token'])
        if (parsed.text(name) !== undefined) usage(`--${name} cannot be used with --up-data`)
      requireFile(file)
      return advise(
        await withBackup(file, async (backup, etcd) =>
          restoreCluster(world, parsed, output, { backup, etcd, directory: upData }),
        ),
      )
    }
    const need = (name: string): string => parsed.text(name) ?? usage(`skein restore needs --${name}, or --up-data DIR`)
    const dataDirectory = resolve(need('data'))
    const clusterToken = parsed.text('cluster-token')
    const { restoreServer } = await import('../../cluster/member/index.ts')
    const options = {
      dataDirectory,
      name: need('name'),
      cluster: parseCluster('cluster', need('cluster')),
      ...(clusterToken !== undefined && { clusterToken }),
      bumpRevision,
      follows: parsed.flag('follow'),
    }
    requireFile(file)
    const before = isThere(dataDirectory)
    const { level } = await withBackup(file, async (backup, etcd) => {
      const given = { ...options, file: resolve(backup) }
      const summary = await completed<BackupSummary>((done) => restoreServer(world, given, done)).catch(
        (error: unknown) => {
          if (!before && !belongsToAnotherServer(error)) rmSync(dataDirectory, { recursive: true, force: true })
          throw error
        },
      )
      printRestored(output, need('data'), `made: ${options.name} of a new cluster`, summary, etcd)
      return summary
    })
    return advise({ addresses: options.cluster.map(({ address }) => address), level })
  })
}

function printRestored(
  output: Output,
  what: string,
  how: string,
  summary: BackupSummary,
  etcd: EtcdFileSummary | undefined,
): number {
  return etcd === undefined
    ? printSummary(output, what, summary, how)
    : printEtcdSummary(output, what, how, etcd, summary)
}

function bumpOf(parsed: Parsed): number {
  return parsed.number('bump-revision', 0, 2 ** 50) ?? 0
}

async function restoreCluster(
  world: World,
  parsed: Parsed,
  output: Output,
  {
    backup,
    etcd,
    directory,
  }: { readonly backup: string; readonly etcd?: EtcdFileSummary | undefined; readonly directory: string },
): Promise<Omit<NewCluster, 'hasAuth'>> {
  const bumpRevision = bumpOf(parsed)
  // Verify the backup before creating anything: a wrong file is the most common error.
  if (etcd === undefined) await summaryOf(backup)
  const keyFile = parsed.text('cluster-key-file')
  const wanted = {
    servers: parsed.number('servers', 1, 15),
    port: parsed.number('port', 1, 65_535),
    key: keyFile === undefined ? undefined : readClusterKey(keyFile),
  }
  const cluster = await openClusterDirectory(world, directory, wanted)
  try {
    if (cluster.found) {
      const hint = 'Choose a new directory with --up-data.'
      refuse('already-exists', `${directory} holds a cluster already`, hint)
    }
    const { restoreServer } = await import('../../cluster/member/index.ts')
    const members = addressesOf(cluster).map((_, i) => ({ name: serverName(i), address: serverAddress(cluster, i) }))
    let summary: BackupSummary | undefined
    try {
      for (const { name } of members) {
        const options = { file: resolve(backup), dataDirectory: join(resolve(directory), name), name, cluster: members }
        summary = await completed<BackupSummary>((done) =>
          restoreServer(
            world,
            { ...options, clusterToken: cluster.token, bumpRevision, follows: parsed.flag('follow') },
            done,
          ),
        )
      }
      // Write `cluster.json` last, so that a partly restored directory is not taken for a cluster.
      await cluster.save()
    } catch (error) {
      cluster.undo()
      throw error
    }
    const how = `made: ${count(members.length, 'server')} of a new cluster`
    const restored = summary as BackupSummary
    printRestored(output, directory, how, restored, etcd)
    return { addresses: members.map(({ address }) => address), directory, level: restored.level }
  } finally {
    cluster.release()
  }
}

/** Whether the data directory belongs to another server, and so must not be cleaned up. */
function belongsToAnotherServer(error: unknown): boolean {
  return error instanceof SkeinError && (error.code === 'data-in-use' || error.code === 'already-exists')
}

function isThere(directory: string): boolean {
  try {
    readdirSync(directory)
    return true
  } catch {
    return false
  }
}
