/** Creates the data directories of a new cluster from a backup of the space `default`. */
import { existsSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { BackupSummary } from '../../../cluster/member/index.ts'
import { restoreServer } from '../../../cluster/member/index.ts'
import { refuse, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { addressesOf, completed, openClusterDirectory, serverAddress, serverName } from '../supervisor/index.ts'

type ServerRestore = Parameters<typeof restoreServer>[1]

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
  wanted: Parameters<typeof openClusterDirectory>[2],
  backup: Pick<ServerRestore, 'file' | 'bumpRevision' | 'follows'>,
): Promise<{ readonly summary: BackupSummary; readonly addresses: readonly string[] }> {
  const local = await openClusterDirectory(world, directory, wanted)
  try {
    if (local.found)
      refuse('already-exists', `${directory} already holds a cluster`, 'Choose a new directory with --up-data.')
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
