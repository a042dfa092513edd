/** Saves all spaces of a snapshot. One without a quorum must not cost the others their backup, for it may be down for days. */
import { SkeinError } from '../../platform/base/index.ts'
import type { BackupPair } from '../../protocol/wire/index.ts'
import type { BackupContext } from './context.ts'
import { isTargetError } from './deadlines.ts'
import { readManifests, type SavedSpace, type StaleSpace } from './manifest.ts'
import type { Pieces } from './pieces.ts'
import { saveSpace, type SpaceSource } from './spaces.ts'

const UNAVAILABLE: ReadonlySet<string> = new Set(['no-leader', 'timed-out', 'space-elsewhere', 'unreachable'])

/** Whether the cluster cannot serve a space at present. */
const isUnavailable = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && UNAVAILABLE.has(error.code) && !isTargetError(error)

/** Rejects if `default` cannot be saved: it has the users and the catalogue. `onHomePairs` gets its records. */
export async function saveSpaces(
  context: BackupContext,
  pieces: Pieces,
  sources: ReadonlyMap<string, SpaceSource>,
  onHomePairs: (pairs: readonly BackupPair[]) => void,
): Promise<{ readonly spaces: readonly SavedSpace[]; readonly stale: readonly StaleSpace[] }> {
  const spaces: SavedSpace[] = []
  const stale: StaleSpace[] = []
  for (const [name, source] of sources) {
    try {
      spaces.push(
        await saveSpace(context, pieces, name, { source, ...(name === 'default' && { onPairs: onHomePairs }) }),
      )
    } catch (error) {
      if (name === 'default' || !isUnavailable(error)) throw error
      const ofReplica = await saveAnyReplica(context, pieces, name, source)
      // Older versions restore and prune by `spaces` alone, so the space must not disappear from it.
      const saved = ofReplica ?? (await lastSaved(context, name))
      if (saved !== undefined) spaces.push(saved)
      const from = ofReplica !== undefined ? 'replica' : saved !== undefined ? 'earlier-snapshot' : 'nowhere'
      stale.push({ name, from, reason: error.message })
    }
  }
  return { spaces, stale }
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

/** Says what a snapshot has of a space that had no quorum. */
export function describeStale({ name, from, reason }: StaleSpace): string {
  const descriptions = {
    replica: 'is saved from one replica, and may lack its latest writes',
    'earlier-snapshot': 'is saved as it was in the previous snapshot',
    nowhere: 'is not saved',
  }[from]
  return `the space ${name} ${descriptions}: ${reason}`
}
