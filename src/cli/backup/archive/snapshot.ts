/** Turns restored directories into a backup snapshot, which every mode of `skein restore` can read. */
import type { Client } from '../../../client/index.ts'
import { clusterSource, rescueSource, saveCluster } from '../../../ops/backup/index.ts'
import type { BackupSource, SourceOptions } from '../../../ops/backup/index.ts'
import { openTemporarySorter } from '../../../ops/node/backup/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { nodeChecksums } from '../../../platform/world/node/index.ts'
import type { Parsed } from '../../options.ts'
import type { Output } from '../../output.ts'
import { withDirectories } from '../rescue-directories.ts'
import { lockHolder, targetAt } from '../targets.ts'
import type { Restored } from './download.ts'
import { withPrivateServer } from './private-server.ts'

const RESCUE_TIMEOUT_MS = 60_000

type Use<T> = (world: World, source: Omit<BackupSource, 'owner'>, client: Client) => Promise<T>

export const isSingleServer = (copies: readonly Restored[]): boolean =>
  copies.length === 1 && copies[0]?.isAlone === true

/** A single server's copy has one instant. Those of members are read as the survivors of a rescue. */
export async function withBackupSource<T>(
  host: World,
  copies: readonly [Restored, ...Restored[]],
  output: Output,
  use: Use<T>,
): Promise<T> {
  const options: SourceOptions = {
    checksums: nodeChecksums,
    serializable: !isSingleServer(copies),
    isFromArchives: true,
    format: 'skein',
    servers: async () => [],
    warn: (message) => output.progress(`warning: ${message}`),
  }
  if (isSingleServer(copies))
    return withPrivateServer(host, copies[0], async ({ world, client, objects }) =>
      use(world, { ...(await clusterSource(client, options)), files: objects }, client),
    )
  for (let directories = copies.map(({ directory }) => directory); ;)
    try {
      return await withDirectories(host, directories, RESCUE_TIMEOUT_MS, async (survivors) =>
        use(host, await rescueSource(survivors, options), survivors[0].client),
      )
    } catch (error) {
      // A removed member's archive stays for the retention, and no server starts on it.
      const isRemoval = error instanceof SkeinError && error.code === 'member-removed'
      const others = directories.filter((directory) => !(isRemoval && error.details['directory'] === directory))
      if (others.length === directories.length || others.length === 0) throw error
      directories = others
    }
}

/** The snapshot is encrypted if the archive is. */
export async function saveSnapshot(
  host: World,
  copies: readonly [Restored, ...Restored[]],
  { location, parsed, output }: { readonly location: string; readonly parsed: Parsed; readonly output: Output },
): Promise<void> {
  const openTarget = await targetAt(location, parsed, output)
  return withBackupSource(host, copies, output, async (world, source) => {
    const context = { world, target: await openTarget(world), openSorter: openTemporarySorter }
    await saveCluster(context, { ...source, ...lockHolder(output) })
  })
}
