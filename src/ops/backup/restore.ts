/**
 * Restores one object, a prefix, a bucket or everything into a running cluster. Objects keep their date, ETag and
 * headers. A damaged object is skipped and reported, and the restore continues.
 */
import { EMPTY, failure, fromLatin1, latin1, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { ObjectBackupCalls } from '../../client/index.ts'
import type { StoredBlob } from '../../objects/metadata/index.ts'
import { decodeBlobList, encodeBlobList } from '../../objects/metadata/index.ts'
import { POLICIES, publicPrefixesIn } from '../../objects/metadata/index.ts'
import { ownerOf, RULES } from '../../objects/s3/index.ts'
import type { RestoreResponse } from '../../protocol/wire/index.ts'
import { chunksOf, getChunk } from './chunks.ts'
import { ACCESS_KEYS, mergeBuckets, mergeObjects, LOST_CONTENT, GRANTS, type SavedObject } from './saved-objects.ts'
import { randomId, forEach, sequentialByName, isTransient, sleep, type BackupContext } from './context.ts'
import { createBucketOpener } from './bucket-opener.ts'
import { addExpiring, type Expiring } from './expiry-summary.ts'
import { pinBlobs, type Pin } from './pin.ts'
import { readListing, type Listing, type OnDamage } from './listing.ts'
import { withRestoreRetries } from './restore-retries.ts'
import type { SavedObjects } from './manifest.ts'

export type RestoreOptions = {
  /** The `BUCKET/KEY` prefix to restore, in Latin-1. Empty for everything. */
  readonly start: string
  /** Treat `start` as an exact object name. */
  readonly isOne?: boolean
  /** Whether objects that already exist in the cluster are overwritten. */
  readonly replaces?: boolean
  /** An existing bucket to restore the objects into, instead of their original bucket. */
  readonly to?: string
  readonly withKeys?: boolean
  /** Called for each current object, once it is restored or skipped. */
  readonly onObject?: () => void
}

export type RestoreReport = {
  readonly files: number
  readonly bytes: number
  /** Objects that already existed and were left unchanged. */
  readonly kept: readonly string[]
  /** Objects whose noncurrent versions were skipped: the bucket is unversioned, or has conflicting versions. */
  readonly lackOldVersions: readonly string[]
  /** Objects that are damaged in the backup, with the reason. */
  readonly damaged: readonly { readonly name: string; readonly reason: string }[]
  readonly buckets: readonly string[]
  /**
   * Buckets that an interrupted restore left hidden from clients. Only restoring the whole bucket makes them visible.
   */
  readonly staysClosed: readonly string[]
  /** Users with grants in the backup who do not exist in this cluster. */
  readonly missingUsers: readonly string[]
  readonly accessKeys: readonly string[]
  /** Buckets that did not get the lifecycle rules of the backup: they existed, or the server is older than 0.5.0. */
  readonly withoutRules: readonly string[]
  /** Buckets that have public prefixes in the backup, and whether they have the same now. */
  readonly publicBuckets: readonly PublicBucket[]
  /** Restored objects that lifecycle rules will delete. */
  readonly expiring: readonly Expiring[]
  /** Whether the single requested object had a delete marker as its current version. */
  readonly wasDeleted: boolean
}

type PublicBucket = { readonly name: string; readonly publicPrefixes: readonly string[]; readonly isRestored: boolean }

const MAX_CONCURRENT = 8
const ATTEMPTS = 5

/** Rejects with `not-found`, before it changes anything, if the backup lacks the bucket, prefix or object. */
export async function restoreObjects(
  context: BackupContext,
  connection: ObjectBackupCalls,
  saved: SavedObjects,
  options: RestoreOptions,
): Promise<RestoreReport> {
  const calls = withRestoreRetries(context, connection)
  const missingUsers = new Set<string>()
  /**
   * Damaged parts of the backup's metadata listing, by key range. A map, because several passes report the same part.
   */
  const lost = new Map<string, string>()
  const onDamage = (names: string, reason: string): void => void lost.set(names, reason)
  const [wanted = ''] = options.start.split('/', 1)
  await requireInBackup(context, saved, options)
  const buckets: string[] = []
  const withoutRules: string[] = []
  const publicBuckets: PublicBucket[] = []
  /** Buckets that stay hidden until all their objects are restored. */
  const closed: string[] = []
  const staysClosed: string[] = []
  const coversBuckets = options.isOne !== true && (options.start === '' || options.start === `${wanted}/`)
  if (options.to === undefined)
    for await (const { name: bucket, record, listing: own } of mergeBuckets(
      context,
      saved.listings,
      wanted,
      onDamage,
    )) {
      if (wanted !== '' && bucket !== wanted) continue
      const rights = await grantsOf(context, own, saved.users, bucket, onDamage)
      const rules = await savedValue(context, own, RULES + bucket, onDamage)
      const policy = await savedValue(context, own, POLICIES + bucket, onDamage)
      const made = await calls.restoreBucket({ bucket, record, ...rights, rules, policy, opens: false })
      if (policy.length > 0 && (made.isNew || coversBuckets))
        publicBuckets.push({
          name: bucket,
          publicPrefixes: publicPrefixesIn(policy),
          isRestored: made.hasSamePolicy === true,
        })
      if (rules.length > 0 && made.hasSameRules !== true && (made.isNew || coversBuckets)) withoutRules.push(bucket)
      for (const user of made.missingUsers) missingUsers.add(user)
      if (made.isNew) (made.wasClosed === true && !coversBuckets ? staysClosed : closed).push(bucket)
      buckets.push(bucket)
    }
  const accessKeys = options.withKeys === true ? await restoreAccessKeys(context, calls, saved, onDamage) : []

  const report = { files: 0, bytes: 0, kept: [] as string[], damaged: [] as { name: string; reason: string }[] }
  const lacking = new Set<string>()
  const expiring = new Map<string, Expiring>()
  let wasDeleted = false
  const whole = (): RestoreReport => ({
    ...report,
    damaged: [...report.damaged, ...Array.from(lost, ([name, reason]) => ({ name, reason }))],
    withoutRules,
    publicBuckets,
    expiring: Array.from(expiring.values()),
    wasDeleted,
    lackOldVersions: Array.from(lacking),
    buckets,
    staysClosed,
    missingUsers: Array.from(missingUsers),
    accessKeys,
  })
  // A backup of a cluster that never had objects needs no pin, which an unfinished upgrade would refuse.
  const hold = saved.listings.length === 0 ? undefined : await pinBlobs(context, calls)
  if (hold === undefined && options.to !== undefined)
    throw new SkeinError(failure('not-found', `there is no bucket ${options.to}`))
  if (hold === undefined) return whole()
  try {
    const opener = createBucketOpener(closed, async (bucket) => {
      await calls.restoreBucket({ bucket, record: EMPTY, readers: [], writers: [], opens: true })
    })
    const chosen = async function* (): AsyncGenerator<SavedObject> {
      for await (const file of mergeObjects(context, saved.listings, options.start, onDamage))
        if (options.isOne !== true || file.name === options.start) {
          wasDeleted ||= options.isOne === true && file.isMarker && !file.isOld
          await opener.begin(file)
          yield file
        }
    }
    // Restore an object's versions sequentially, newest first: the first one restored becomes current.
    const restoreOne = sequentialByName<SavedObject>(async (file) => {
      try {
        const done = await restoreObject(context, hold, file, options)
        if (done.isLeftOut === true && !file.isMarker) lacking.add(file.name)
        if (!done.isNew) {
          if (!file.isOld && !file.isMarker) report.kept.push(file.name)
        } else {
          if (!file.isOld && !file.isMarker) report.files++
          report.bytes += done.bytes
          const { expiresMs: firstMs = 0, ruleId: rule = '' } = done
          const slash = file.name.indexOf('/')
          const [bucket, firstKey] = [options.to ?? file.name.slice(0, slash), shownName(file.name.slice(slash + 1))]
          if (firstMs > 0) addExpiring(expiring, { bucket, rule, isOld: file.isOld, firstKey, firstMs })
        }
      } catch (error) {
        // A bucket is missing if its metadata was in a damaged part of the backup. Skip its objects, and restore the
        // other buckets.
        const isLeftOut = (code: string): boolean =>
          code === 'backup-damaged' || (code === 'not-found' && options.to === undefined && lost.size > 0)
        if (!(error instanceof SkeinError) || !isLeftOut(error.code)) throw error
        report.damaged.push({ name: file.name, reason: error.message })
      }
      if (!file.isOld && !file.isMarker) options.onObject?.()
      await opener.end(file)
    })
    await forEach(chosen(), MAX_CONCURRENT, restoreOne)
    await opener.openAll()
  } finally {
    await hold.end()
  }
  return whole()
}

/** Resolves with the ids of the keys that the cluster lacked. */
async function restoreAccessKeys(
  context: BackupContext,
  calls: ObjectBackupCalls,
  saved: SavedObjects,
  onDamage: OnDamage,
): Promise<readonly string[]> {
  const restored: string[] = []
  for await (const { name, value } of readListing(context, saved.listings[0] ?? [], ACCESS_KEYS, onDamage)) {
    const id = name.slice(ACCESS_KEYS.length)
    const { isNew } = await calls.restoreKey({ id, record: value, user: userOf(saved, id) })
    if (isNew) restored.push(id)
  }
  return restored
}

export async function requireInBackup(
  context: BackupContext,
  { listings }: SavedObjects,
  { start, isOne }: RestoreOptions,
): Promise<void> {
  if (start === '') return
  // If the backup's listing is damaged, the requested object may be in that part: let the restore proceed and report
  // the damage.
  let isDamaged = false
  const onDamage = (): void => void (isDamaged = true)
  const [bucket = ''] = start.split('/', 1)
  let hasBucket = false
  for await (const { name } of mergeBuckets(context, listings, bucket, onDamage)) hasBucket ||= name === bucket
  const key = shownName(start.slice(bucket.length + 1))
  if (hasBucket && key === '' && isOne !== true) return
  // Objects are sorted by name, so the first one with the prefix is the exact match, if there is one.
  const first = await mergeObjects(context, listings, start, onDamage).next()
  if (isDamaged || (first.done !== true && (isOne !== true || first.value.name === start))) return
  const what = hasBucket
    ? `object ${isOne === true ? '' : 'with the prefix '}${JSON.stringify(key)} in the bucket ${bucket}`
    : `bucket ${JSON.stringify(shownName(bucket))}`
  const hint = 'Check the name, or choose another backup with --at. skein backup list TARGET shows them.'
  throw new SkeinError({ ...failure('not-found', `this backup has no ${what}`), hint })
}

/** Returns the value of a metadata record in the backup. Empty if there is none. */
export async function savedValue(
  context: BackupContext,
  listing: Listing,
  key: string,
  onDamage: OnDamage,
): Promise<Uint8Array> {
  for await (const { name, value } of readListing(context, listing, key, onDamage)) return name === key ? value : EMPTY
  return EMPTY
}

async function grantsOf(
  context: BackupContext,
  listing: Listing,
  users: SavedObjects['users'],
  bucket: string,
  onDamage: OnDamage,
): Promise<{ readonly readers: readonly string[]; readonly writers: readonly string[] }> {
  const rights = { read: new Set<string>(), write: new Set<string>() }
  const prefix = `${GRANTS}${bucket}/`
  for await (const { name } of readListing(context, listing, prefix, onDamage)) {
    const [right, number = ''] = name.slice(prefix.length).split('/')
    const user = users[number]
    // Ignore the grants of deleted users.
    if (user !== undefined && (right === 'read' || right === 'write')) rights[right].add(user)
  }
  const writers = Array.from(rights.write)
  return { readers: Array.from(rights.read).filter((user) => !rights.write.has(user)), writers }
}

function userOf({ users }: SavedObjects, id: string): string {
  const owner = ownerOf(id)
  return typeof owner === 'number' ? (users[owner] ?? '') : ''
}

type Done = Pick<RestoreResponse, 'isNew' | 'isLeftOut' | 'expiresMs' | 'ruleId'> & { readonly bytes: number }

async function restoreObject(
  context: BackupContext,
  hold: Pin,
  saved: SavedObject,
  options: RestoreOptions,
): Promise<Done> {
  const { calls } = hold
  const slash = saved.name.indexOf('/')
  const file = randomId(context.world)
  const request = {
    hold: hold.id,
    file,
    bucket: options.to ?? saved.name.slice(0, slash),
    key: fromLatin1(saved.name.slice(slash + 1)),
    head: saved.head,
    replaces: options.replaces === true,
    isOld: saved.isOld,
    asks: false,
  }
  const { content } = saved
  if (content === undefined) throw new SkeinError(failure('backup-damaged', LOST_CONTENT))
  if ('value' in content) {
    const response = await calls.restoreFile({ ...request, content: content.value, blobs: EMPTY })
    return { ...response, bytes: content.value.length }
  }
  // First ask the server whether the object already exists, as after an interrupted restore, to avoid uploading its
  // content.
  if (saved.isOld || !request.replaces) {
    const wanted = await calls.restoreFile({ ...request, content: EMPTY, blobs: EMPTY, asks: true })
    if (!wanted.isNew) return { isNew: false, isLeftOut: wanted.isLeftOut === true, bytes: 0 }
  }
  const list = decodeBlobList(content.list)
  if (!list.ok) throw new SkeinError(failure('backup-damaged', `the blobs of ${saved.name} cannot be read`))
  const blobs: StoredBlob[] = []
  for (const blob of list.value.blobs) blobs.push(await restoreBlob(context, hold, file, blob))
  const response = await calls.restoreFile({
    ...request,
    content: EMPTY,
    blobs: encodeBlobList({ blobs, checksums: list.value.checksums }),
  })
  return { ...response, bytes: blobs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) }
}

