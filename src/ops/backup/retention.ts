/**
 * The retention policy: which backup snapshots a prune may delete. All lists of snapshots here are in creation order.
 */
import { chunksOf, getChunk, type SavedChunk } from './chunks.ts'
import { blobsIn } from './saved-objects.ts'
import { isDamage, type BackupContext } from './context.ts'
import type { Inventory } from './inventory.ts'
import { snapshotName, type ListedSnapshot, type Manifest } from './manifest.ts'
import { getPiece } from './pieces.ts'

/** A snapshot dated further in the future than this was made with a wrong clock. */
const MAX_CLOCK_SKEW_MS = 86_400_000

/**
 * Returns the backup snapshots older than `beforeMs`. Creation order overrides dates: one created after a recent
 * snapshot counts as recent, and one dated in the future is as old as its successor. It must be old by the servers'
 * clocks too, so that a backup machine whose clock has jumped ahead does not delete all earlier snapshots.
 */
export function expired(
  snapshots: readonly ListedSnapshot[],
  beforeMs: number,
  nowMs: number,
): readonly ListedSnapshot[] {
  const aheadMs = snapshots.findLast(({ manifest }) => manifest !== undefined)?.manifest?.clockAheadMs ?? 0
  const isBefore = ({ name, manifest }: ListedSnapshot, ms: number): boolean => {
    if (manifest === undefined) return name < snapshotName(ms - Math.max(0, aheadMs))
    return manifest.beganMs < ms && manifest.beganMs - (manifest.clockAheadMs ?? 0) < ms - aheadMs
  }
  const firstRecent = snapshots.findIndex(
    (candidate) => !isBefore(candidate, beforeMs) && isBefore(candidate, nowMs + MAX_CLOCK_SKEW_MS),
  )
  const earlier = firstRecent === -1 ? snapshots : snapshots.slice(0, firstRecent)
  return earlier.slice(0, earlier.findLastIndex((snapshot) => isBefore(snapshot, beforeMs)) + 1)
}

/** If even the newest snapshot expired this long ago, backups have stopped or this machine's clock has jumped. */
const MAX_EXPIRED_MS = 30 * 86_400_000

/** Returns `beforeMs`, or in that case the time that lies as far before the newest snapshot as it does before now. */
export function plausibleCutoff(snapshots: readonly ListedSnapshot[], beforeMs: number, nowMs: number): number {
  const newestMs = snapshots.reduce((latest, { manifest }) => Math.max(latest, manifest?.beganMs ?? 0), 0)
  if (newestMs === 0 || beforeMs - newestMs <= MAX_EXPIRED_MS) return beforeMs
  return Math.min(beforeMs, newestMs - (nowMs - beforeMs))
}

/** Returns what cannot be restored from a snapshot: spaces, chunks, or its object listing. */
export type FindDamage = (manifest: Manifest) => Promise<ReadonlySet<string>>

const LISTING = 'listing'
const spaceDamage = (name: string): string => `space ${name}`

/**
 * Finds a snapshot's damage by reading and verifying its data. Object chunks shared with `oldest`, the oldest deletable
 * snapshot, are checked only by size and damage marks: they are most of the data, and keeping `oldest` would not repair
 * them.
 */
