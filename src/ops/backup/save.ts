/**
 * Backs up a cluster: all spaces and, optionally, all objects.
 *
 * It pins all blobs, finds an instant (`instant.ts`), lists the objects and saves the spaces. If a space was saved at a
 * later time, it lists the objects again. If an application writes an object before the record that refers to it, the
 * backup therefore has an object for every saved record, from one listing or the other.
 */
import { mayRetry } from '../../client/index.ts'
import { failure, latin1, SkeinError, text, type Failure } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import { numberedUserIn } from '../../replication/replica/index.ts'
import { OBJECT_METADATA_SPACE, type BackupHeader, type BackupPair } from '../../protocol/wire/index.ts'
import { isSaved, mergeObjects, sizeIn } from './saved-objects.ts'
import { sleep, type BackupContext } from './context.ts'
import { pinBlobs, type Pin } from './pin.ts'
import { openInstant, type Instant, type InstantOptions } from './instant.ts'
import { writeListing, type Listing, type SavedRecord } from './listing.ts'
import { removeUnfinished, takeLock, type TargetLock } from './lock.ts'
import {
  deleteManifest,
  nextSequence,
  writeManifest,
  type Manifest,
  type SavedObjects,
  type StaleSpace,
} from './manifest.ts'
import { openPieces, type Pieces } from './pieces.ts'
import { saveContent } from './save-content.ts'
import { saveSpaces } from './save-spaces.ts'
import { sessionCapture, verifiedChunks, type SpaceSource } from './spaces.ts'
import type { ClusterHistory } from './same-history.ts'
import { claimTarget, requireSameData, type TargetOwner } from './target-owner.ts'
import { intendedRestoreIn, partialBucketsIn, withIntended } from './unfinished-restores.ts'

export type BackupSource = TargetOwner &
  InstantOptions & {
    /** Omitted if the cluster may have no quorum. */
    readonly history?: ClusterHistory
    readonly spaces: ReadonlyMap<string, SpaceSource>
    /** The time on which the servers agree, if they report one. */
    readonly serversMs?: () => Promise<number | undefined>
    /** The RPCs that read the cluster's S3 objects. Omitted if only spaces are backed up. */
    readonly files?: ObjectBackupCalls
    /** Who is making the backup (host and process), shown to other commands that find the backup target locked. */
    readonly owner: string
    readonly onWait?: () => void
    /** `BUCKET/PREFIX` of the destination if it is on S3, in Latin-1. Used to detect a backup into the cluster itself. */
    readonly s3Prefix?: string
  }

export type SaveReport = {
  readonly name: string
  readonly manifest: Omit<Manifest, 'format'>
  /** The number of blob chunks in the snapshot, and how many had to be uploaded. */
  readonly chunks: number
  readonly sentChunks: number
  readonly sentBytes: number
  /** Chunks that no server could supply whole. Objects with content in the lost bytes are incomplete in the snapshot. */
  readonly lostChunks: number
  /** Why S3 objects were left out of the backup although they were requested. */
  readonly lacksObjects?: Failure
  /** True if the backup was written to a bucket of the very cluster that it backs up. */
  readonly isInsideCluster: boolean
}