/** The size of each gRPC message when streaming object content to a server, which accepts at most 2 MiB. */
const MESSAGE_BYTES = 262_144

/**
 * Uploads a blob (object content) from the backup under a new id. A transient failure restarts the upload from byte 0.
 */
async function restoreBlob(context: BackupContext, hold: Pin, file: string, blob: StoredBlob): Promise<StoredBlob> {
  const content = async function* (): AsyncGenerator<Uint8Array> {
    for (const chunk of chunksOf(blob)) {
      const bytes = await getChunk(context, chunk)
      for (let at = 0; at < bytes.length; at += MESSAGE_BYTES) yield bytes.subarray(at, at + MESSAGE_BYTES)
    }
  }
  for (let attempt = 1; ; attempt++) {
    try {
      const written = decodeBlobList(await hold.calls.writeBlob({ hold: hold.id, file }, content()))
      const [own] = written.ok ? written.value.blobs : []
      if (own?.sizeBytes === blob.sizeBytes) return own
      throw new SkeinError(failure('outcome-unknown', 'a server has not stored all of the content'))
    } catch (error) {
      if (!isTransient(error) || attempt >= ATTEMPTS) throw error
      await sleep(context.world, PAUSE_MS)
    }
  }
}
const PAUSE_MS = 500

/** Converts a `BUCKET/KEY` name to the form used in backup listings: its UTF-8 bytes as Latin-1 characters. */
export const storedName = (name: string): string => latin1(utf8(name))
const shownName = (stored: string): string => text(fromLatin1(stored))
