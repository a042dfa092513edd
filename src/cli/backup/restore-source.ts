/** Opens what `skein restore` reads: a backup file, a directory of them, or a snapshot of a backup target. */
import { connectObjectBackup, type ObjectBackupCalls } from '../../client/index.ts'
import { chooseSnapshot, type BackupContext, type ChosenSnapshot } from '../../ops/backup/index.ts'
import { allSpaceFilesIn } from '../../ops/node/backup-files/index.ts'
import { openTemporarySorter, spacesInFiles, withScratchFile } from '../../ops/node/backup/index.ts'
import { MIN_SKIPPED_REVISIONS, spacesInSnapshot, withQueuesPaused } from '../../ops/restore/index.ts'
import type { Restore, SavedSpaces } from '../../ops/restore/index.ts'
import type { World } from '../../platform/world/index.ts'
import { MAX_REPLICATION_FACTOR } from '../../protocol/wire/index.ts'
import type { CommandSession } from '../client-session.ts'
import { commandLine } from '../command-name.ts'
import { clusterOptions } from '../follow-up.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { printIfNoInstant, WITHOUT_OBJECTS } from './print-summary.ts'
import { cipherOf } from './encryption-key.ts'
import { isIntoSingleServer, isTarget } from './known-target.ts'
import { targetAt } from './targets.ts'

export type Snapshot = ChosenSnapshot & { readonly context: BackupContext }

export type RestoreSource = {
  /** The path or URL, as the operator gave it. */
  readonly place: string
  readonly saved: SavedSpaces
  readonly snapshot?: Snapshot
}

/** `resumed` is the snapshot of an interrupted restore, which is used unless `--at` names another. */
export async function openSource(
  world: World,
  location: string,
  parsed: Parsed,
  output: Output,
  resumed?: string,
): Promise<RestoreSource> {
  const asAsked = (saved: SavedSpaces): SavedSpaces =>
    pausesQueues(parsed) ? withQueuesPaused(world, saved, withScratchFile) : saved
  if (!isTarget(location)) {
    const inFiles = spacesInFiles(location, await cipherOf(parsed))
    // One backup file, or etcd's data, is a whole store that has only the space `default`.
    const isOneSpace = isIntoSingleServer(parsed) && allSpaceFilesIn(location).length === 0
    const saved = asAsked(isOneSpace ? { ...inFiles, others: () => [] } : inFiles)
    if (parsed.text('space') === undefined) await printIfNoInstant(location, output)
    if ((parsed.flag('whole-cluster') || parsed.flag('all-spaces')) && !output.json) output.print(WITHOUT_OBJECTS)
    return { place: location, saved }
  }
  const openTarget = await targetAt(location, parsed, output)
  const context = { world, target: await openTarget(world), openSorter: openTemporarySorter }
  // Choose the snapshot only once: the old cluster may still be writing newer ones to the same target.
  const chosen = await chooseSnapshot(context, {
    at: parsed.text('at') ?? resumed,
    needsObjects:
      parsed.flag('all-spaces') ||
      parsed.flag('whole-cluster') ||
      ['bucket', 'up-data'].some((option) => parsed.text(option) !== undefined) ||
      isIntoSingleServer(parsed),
    space: parsed.text('space'),
    bucket: parsed.text('bucket'),
    warn: (line) => output.progress(line),
  })
  if (!output.json) output.print(`from the snapshot ${chosen.name}:`)
  return {
    place: location,
    saved: asAsked(spacesInSnapshot(context, chosen, withScratchFile)),
    snapshot: { ...chosen, context },
  }
}

// A cluster that follows its etcd catches up with it, so nothing is turned back.
export const pausesQueues = (parsed: Parsed): boolean => !parsed.flag('no-pause-queues') && !parsed.flag('follow')

/** The least number of revisions to skip, or 0 to keep them. */
export function bumpOf(parsed: Parsed): number {
  if (parsed.flag('keep-revisions') || parsed.flag('follow')) return 0
  return Math.max(MIN_SKIPPED_REVISIONS, parsed.number('bump-revision', 0, 2 ** 50) ?? 0)
}

export const lacksObjects = ({ snapshot }: RestoreSource): boolean =>
  snapshot !== undefined && snapshot.manifest.files === undefined

type Options = Pick<Restore, 'copies' | 'bumpRevision' | 'commandLine' | 'allowsPublic'>

export const restoreOptions = (parsed: Parsed): Options => ({
  copies: parsed.number('replicas', 1, MAX_REPLICATION_FACTOR),
  bumpRevision: bumpOf(parsed),
  allowsPublic: parsed.flag('allow-public'),
  commandLine: (words) => commandLine(words) + clusterOptions(parsed),
})

/** Calls `use` with all that a restore into a running cluster needs. */
export function withRestore<T>(
  restoreBase: Options & Pick<Restore, 'client' | 'output' | 'onInexact'>,
  session: CommandSession,
  { saved, snapshot }: RestoreSource,
  use: (restore: Restore) => Promise<T>,
): Promise<T> {
  const { addresses } = session.endpoints
  const connectAs: Restore['connectAs'] = (auth) => session.connect({ ...session.options, endpoints: addresses, auth })
  const restore = { ...restoreBase, world: session.world, addresses, connectAs, saved }
  const savedObjects = snapshot?.manifest.files
  if (snapshot === undefined || savedObjects === undefined) return use({ ...restore, objects: undefined })
  return withObjectCalls(session, async (calls) =>
    use({ ...restore, objects: { context: snapshot.context, calls, saved: savedObjects } }),
  )
}

export async function withObjectCalls<T>(
  { world, endpoints, options }: CommandSession,
  use: (calls: ObjectBackupCalls) => Promise<T>,
): Promise<T> {
  const calls = connectObjectBackup(world, { ...options, endpoints: endpoints.addresses })
  try {
    return await use(calls)
  } finally {
    calls.close()
  }
}