export async function saveCluster(context: BackupContext, input: BackupSource): Promise<SaveReport> {
  const { clock } = context.world
  await claimTarget(context, input.cluster)
  const lock = await takeLock(context, input.owner, input.onWait)
  let pin: Pin | undefined
  let instant: Instant | undefined
  try {
    await requireSameData(context, input)
    await removeUnfinished(context)
    const sequence = await nextSequence(context)
    const pieces = await openPieces(context)
    const { files: objectCalls } = input
    let lacksObjects: Failure | undefined
    pin = await (objectCalls && pinBlobs(context, objectCalls))?.catch((error: unknown) => {
      // Objects cannot be backed up while their metadata has no quorum. That may last for days: back up the spaces anyway.
      if (!(error instanceof SkeinError) || !mayRetry('idempotent', error)) throw error
      lacksObjects = error
      return undefined
    })
    const liveObjects = pin && objectMetadataOf(pin, input)
    const sources = new Map([...input.spaces, ...(liveObjects ? [[OBJECT_METADATA_SPACE, liveObjects] as const] : [])])
    instant = await openInstant(context.world, sources, input)
    const objectsAtInstant = instant.sources.get(OBJECT_METADATA_SPACE)
    const first = objectsAtInstant && (await saveListing(context, pieces, objectsAtInstant))
    const isInsideCluster = await holdsLock(context, first?.listing ?? [], input.s3Prefix, lock)
    const beganMs = Math.floor(clock.wallMs())
    const clockAheadMs = await clockAheadMsOf(context, input)
    const { spaces, stale, users, intended } = await saveSpacesAt(context, pieces, instant, input)
    const sent = { chunks: 0, sentChunks: 0, sentBytes: 0, lostChunks: 0 }
    let saved: SavedObjects | undefined
    if (pin !== undefined && liveObjects !== undefined && first !== undefined) {
      const listed = await allListings(context, pieces, instant, { first, liveObjects })
      await saveContent(context, pin, listed.listings, sent)
      saved = { ...listed, users, withRules: true }
      await pin.confirm()
    } else if (objectCalls !== undefined && lacksObjects === undefined)
      saved = { listings: [], users, count: 0, bytes: 0 }
    const partialBuckets = await partialBucketsIn(context, saved?.listings[0] ?? [])
    const staleSpaces = withIntended([...stale, ...partialBuckets], intended, spaces)
    const manifest = {
      sequence,
      cluster: input.cluster,
      ...(input.identity !== undefined && { identity: input.identity }),
      owner: input.owner,
      beganMs,
      endedMs: Math.floor(clock.wallMs()),
      ...(clockAheadMs !== undefined && { clockAheadMs }),
      instant: instant.record(),
      ...(input.isSerializable === true && { isRescue: true }),
      spaces,
      ...(staleSpaces.length > 0 && { staleSpaces }),
      ...(saved !== undefined && { files: saved }),
    }
    await lock.confirm()
    const name = await writeManifest(context, manifest)
    // Recheck the backup target's lock: a prune that just took it over may have deleted data that the new manifest
    // references.
    await lock.confirm().catch(async (error: unknown) => {
      await deleteManifest(context, name)
      throw error
    })
    const sentBytes = sent.sentBytes + pieces.sentBytes
    return { name, manifest, ...sent, sentBytes, isInsideCluster, ...(lacksObjects !== undefined && { lacksObjects }) }
  } catch (error) {
    // If the backup target's lock was lost, throw that error instead: a concurrent prune may have caused this failure.
    await lock.confirm()
    throw error
  } finally {
    await instant?.close()
    await pin?.end()
    await lock.release()
  }
}

/** A smaller difference does not matter to retention. */
const MIN_CLOCK_AHEAD_MS = 60_000

async function clockAheadMsOf({ world }: BackupContext, { serversMs }: BackupSource): Promise<number | undefined> {
  const agreedMs = await serversMs?.()
  const aheadMs = agreedMs === undefined ? 0 : Math.round(world.clock.wallMs() - agreedMs)
  return Math.abs(aheadMs) < MIN_CLOCK_AHEAD_MS ? undefined : aheadMs
}

/** Also collects from `default` the users' numbers and the restores that are under way. */
async function saveSpacesAt(
  context: BackupContext,
  pieces: Pieces,
  instant: Instant,
  input: BackupSource,
): Promise<
  Awaited<ReturnType<typeof saveSpaces>> & { readonly users: Record<string, string>; readonly intended: StaleSpace[] }
> {
  const users: Record<string, string> = {}
  const intended: StaleSpace[] = []
  const onHomePairs = (pairs: readonly BackupPair[], header: BackupHeader): void => {
    for (const pair of pairs) {
      const user = numberedUserIn(pair)
      if (user !== undefined) users[user.number] = user.name
      const restore = intendedRestoreIn(pair, header)
      if (restore !== undefined) intended.push(restore)
    }
  }
  const sources = new Map(Array.from(instant.sources).filter(([name]) => name !== OBJECT_METADATA_SPACE))
  const { spaces, stale } = await saveSpaces(context, pieces, sources, onHomePairs)
  const names = Array.from(input.spaces.keys())
  return { spaces: spaces.toSorted((a, b) => names.indexOf(a.name) - names.indexOf(b.name)), stale, users, intended }
}

