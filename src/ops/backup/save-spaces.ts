/** Saves all spaces of a snapshot. One that has no quorum or is being restored, maybe for days, must not stop the others. */
import { SkeinError } from '../../platform/base/index.ts'
import type { BackupHeader, BackupPair } from '../../protocol/wire/index.ts'
import type { BackupContext } from './context.ts'
import { isTargetError } from './deadlines.ts'
import { readManifests, type SavedSpace, type StaleSpace } from './manifest.ts'
import type { Pieces } from './pieces.ts'
import { PARTLY_RESTORED } from './restore-marker.ts'
import { saveSpace, type SpaceSource } from './spaces.ts'

const UNAVAILABLE: ReadonlySet<string> = new Set([
  'no-leader',
  'timed-out',
  'space-elsewhere',
  'unreachable',
  'restoring',
  // It was deleted since the spaces were listed.
  'space-unknown',
  // The scan of a shard was interrupted inside a large partition key.
  'part-moved',
  'compacted',
])

/** Whether the cluster cannot serve a space at present. */
export const isUnavailable = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && UNAVAILABLE.has(error.code) && !isTargetError(error)

/** Rejects if `default` cannot be saved: it has the users and the catalogue. `onHomePairs` gets its records. */
export async function saveSpaces(
  context: BackupContext,
  pieces: Pieces,
  sources: ReadonlyMap<string, SpaceSource>,
  onHomePairs: (pairs: readonly BackupPair[], header: BackupHeader) => void,
): Promise<{ readonly spaces: readonly SavedSpace[]; readonly stale: readonly StaleSpace[] }> {
  const spaces: SavedSpace[] = []
  const stale: StaleSpace[] = []
  for (const [name, source] of sources) {
    const input = { source, ...(name === 'default' && { onPairs: onHomePairs }) }
    const { saved, staleness } = await saveSpace(context, pieces, name, input).then(
      (current): Outcome => ({ saved: current }),
      async (error: unknown) => {
        if (name === 'default' || !isUnavailable(error)) throw error
        return saveUnavailable(context, pieces, { name, source }, error)
      },
    )
    if (saved !== undefined) spaces.push(saved)
    if (saved?.isPartial === true)
      stale.push({ name, from: 'partial-restore', reason: PARTLY_RESTORED, isRestoring: true })
    else if (staleness !== undefined) stale.push(staleness)
    if (saved?.tear !== undefined) stale.push({ name, from: 'replica', isTorn: true, reason: saved.tear })
  }
  return { spaces, stale }
}

type Outcome = { readonly saved: SavedSpace | undefined; readonly staleness?: StaleSpace }

async function saveUnavailable(
  context: BackupContext,
  pieces: Pieces,
  { name, source }: { readonly name: string; readonly source: SpaceSource },
  error: SkeinError,
): Promise<Outcome> {
  const isRestoring = error.code === 'restoring'
  // A replica that has not seen the restore begin would pass for an empty space.
  const ofReplica = isRestoring ? undefined : await saveAnyReplica(context, pieces, name, source)
  // Older versions restore and prune by `spaces` alone, so the space must not disappear from it.
  const saved = ofReplica ?? (await lastSaved(context, name))
  const from = ofReplica !== undefined ? 'replica' : saved !== undefined ? 'earlier-snapshot' : 'nowhere'
  return { saved, staleness: { name, from, reason: error.message, ...(isRestoring && { isRestoring }) } }
}

async function saveAnyReplica(
  context: BackupContext,
  pieces: Pieces,
  name: string,
  source: SpaceSource,
): Promise<SavedSpace | undefined> {
  try {
    return await saveSpace(context, pieces, name, {
      source: { ...source, minRevision: async () => Promise.resolve(0) },
    })
  } catch (error) {
    if (!isUnavailable(error)) throw error
    return undefined
  }
}

async function lastSaved(context: BackupContext, name: string): Promise<SavedSpace | undefined> {
  const newest = (await readManifests(context)).findLast(({ manifest }) => manifest !== undefined)
  return newest?.manifest?.spaces.find((space) => space.name === name)
}

export const TORN: string = 'may have half of a transaction across shards, because it was saved without a snapshot'

/** Says what a snapshot has of a space or bucket that it could not save whole. */
export function describeStale({ name, bucket, from, reason, isTorn }: StaleSpace): string {
  if (isTorn === true) return `the space ${name} ${TORN}: ${reason}`
  const descriptions = {
    replica: 'is saved from one replica, and may lack its latest writes',
    'earlier-snapshot': 'is saved as it was in the previous snapshot',
    nowhere: 'is not saved',
    'partial-restore': 'is saved with only a part of its data',
  }[from]
  return `the ${bucket === undefined ? `space ${name}` : `bucket ${bucket}`} ${descriptions}: ${reason}`
}
