/** The manifest of a backup snapshot. It is written last, so it never references missing data. */
import { EMPTY, equalBytes, failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { isoDate } from '../../objects/s3/index.ts'
import { isSpaceName } from '../../protocol/wire/index.ts'
import { forEach, type BackupContext } from './context.ts'
import { repeatAfterTimeout } from './deadlines.ts'
import type { Listing } from './listing.ts'
import { hasPacks } from './saved-objects.ts'

const FORMAT = 1
/** The format of the envelope around an encrypted manifest. */
export const ENCRYPTED_FORMAT = 2
/** The format of a snapshot with packs. An older `prune` would delete them as unreferenced, and must refuse instead. */
export const PACKED_FORMAT = 3
export const MANIFESTS: string = 'moments/'
const SUFFIX = '.json'

export type SavedSpace = {
  readonly name: string
  /** The SHA-256 ids of the content-addressed pieces that, concatenated, form the space's backup file. */
  readonly pieces: readonly string[]
  readonly sizeBytes: number
  readonly revision: number
  /** The space was saved during an unfinished restore. */
  readonly isPartial?: boolean
  /** Why a sharded space may have half of a transaction across shards. */
  readonly tear?: string
}

export type StaleSpace = {
  readonly name: string
  /** What the snapshot has instead: a replica that may lag, the space as in an earlier snapshot, nothing, or a part. */
  readonly from: 'replica' | 'earlier-snapshot' | 'nowhere' | 'partial-restore'
  /** It may have half of a transaction across shards. `from` is `replica`, which older versions know. */
  readonly isTorn?: boolean
  /** A restore into it was running, or had been interrupted. */
  readonly isRestoring?: boolean
  /** For the space of the object metadata: the one bucket that is incomplete. */
  readonly bucket?: string
  /** That bucket was getting the objects of another one. */
  readonly hasOtherSource?: boolean
  readonly reason: string
}

export type SavedObjects = {
  /** The number and total size of objects in the first listing. */
  readonly count: number
  readonly bytes: number
  /** The object listing that counts, then one that only adds objects, from the other end of the backup. */
  readonly listings: readonly Listing[]
  /** Whether the first of two listings is of the backup's instant, and the second a later one. */
  readonly isAtInstant?: boolean
  /** User names, by the numbers used in grants and access keys. */
  readonly users: Readonly<Record<string, string>>
  /** Absent in backups of versions before 0.5.0, which did not save lifecycle rules. */
  readonly withRules?: true
}

/** What a backup records of its instant. */
export type InstantRecord = { readonly isCommon: true } | { readonly isCommon: false; readonly reason: string }

export type Manifest = {
  readonly format: number
  /** The snapshot's position in creation order, independent of clocks. Absent in backups from before 0.5.0. */
  readonly sequence?: number
  /** The id of the cluster that was backed up, in hexadecimal. */
  readonly cluster: string
  /** The cluster's random identity. Absent if the cluster or the command was older than 0.6.0. */
  readonly identity?: string
  /** The person or machine that made the backup. */
  readonly owner: string
  /** When the backup finished its first listing of objects. Every object that existed then is in the snapshot. */
  readonly beganMs: number
  readonly endedMs: number
  readonly spaces: readonly SavedSpace[]
  /** The spaces that had no quorum or were being restored, and so may lack writes or be missing from `spaces`. Absent if there are none. */
  readonly staleSpaces?: readonly StaleSpace[]
  /** Whether the spaces and the object metadata were saved at one instant. Absent before 0.8.0. */
  readonly instant?: InstantRecord
  /** Made with `--serializable`. The restore of a cluster then waits for what the snapshot lacks. */
  readonly isRescue?: boolean
  /** How far the clock that gave `beganMs` was ahead of the servers'. Absent if by less than a minute, and before 0.8.0. */
  readonly clockAheadMs?: number
  /** The snapshot's S3 objects. Absent if only spaces were backed up. */
  readonly files?: SavedObjects
}

/** Names a snapshot by its UTC time, as in `2026-12-22T05-04-51`. */
export const snapshotName = (ms: number): string => isoDate(ms).slice(0, 19).replaceAll(':', '-')

/** Matches only manifests, not stray files such as `.DS_Store`. */
const SNAPSHOT_NAME = /^moments\/(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d)\.json$/

export const isManifestPath = (path: string): boolean => SNAPSHOT_NAME.test(path)

const pathOf = (name: string): string => `${MANIFESTS}${name}${SUFFIX}`

/** Writes the manifest, and resolves with the snapshot's name. */
export async function writeManifest(context: BackupContext, manifest: Omit<Manifest, 'format'>): Promise<string> {
  const { target } = context
  const format = (await hasPacks(context, manifest.files?.listings ?? [])) ? PACKED_FORMAT : FORMAT
  const bytes = utf8(JSON.stringify({ format, ...manifest }))
  // Snapshots are named by their start time in seconds. If that name is taken, try the next second.
  for (let ms = manifest.beganMs; ; ms += 1_000) {
    const name = snapshotName(ms)
    const create = async (isRepeated: boolean): Promise<boolean> =>
      (await target.put(pathOf(name), bytes, 'new')) ||
      (isRepeated && equalBytes((await target.get(pathOf(name))) ?? EMPTY, bytes))
    if (await repeatAfterTimeout(create)) return name
  }
}

export const deleteManifest = ({ target }: BackupContext, name: string): Promise<void> => target.delete(pathOf(name))

/** A backup snapshot's name with its manifest (`moment`), or the error from reading the manifest. */
export type ListedSnapshot =
  | { readonly name: string; readonly manifest: Manifest; readonly problem?: undefined }
  | { readonly name: string; readonly manifest?: undefined; readonly problem: SkeinError }

const MAX_CONCURRENT_READS = 8

/** Reads all manifests in creation order. Those without a sequence number come first, by name. */
export async function readManifests(context: BackupContext): Promise<readonly ListedSnapshot[]> {
  // A crash can leave an empty manifest, which does not count as a snapshot.
  const stored = (await context.target.list(MANIFESTS)).filter(({ sizeBytes }) => sizeBytes > 0)
  const names = stored.flatMap(({ name }) => SNAPSHOT_NAME.exec(name)?.[1] ?? [])
  const snapshots: ListedSnapshot[] = []
  await forEach(names, MAX_CONCURRENT_READS, async (name) => {
    try {
      snapshots.push({ name, manifest: await readManifest(context, name) })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'backup-damaged' || error.code === 'data-newer') snapshots.push({ name, problem: error })
      // A concurrent prune may have deleted the manifest since the listing.
      else if (error.code !== 'not-found') throw error
    }
  })
  const byName = snapshots.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const ordered = byName.filter(({ manifest }) => manifest !== undefined)
  // A command before 0.8.0 cannot read the manifests with packs, so its sequence numbers ignore theirs.
  const sequences = new Map<string, number>()
  let unseen = 0
  for (const { name, manifest } of ordered) {
    const { sequence = 0, format = FORMAT, instant } = manifest ?? {}
    if (format > FORMAT) unseen = Math.max(unseen, sequence)
    sequences.set(name, instant === undefined && format <= FORMAT ? Math.max(sequence, unseen) : sequence)
  }
  ordered.sort((a, b) => (sequences.get(a.name) ?? 0) - (sequences.get(b.name) ?? 0))
  // An unreadable manifest has no sequence number, so place it by name.
  for (const snapshot of byName)
    if (snapshot.manifest === undefined)
      ordered.splice(ordered.findLastIndex(({ name }) => name < snapshot.name) + 1, 0, snapshot)
  return ordered
}

