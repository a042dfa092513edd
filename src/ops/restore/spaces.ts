/** Restores one space of a backup, or all but `default` and then the objects, into a running cluster. */
import { refuse, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { bucketsToRestore, isDamage } from '../backup/index.ts'
import { intentOf, type Intent } from './intents.ts'
import type { ObjectsOperator, ObjectsPlan, ObjectsSource, RestoredObjects } from './objects.ts'
import { bucketIntent, checkObjects, previewObjects, restoreAllObjects } from './objects.ts'
import type { SpaceKind, SpacePlan } from './plan.ts'
import { backlogOf, type QueueBacklog } from './queue-census.ts'
import type { SavedSpaces } from './saved-spaces.ts'
import type { Reporter } from './settings.ts'
import { describeBackup, type Catalogue, type OnProgress } from './space-backup.ts'
import { previewSpace, replicasOf, restoreSpace, warnOf, type SpaceRestore } from './space.ts'

export type Restore = ObjectsOperator &
  Pick<SpaceRestore, 'onInexact' | 'connectAs'> & {
    readonly saved: SavedSpaces
    /** Undefined if the backup has no objects. */
    readonly objects: ObjectsSource | undefined
    /** Overrides the saved replication factors. */
    readonly copies: number | undefined
    /** The least number of revisions that each strong space skips. 0 keeps its revisions and history. */
    readonly bumpRevision: number
    readonly onProgress?: OnProgress
  }

export type SpacesRestore = Restore &
  Pick<SpaceRestore, 'isOneOfSeveral' | 'checksOrigin'> & { readonly catalogue: () => Promise<Catalogue> }

export type PlannedSpace = { readonly name: string; readonly place: string } & (
  | {
      readonly plan: SpacePlan
      readonly kind: SpaceKind
      /** Undefined for an available space. */
      readonly keys: number | undefined
      readonly replicas: number | undefined
      readonly queues: readonly QueueBacklog[]
    }
  | { readonly plan: { readonly type: 'damaged'; readonly reason: Failure } }
)

/** What a restore would do. */
export type RestorePlan = {
  readonly spaces: readonly PlannedSpace[]
  readonly objects: ObjectsPlan | undefined
  /** Why it would write nothing. */
  readonly refusal: Failure | undefined
  /** Whether it would leave out a space, and report that as a failure. */
  readonly lacksSpaces: boolean
}

/**
 * Returns a memoised reader of the catalogue in the backup of `default`. Only it has the settings of the object metadata
 * and, before 0.5.0, of the other spaces.
 */
function catalogueReader(world: World, saved: SavedSpaces, output: Reporter): () => Promise<Catalogue> {
  const read = async (): Promise<Catalogue> => {
    if (!saved.has('default')) return new Map()
    try {
      return await saved.withFile('default', async (file) => (await describeBackup(world, file)).catalogue)
    } catch (error) {
      if (!isDamage(error)) throw error
      output.progress(`warning: replication factors and leader zones are not restored: ${error.message}`)
      return new Map()
    }
  }
  let catalogue: Promise<Catalogue> | undefined
  return async () => (catalogue ??= read())
}

export const withCatalogue = (restore: Restore, isOneOfSeveral: boolean): SpacesRestore => ({
  ...restore,
  isOneOfSeveral,
  catalogue: catalogueReader(restore.world, restore.saved, restore.output),
})

const spaceIntent = (restore: Restore, name: string): Intent => intentOf(restore, { kind: 'space', name })

/** Calls `use` while the verified backup of a space is on the disk. */
export async function withSpace<T>(
  restore: SpacesRestore,
  name: string,
  use: (one: SpaceRestore) => Promise<T>,
): Promise<T> {
  const { world, saved } = restore
  if (restore.isOneOfSeveral === true && !saved.has(name))
    refuse('backup-damaged', `cannot restore the space ${name}: ${saved.placeOf(name)} is missing`)
  const describe = async (path: string): Promise<T> => {
    const file = await describeBackup(world, path)
    const settings = file.settings ?? (await restore.catalogue()).get(name) ?? []
    const one = {
      ...restore,
      source: { name, file: saved.placeOf(name) },
      file,
      settings,
      pausesQueues: saved.pausesQueues === true,
    }
    // The restore of a whole cluster has a record of its own, and `default` is marked by the first write.
    const needsIntent = restore.checksOrigin !== true && name !== 'default'
    return use(needsIntent ? { ...one, intent: spaceIntent(restore, name) } : one)
  }
  return saved.withFile(name, describe, restore.onProgress)
}

export type Planning = {
  /** Whether to print the warnings that the restore would print. */
  readonly warns: boolean
  readonly planOf?: (one: SpaceRestore) => Promise<SpacePlan>
}

export async function planSpaces(
  restore: SpacesRestore,
  names: readonly string[],
  { warns, planOf = previewSpace }: Planning,
): Promise<readonly PlannedSpace[]> {
  const planned: PlannedSpace[] = []
  for (const name of names) {
    const location = restore.saved.placeOf(name)
    try {
      await withSpace(restore, name, async (one) => {
        const plan = await planOf(one)
        if (warns) await warnOf(one, plan)
        const { kind, keys } = one.file
        planned.push({
          name,
          place: location,
          plan,
          kind,
          keys: kind === 'available' ? undefined : keys,
          replicas: replicasOf(one),
          queues: one.file.backlog.map(backlogOf),
        })
      })
    } catch (error) {
      if (!isDamage(error) || restore.isOneOfSeveral !== true) throw error
      planned.push({ name, place: location, plan: { type: 'damaged', reason: error } })
    }
  }
  return planned
}

export const firstRefusal = (spaces: readonly PlannedSpace[]): Failure | undefined =>
  spaces.flatMap(({ plan }) => (plan.type === 'refused' ? [plan.reason] : []))[0]

export async function previewOneSpace(restore: Restore, name: string): Promise<RestorePlan> {
  const spaces = await planSpaces(withCatalogue(restore, false), [name], { warns: true })
  const [refusal] = spaces.flatMap(({ plan }) => ('reason' in plan ? [plan.reason] : []))
  return { spaces, objects: undefined, refusal, lacksSpaces: false }
}

export async function restoreOneSpace(restore: Restore, name: string): Promise<void> {
  const kept = await withSpace(withCatalogue(restore, false), name, restoreSpace)
  if (kept !== undefined) throw new SkeinError(kept.reason)
}

export type AllSpaces = {
  /** The saved spaces except `default`. */
  readonly names: readonly string[]
  /** Whether objects that exist are overwritten. */
  readonly replaces: boolean
}

export async function previewAllSpaces(restore: Restore, { names, replaces }: AllSpaces): Promise<RestorePlan> {
  const spaces = await planSpaces(withCatalogue(restore, true), names, { warns: true })
  const objects = restore.objects && (await previewObjects(restore, restore.objects, { start: '', replaces }))
  const lacksSpaces = spaces.some(({ plan }) => plan.type === 'damaged')
  return { spaces, objects, refusal: firstRefusal(spaces) ?? objects?.refusal, lacksSpaces }
}

/** A damaged space is reported and skipped, and one that is in use is kept. Any other refusal comes before all writes. */
export async function restoreAllSpaces(
  given: Restore,
  { names, replaces }: AllSpaces,
): Promise<{ readonly isDamaged: boolean; readonly objects: RestoredObjects | undefined }> {
  const restore = withCatalogue(given, true)
  const { objects } = restore
  const planned = await planSpaces(restore, names, { warns: false })
  const refusal = firstRefusal(planned) ?? (objects && (await checkObjects(restore, objects, { start: '', replaces })))
  if (refusal !== undefined) throw new SkeinError(refusal)

  const buckets = objects === undefined ? [] : await bucketsToRestore(objects.context, objects.saved, { start: '' })
  for (const { name, plan } of planned) if (!('reason' in plan)) await spaceIntent(restore, name).record()
  for (const { name } of buckets) await bucketIntent(restore, { start: `${name}/` }).record()

  let isDamaged = false
  for (const name of names) {
    const { type } = await tryRestoreSpace(restore, name)
    if (type === 'damaged') isDamaged = true
    if (type === 'in-use') await spaceIntent(restore, name).release()
  }
  const release = async (bucket: string): Promise<void> => bucketIntent(restore, { start: `${bucket}/` }).release()
  const restored = objects && (await restoreAllObjects(restore, objects, { replaces, onClosed: release }))
  for (const { name } of buckets) await release(name)
  return { isDamaged, objects: restored }
}

type Outcome = { readonly type: 'restored' | 'damaged' } | Extract<SpacePlan, { readonly type: 'in-use' }>

/** Restores one of several spaces. It is planned again, because earlier ones may have taken hours. */
export async function tryRestoreSpace(restore: SpacesRestore, name: string): Promise<Outcome> {
  const { saved, output } = restore
  try {
    const kept = await withSpace(restore, name, restoreSpace)
    if (kept === undefined) return { type: 'restored' }
    // An interrupted earlier restore may have completed this space, and clients may be using it.
    if (output.json) output.object({ space: name, file: saved.placeOf(name), kept: kept.reason.message })
    else output.print(`${name} stays as it is: ${kept.reason.message}`)
    return kept
  } catch (error) {
    if (!isDamage(error)) throw error
    output.progress(`${name} was not restored: ${error.message}`)
    return { type: 'damaged' }
  }
}
