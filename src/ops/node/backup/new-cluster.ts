/** Creates the data directories of a new cluster from a backup of the space `default`. */
import { randomUUID } from 'node:crypto'
import { accessSync, constants, existsSync, rmSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { checkServerRestore, restoreServer, type BackupSummary } from '../../../cluster/member/index.ts'
import { refuse, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { unwritable } from '../index.ts'
import {
  DEFAULT_PORT,
  DEFAULT_SERVERS,
  readClusterFile,
  rejectForeignFiles,
  addressesOf,
  completed,
  openClusterDirectory,
  serverAddress,
  serverName,
} from '../supervisor/index.ts'

type ServerRestore = Parameters<typeof restoreServer>[1]

type LocalCluster = { readonly summary: BackupSummary; readonly addresses: readonly string[] }

/** Rejects if `restoreDataDirectory` would, and writes nothing. */
export async function checkDataDirectory(world: World, options: ServerRestore): Promise<BackupSummary> {
  rejectUnwritable(options.dataDirectory)
  return completed<BackupSummary>((done) => checkServerRestore(world, options, done))
}

/** Checks the directory or, if it does not exist yet, its nearest ancestor that does. */
function rejectUnwritable(directory: string): void {
  let existing = resolve(directory)
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing)
  try {
    accessSync(existing, constants.W_OK)
  } catch (error) {
    unwritable(directory, error)
  }
  if (!statSync(existing).isDirectory()) unwritable(directory, { code: 'ENOTDIR' })
}

const rejectCluster = (directory: string): never =>
  refuse('already-exists', `${directory} already holds a cluster`, 'Choose a new directory with --up-data.')

/** Rejects if `restoreLocalCluster` would, and writes nothing. */
export async function checkLocalCluster(
  world: World,
  directory: string,
  { servers = DEFAULT_SERVERS, port = DEFAULT_PORT }: Parameters<typeof openClusterDirectory>[2],
  { file }: Pick<ServerRestore, 'file'>,
): Promise<LocalCluster> {
  if (readClusterFile(directory) !== undefined) rejectCluster(directory)
  rejectUnwritable(directory)
  if (existsSync(directory)) rejectForeignFiles(directory)
  const addresses = addressesOf({ servers, port })
  const cluster = addresses.map((address, i) => ({ name: serverName(i), address }))
  const name = serverName(0)
  // The real token is random, so the new cluster cannot have the id of the old one.
  const options = { file, dataDirectory: join(resolve(directory), name), name, cluster, clusterToken: randomUUID() }
  return { summary: await checkDataDirectory(world, options), addresses }
}

/** Creates one server's data directory. If that fails, a directory that did not exist before is removed. */
export async function restoreDataDirectory(world: World, options: ServerRestore): Promise<BackupSummary> {
  const existed = existsSync(options.dataDirectory)
  return completed<BackupSummary>((done) => restoreServer(world, options, done)).catch((error: unknown) => {
    if (!existed && !belongsToAnotherServer(error)) rmSync(options.dataDirectory, { recursive: true, force: true })
    throw error
  })
}

const belongsToAnotherServer = (error: unknown): boolean =>
  error instanceof SkeinError && (error.code === 'data-in-use' || error.code === 'already-exists')

/** Creates the directory of a cluster for `skein up`. If that fails, it removes what it has created. */
export async function restoreLocalCluster(
  world: World,
  directory: string,
  settings: Parameters<typeof openClusterDirectory>[2],
  backup: Pick<ServerRestore, 'file' | 'bumpRevision' | 'follows'>,
): Promise<LocalCluster> {
  const local = await openClusterDirectory(world, directory, settings)
  try {
    if (local.found) rejectCluster(directory)
    const cluster = addressesOf(local).map((_, i) => ({ name: serverName(i), address: serverAddress(local, i) }))
    let summary: BackupSummary | undefined
    try {
      for (const { name } of cluster) {
        const dataDirectory = join(resolve(directory), name)
        const options = { ...backup, dataDirectory, name, cluster, clusterToken: local.token }
        summary = await completed<BackupSummary>((done) => restoreServer(world, options, done))
      }
      // Write `cluster.json` last, so that a partly restored directory is not taken for a cluster.
      await local.save()
    } catch (error) {
      local.undo()
      throw error
    }
    return { summary: summary as BackupSummary, addresses: cluster.map(({ address }) => address) }
  } finally {
    local.release()
  }
}