/** Lists the objects again if a space was saved after `first`. Where the listings differ, the one in front counts. */
async function allListings(
  context: BackupContext,
  pieces: Pieces,
  instant: Instant,
  { first, liveObjects }: { readonly first: ListingResult; readonly liveObjects: SpaceSource },
): Promise<Pick<SavedObjects, 'listings' | 'isAtInstant' | 'count' | 'bytes'>> {
  const { isCommon } = instant.record()
  const hasAvailableSpaces = Array.from(instant.sources.values()).some(({ capture }) => capture === undefined)
  const last = isCommon && !hasAvailableSpaces ? first : await saveListing(context, pieces, liveObjects)
  const isSame = JSON.stringify(first.listing) === JSON.stringify(last.listing)
  const { count, bytes } = isCommon ? first : last
  if (isSame) return { count, bytes, listings: [first.listing] }
  if (isCommon) return { count, bytes, listings: [first.listing, last.listing], isAtInstant: true }
  return { count, bytes, listings: [last.listing, first.listing] }
}

/**
 * Detects a backup into the cluster itself by finding its own lock file among the cluster's objects. Unlike comparing
 * addresses, this works through proxies and aliases.
 */
async function holdsLock(
  context: BackupContext,
  listing: Listing,
  s3Prefix: string | undefined,
  lock: TargetLock,
): Promise<boolean> {
  if (s3Prefix === undefined) return false
  for await (const { content } of mergeObjects(context, { listings: [listing] }, s3Prefix + lock.name))
    if (content !== undefined && 'value' in content && text(content.value).includes(lock.id)) return true
  return false
}

const PAUSE_MS = 500
const ATTEMPTS = 20

type ListingResult = Pick<SavedObjects, 'count' | 'bytes'> & { readonly listing: Listing }

function objectMetadataOf(pin: Pin, { spaces }: BackupSource): SpaceSource {
  return {
    minRevision: async () => pin.confirm(),
    async *chunks(server) {
      for await (const { bytes } of pin.calls.snapshot(server)) yield bytes
    },
    servers: async () => (await spaces.get('default')?.servers()) ?? [],
    capture: () => sessionCapture(pin.calls.backupSession()),
  }
}

/** Saves a listing of all objects at one revision no older than the source's. If a replica lags, the others are tried. */
async function saveListing(context: BackupContext, pieces: Pieces, source: SpaceSource): Promise<ListingResult> {
  const revision = await source.minRevision()
  const first = await listingFrom(context, pieces, source.chunks())
  if (first.revision >= revision) return first
  const others = await source.servers()
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const server = others[attempt % others.length]
    const names = await listingFrom(context, pieces, source.chunks(server)).catch((error: unknown) => {
      if (mayRetry('idempotent', error)) return undefined
      throw error
    })
    if (names !== undefined && names.revision >= revision) return names
    await sleep(context.world, PAUSE_MS)
  }
  throw new SkeinError(failure('no-leader', 'no server that answered has the newest object metadata (.files)'))
}

/** Saves an object listing from one server's snapshot of the object metadata space. */
export async function listingFrom(
  context: BackupContext,
  pieces: Pieces,
  received: AsyncIterable<Uint8Array>,
  isWanted: (record: SavedRecord) => boolean = () => true,
): Promise<ListingResult & { readonly revision: number }> {
  let pendingRecords: SavedRecord[] = []
  let [count, bytes] = [0, 0]
  const writer = writeListing(context, pieces)
  const onPairs = (pairs: readonly BackupPair[]): void => {
    for (const { key, value } of pairs) {
      const newest = liveRecordOf(key, value)
      if (newest?.type !== 'pair') continue
      const name = latin1(newest.pair.key)
      if (isSaved(name)) pendingRecords.push({ name, value: newest.pair.value })
    }
  }
  const chunks = verifiedChunks(context, received, { onPairs })
  const flush = async (): Promise<void> => {
    const records = pendingRecords
    pendingRecords = []
    for (const record of records.filter(isWanted)) {
      const sizeBytes = sizeIn(record)
      if (sizeBytes !== undefined) count++
      bytes += sizeBytes ?? 0
      await writer.add(record)
    }
  }
  let next = await chunks.next()
  for (; next.done !== true; next = await chunks.next()) await flush()
  return { listing: await writer.finish(), count, bytes, revision: next.value.revision }
}