export async function damageFinder(
  context: BackupContext,
  chunks: Inventory,
  oldest: Manifest | undefined,
): Promise<FindDamage> {
  const verified = new Map<string, boolean>()
  for (const listing of oldest?.files?.listings ?? [])
    for await (const blob of blobsIn(context, listing, () => {}))
      for (const { name } of chunksOf(blob)) verified.set(name, true)
  const isChunkIntact = async (chunk: SavedChunk): Promise<boolean> => {
    if (!chunks.has(chunk.name, chunk.sizeBytes)) return false
    if (!verified.has(chunk.name)) verified.set(chunk.name, await succeeds(getChunk(context, chunk)))
    return verified.get(chunk.name) === true
  }
  const areIntact = async (ids: readonly string[]): Promise<boolean> => {
    for (const id of ids) {
      if (!verified.has(id)) verified.set(id, await succeeds(getPiece(context, id)))
      if (verified.get(id) === false) return false
    }
    return true
  }
  return async ({ spaces, staleSpaces = [], files }) => {
    const damage = new Set(staleSpaces.map(({ name }) => `writes to ${name}`))
    // A part of a space does not replace a replica that merely lagged.
    for (const { name, bucket = '', from } of staleSpaces)
      if (from === 'partial-restore') damage.add(`rest of ${name}/${bucket}`)
    for (const { name, isTorn } of staleSpaces) if (isTorn === true) damage.add(`transactions in ${name}`)
    for (const { name, pieces } of spaces) if (!(await areIntact(pieces))) damage.add(spaceDamage(name))
    for (const listing of files?.listings ?? []) {
      if (!(await areIntact(listing.map(({ id }) => id)))) damage.add(LISTING)
      for await (const blob of blobsIn(context, listing, () => damage.add(LISTING)))
        for (const chunk of chunksOf(blob)) if (!(await isChunkIntact(chunk))) damage.add(chunk.name)
    }
    return damage
  }
}

const succeeds = (read: Promise<unknown>): Promise<boolean> =>
  read.then(
    () => true,
    (error: unknown) => {
      if (!isDamage(error)) throw error
      return false
    },
  )

/**
 * Returns the snapshots that no newer one supersedes. A snapshot supersedes an older one if its damage is a subset of
 * the older one's, and it includes objects if the older one does. So the newest and the newest intact snapshot always
 * stay, and a chunk missing from all of them does not block pruning. It must also be of the same data, by `continues`.
 */
export async function irreplaceable(
  snapshots: readonly ListedSnapshot[],
  findDamage: FindDamage,
  continues: (newer: Manifest, older: Manifest) => boolean = () => true,
): Promise<ReadonlySet<string>> {
  const names = new Set<string>()
  const newer: { readonly alternative: Manifest; readonly damage: readonly string[] }[] = []
  for (const { name, manifest } of snapshots.toReversed()) {
    const alternatives = newer.filter(
      ({ alternative }) =>
        manifest === undefined ||
        ((alternative.files !== undefined || manifest.files === undefined) && continues(alternative, manifest)),
    )
    if (alternatives.some(({ damage }) => damage.length === 0)) continue
    if (manifest === undefined) {
      if (alternatives.length === 0) names.add(name)
      continue
    }
    const ownDamage = await findDamage(manifest)
    // A snapshot with a damaged object listing supersedes no other: two damaged listings may each have objects that the
    // other lacks.
    if (alternatives.some(({ damage }) => damage.every((item) => item !== LISTING && ownDamage.has(item)))) continue
    names.add(name)
    newer.push({ alternative: manifest, damage: Array.from(ownDamage) })
  }
  return names
}

/**
 * Whether `skein backup prune --at` may delete a snapshot: if it is superseded, or is damaged and another can replace
 * it.
 */
export async function mayDelete(
  snapshots: readonly ListedSnapshot[],
  { name, manifest }: ListedSnapshot,
  findDamage: FindDamage,
): Promise<boolean> {
  if (manifest === undefined || !(await irreplaceable(snapshots, findDamage)).has(name)) return true
  const ownDamage = await findDamage(manifest)
  if (ownDamage.size === 0) return false
  for (const other of snapshots.toReversed()) {
    if (other.name === name || other.manifest === undefined) continue
    if (manifest.files !== undefined && other.manifest.files === undefined) continue
    const damage = await findDamage(other.manifest)
    if (
      [LISTING, ...manifest.spaces.map((space) => spaceDamage(space.name))].every(
        (item) => ownDamage.has(item) || !damage.has(item),
      )
    )
      return true
  }
  return false
}
