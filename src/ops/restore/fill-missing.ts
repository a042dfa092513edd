/**
 * Restores what a rescue backup lacked from an older backup, and nothing else: the rest of that backup would bring back
 * the spaces, keys and objects that were deleted since.
 */
import { EMPTY, SkeinError } from '../../platform/base/index.ts'
import { covers, type BackupPair, type MissingPart, type ShardBounds } from '../../protocol/wire/index.ts'
import { isShardedKey, restoreShardedPairs } from '../backup/formats/index.ts'
import { isDamage, storedName, type RestoreOptions } from '../backup/index.ts'
import { count } from '../health/index.ts'
import { awaitParts, type AwaitedParts } from './missing-parts.ts'
import { checkObjects, isComplete, previewObjects, restoreAllObjects, type RestoredObjects } from './objects.ts'
import { rejectIfReplaced, restorePairs } from './space-backup.ts'
import { previewSpace, type SpaceRestore } from './space.ts'
import type { PlannedSpace, Restore, RestorePlan, SpacesRestore } from './spaces.ts'
import { firstRefusal, planSpaces, tryRestoreSpace, withCatalogue, withSpace } from './spaces.ts'
import type { SpacePlan } from './plan.ts'

export type Filling = {
  readonly awaited: AwaitedParts
  /** The spaces that the command has selected. */
  readonly names: readonly string[]
  /** Whether it restores the objects too. */
  readonly isAll: boolean
  readonly replaces: boolean
}

type SpacePart = Extract<MissingPart, { readonly type: 'space' | 'shards' }>
type LostShards = Extract<MissingPart, { readonly type: 'shards' }>

const isSpacePart = (part: MissingPart): part is SpacePart => part.type === 'space' || part.type === 'shards'

export const awaitedSpaces = ({ awaited, names }: Filling): readonly SpacePart[] =>
  awaited.parts.filter(isSpacePart).filter(({ name }) => names.includes(name))

function awaitedObjects({ awaited: { parts }, isAll, replaces }: Filling): RestoreOptions | undefined {
  if (!isAll || parts.every(isSpacePart)) return undefined
  if (parts.some(({ type }) => type === 'objects')) return { start: '', replaces }
  const only = new Set(parts.flatMap((part) => (part.type === 'object' ? [storedName(part.name)] : [])))
  return { start: '', replaces, only }
}

const spacesRestoreOf = (restore: Restore, { isAll }: Filling): SpacesRestore => ({
  ...withCatalogue(restore, isAll),
  checksOrigin: true,
})

async function planMissing(restore: SpacesRestore, filling: Filling, warns: boolean): Promise<readonly PlannedSpace[]> {
  const parts = awaitedSpaces(filling)
  const planOf = async (one: SpaceRestore): Promise<SpacePlan> => {
    const plan = await previewSpace(one)
    const hasGaps = parts.some(({ type, name }) => type === 'shards' && name === one.source.name)
    return hasGaps && plan.type === 'in-use'
      ? { type: 'values', creates: false, resumes: true, obstacle: undefined }
      : plan
  }
  const names = parts.map(({ name }) => name)
  return planSpaces(restore, names, { warns, planOf })
}

/** A restore by value leaves no certain trace, so only data that is known to be foreign keeps a space missing. */
const isBack = (outcome: { readonly type: string; readonly wasRestored?: boolean | undefined }): boolean =>
  outcome.type !== 'damaged' && outcome.wasRestored !== false

export async function previewMissing(restore: Restore, filling: Filling): Promise<RestorePlan> {
  const spaces = await planMissing(spacesRestoreOf(restore, filling), filling, true)
  const selection = awaitedObjects(filling)
  const objects = restore.objects && selection && (await previewObjects(restore, restore.objects, selection))
  const hasObjects = objects !== undefined && objects.files >= (selection?.only?.size ?? 0)
  const wouldReturn = (part: MissingPart): boolean =>
    isSpacePart(part) ? spaces.some(({ name, plan }) => name === part.name && isBack(plan)) : hasObjects
  const lacksSpaces = !filling.awaited.parts.every(wouldReturn)
  return { spaces, objects, refusal: firstRefusal(spaces) ?? objects?.refusal, lacksSpaces }
}

/** Resolves with the parts that are still missing. If there are none, the cluster's restore is complete. */
export async function restoreMissing(
  given: Restore,
  filling: Filling,
): Promise<{ readonly missing: readonly MissingPart[]; readonly objects: RestoredObjects | undefined }> {
  const restore = spacesRestoreOf(given, filling)
  const { client, objects: source } = restore
  const selection = awaitedObjects(filling)
  const planned = await planMissing(restore, filling, false)
  const refusal = firstRefusal(planned) ?? (source && selection && (await checkObjects(restore, source, selection)))
  if (refusal !== undefined) throw new SkeinError(refusal)

  let missing = filling.awaited.parts
  const settle = async (isRestored: (part: MissingPart) => boolean): Promise<void> => {
    missing = missing.filter((part) => !isRestored(part))
    await awaitParts(client, { ...filling.awaited, parts: missing })
  }
  for (const part of awaitedSpaces(filling)) {
    const isWritten =
      part.type === 'space' ? isBack(await tryRestoreSpace(restore, part.name)) : await fillGaps(restore, part)
    if (isWritten) await settle((other) => other === part)
  }
  if (source === undefined || selection === undefined) return { missing, objects: undefined }

  // An object that exists may be an older version, which has taken the place of the lost one.
  const written = new Set<string>()
  const onCurrent: RestoreOptions['onCurrent'] = (name, outcome) => {
    if (outcome === 'new' && selection.only !== undefined) written.add(name)
  }
  const objects = await restoreAllObjects(restore, source, { ...selection, onCurrent })
  const isWhole = isComplete(objects.report)
  await settle((part) => (part.type === 'objects' && isWhole) || (part.type === 'object' && written.has(part.name)))
  return { missing, objects }
}

/** Keeps the keys that exist, so it can be repeated. Resolves with whether the backup had all of these key ranges. */
async function fillGaps(restore: SpacesRestore, { name, gaps }: LostShards): Promise<boolean> {
  const { world, client, output, onProgress } = restore
  const isLost = (pair: BackupPair): boolean =>
    isShardedKey(pair) && gaps.some((gap) => covers(gap, pair.key.subarray(1), EMPTY))
  const fill = async ({ file, source }: SpaceRestore): Promise<boolean> => {
    let keys = 0
    const duplicates: string[] = []
    const read = await restorePairs(world, file, onProgress, async (pairs) => {
      const lost = pairs.filter(isLost)
      keys += lost.length
      await restoreShardedPairs(client, name, lost, duplicates)
    })
    rejectIfReplaced(file, read)
    for (const duplicate of duplicates) output.progress(duplicate)
    keys -= duplicates.length
    if (output.json) output.object({ space: name, file: source.file, keys })
    else output.print(`${name} has ${count(keys, 'key')} of its lost shards from ${source.file}`)
    return duplicates.length === 0 && !file.isPartial && !file.gaps.some((own) => gaps.some((gap) => overlap(own, gap)))
  }
  return withSpace(restore, name, fill).catch((error: unknown) => {
    if (!isDamage(error)) throw error
    output.progress(`${name} was not restored: ${error.message}`)
    return false
  })
}

const overlap = (a: ShardBounds, b: ShardBounds): boolean => covers(a, b.start, EMPTY) || covers(b, a.start, EMPTY)