/** The names of all snapshots, oldest first. */
export const listSnapshots = async (context: BackupContext): Promise<readonly string[]> =>
  (await readManifests(context)).map(({ name }) => name)

/** Returns the sequence number for a new backup snapshot. Hold the backup target's lock. */
export const nextSequence = async (context: BackupContext): Promise<number> =>
  (await readManifests(context)).reduce((highest, { manifest }) => Math.max(highest, manifest?.sequence ?? 0), 0) + 1

export const noSuchSnapshot = (name: string): SkeinError =>
  new SkeinError({ ...failure('not-found', `there is no snapshot ${name}`), hint: 'See all: skein backup list TARGET' })

/** The error for a manifest that is encrypted differently than the rest of its target. */
export const foreignSnapshot = (path: string, reason: string): SkeinError =>
  new SkeinError({
    ...failure('backup-damaged', `${path} ${reason}, unlike the other snapshots`, { isForeign: true }),
    hint: 'It was copied from elsewhere, or changed. Move it away, or delete it: skein backup prune TARGET --at SNAPSHOT',
  })

export async function readManifest({ target }: BackupContext, name: string): Promise<Manifest> {
  const bytes = await target.get(pathOf(name))
  if (bytes === undefined) throw noSuchSnapshot(name)
  const damaged = (): SkeinError => new SkeinError(failure('backup-damaged', `the snapshot ${name} is damaged`))
  let manifest: Manifest
  try {
    manifest = JSON.parse(text(bytes)) as Manifest
    if ((manifest.format <= FORMAT || manifest.format === PACKED_FORMAT) && isWellFormed(manifest))
      return withInstant(manifest)
  } catch {
    throw damaged()
  }
  if (manifest.format === ENCRYPTED_FORMAT) throw foreignSnapshot(pathOf(name), 'is encrypted')
  if (!(manifest.format > PACKED_FORMAT)) throw damaged()
  throw new SkeinError(
    failure(
      'data-newer',
      `the snapshot ${name} has format ${manifest.format}; this version knows up to ${PACKED_FORMAT}`,
    ),
  )
}

/** 0.8.0 recorded the instant, but not beside the listings. */
function withInstant(manifest: Manifest): Manifest {
  const { files, instant } = manifest
  if (files === undefined || files.listings.length < 2 || instant?.isCommon !== true) return manifest
  return { ...manifest, files: { ...files, isAtInstant: true } }
}

const isPieceId = (id: string): boolean => /^[0-9a-f]{64}$/.test(id)

/**
 * Validates a parsed manifest, because a bit flip often leaves valid JSON. Throws a TypeError if an array field is
 * missing.
 */
function isWellFormed({ sequence = 0, beganMs, spaces, staleSpaces = [], files }: Manifest): boolean {
  return (
    Number.isSafeInteger(sequence) &&
    Number.isFinite(beganMs) &&
    spaces.every(({ name, pieces }) => typeof name === 'string' && isSpaceName(name) && pieces.every(isPieceId)) &&
    staleSpaces.every(({ name }) => typeof name === 'string') &&
    (files === undefined ||
      (typeof files.users === 'object' &&
        files.listings.flat().every(({ from, id }) => typeof from === 'string' && isPieceId(id))))
  )
}
