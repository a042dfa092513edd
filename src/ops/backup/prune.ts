/** Prunes a backup target: deletes old snapshots (`retention.ts`), then unreferenced content. */
import { failure, refuse, SkeinError } from '../../platform/base/index.ts'
import { chunksOf } from './chunks.ts'
import { blobsIn } from './saved-objects.ts'
import type { BackupContext } from './context.ts'
import { DAMAGED, takeInventory, type Inventory } from './inventory.ts'
import { removeUnfinished, takeLock, type TargetLock } from './lock.ts'
import { deleteManifest, noSuchSnapshot, readManifests, type ListedSnapshot } from './manifest.ts'
import { pieceName } from './pieces.ts'
import { damageFinder, expired, irreplaceable, mayDelete, plausibleCutoff } from './retention.ts'
import { continues, readAdoption } from './target-owner.ts'
import { sourcesOfUnfinished } from './unfinished-restores.ts'

export type PruneReport = {
  readonly forgotten: readonly string[]
  readonly kept: readonly string[]
  readonly removedBytes: number
  /** Retained snapshots too damaged to tell which data they reference. While there are any, no data is deleted. */
  readonly unreadable: readonly string[]
  /** Retention counted back from the newest snapshot, because that is far older than this machine's time allows. */
  readonly isCountedFromNewest?: true
}

export type PruneOptions = {
  /** Delete snapshots that began before this time. */
  readonly beforeMs?: number
  /** The name of one snapshot to delete, regardless of its age. */
  readonly snapshot?: string
  readonly owner: string
  readonly onWait?: () => void
}

/** Rejects if the snapshot named by `options.snapshot` does not exist, or must be retained. */
export async function prune(context: BackupContext, options: PruneOptions): Promise<PruneReport> {
  const lock = await takeLock(context, options.owner, options.onWait)
  try {
    // List snapshots only once the lock is held, so that a backup that completed while we waited keeps its data.
    const snapshots = await readManifests(context)
    const newer = snapshots.find(({ problem }) => problem?.code === 'data-newer')
    if (newer?.problem !== undefined) throw newer.problem
    // A snapshot with another key is not damaged, so retention must not delete it or its content.
    const foreign = snapshots.filter(({ problem }) => problem?.details['isForeign'] === true)
    if (foreign[0]?.problem !== undefined && !foreign.some(({ name }) => name === options.snapshot))
      throw foreign[0].problem
    await removeUnfinished(context)
    const chunks = await takeInventory(context, 'chunks/')
    const pieces = await takeInventory(context, 'pieces/')
    const beforeMs = plausibleCutoff(snapshots, options.beforeMs ?? 0, context.world.clock.wallMs())
    const counting = beforeMs < (options.beforeMs ?? 0) && { isCountedFromNewest: true as const }
    const forgotten = await choose(context, snapshots, { ...options, beforeMs }, chunks)
    const kept = snapshots.filter(({ name }) => !forgotten.has(name))
    const { needed, unreadable } = await neededBy(context, kept)
    for (const name of forgotten) await lock.guard(async () => deleteManifest(context, name))
    let removedBytes = 0
    // If no snapshot remains, delete no data: all of it looks unreferenced, but this may be a copy that lacks only the
    // manifests.
    if (kept.length > 0 && unreadable.length === 0)
      for (const inventory of [pieces, chunks]) removedBytes += await deleteUnused(context, lock, inventory, needed)
    return {
      forgotten: Array.from(forgotten),
      kept: kept.map(({ name }) => name),
      removedBytes,
      unreadable,
      ...counting,
    }
  } finally {
    await lock.release()
  }
}

async function choose(
  context: BackupContext,
  snapshots: readonly ListedSnapshot[],
  { beforeMs = 0, snapshot }: PruneOptions,
  chunks: Inventory,
): Promise<ReadonlySet<string>> {
  const restoreSources = await sourcesOfUnfinished(context, snapshots)
  if (snapshot !== undefined) {
    const named = snapshots.find(({ name }) => name === snapshot)
    if (named === undefined) throw noSuchSnapshot(snapshot)
    if (restoreSources.some((names) => names.length === 1 && names[0] === snapshot))
      refuse(
        'invalid-request',
        `the snapshot ${snapshot} cannot be deleted: no other has all data of a space or bucket whose restore is unfinished`,
        'skein doctor names it. Complete that restore or give it up, and make a new backup.',
      )
    if (await mayDelete(snapshots, named, await damageFinder(context, chunks, named.manifest)))
      return new Set([snapshot])
    throw new SkeinError({
      ...failure(
        'invalid-request',
        `the snapshot ${snapshot} cannot be deleted: it is the newest intact backup, or the last one that can be restored`,
      ),
      hint: 'Make a new backup first.',
    })
  }
  const resumable = new Set(restoreSources.flat())
  const expiredSnapshots = expired(snapshots, beforeMs, context.world.clock.wallMs()).filter(
    ({ name }) => !resumable.has(name),
  )
  if (expiredSnapshots.length === 0) return new Set()
  const oldest = expiredSnapshots.find((candidate) => candidate.manifest?.files !== undefined)?.manifest
  const adoption = await readAdoption(context)
  const findDamage = await damageFinder(context, chunks, oldest)
  const retained = await irreplaceable(snapshots, findDamage, (newer, older) => continues(newer, older, adoption))
  return new Set(expiredSnapshots.map(({ name }) => name).filter((name) => !retained.has(name)))
}

type Needed = { readonly needed: ReadonlySet<string>; readonly unreadable: readonly string[] }

async function neededBy(context: BackupContext, kept: readonly ListedSnapshot[]): Promise<Needed> {
  const needed = new Set<string>()
  const unreadable = new Set<string>()
  for (const { name, manifest } of kept) {
    if (manifest === undefined) unreadable.add(name)
    for (const { pieces } of manifest?.spaces ?? []) for (const id of pieces) needed.add(pieceName(id))
    for (const listing of manifest?.files?.listings ?? []) {
      for (const { id } of listing) needed.add(pieceName(id))
      for await (const blob of blobsIn(context, listing, () => unreadable.add(name)))
        for (const chunk of chunksOf(blob)) needed.add(chunk.name)
    }
  }
  return { needed, unreadable: Array.from(unreadable) }
}

/** Deletes the stored files that no retained snapshot references, and resolves with the number of bytes freed. */
async function deleteUnused(
  { target }: BackupContext,
  lock: TargetLock,
  { sizes, damaged }: Inventory,
  needed: ReadonlySet<string>,
): Promise<number> {
  let removedBytes = 0
  for (const [name, sizeBytes] of sizes) {
    if (needed.has(name)) continue
    await lock.guard(async () => target.delete(name))
    removedBytes += sizeBytes
  }
  for (const name of damaged) if (!needed.has(name)) await lock.guard(async () => target.delete(DAMAGED + name))
  return removedBytes
}
