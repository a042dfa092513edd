/**
 * Brings files back into a running cluster: those of one name, of a prefix, of a bucket, or all. Each comes back with the head that it had, so
 * its date, its ETag and its header fields are those of before. A file that cannot be read whole is left out and told, and ends nothing.
 */
import { EMPTY, failure, fromLatin1, latin1, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { SavingCalls } from '../../client/index.ts'
import type { StoredBlob } from '../../objects/metadata/index.ts'
import { decodeBlobList, encodeBlobList } from '../../objects/metadata/index.ts'
import { ownerOf, RULES } from '../../objects/s3/index.ts'
import type { RestoreResponse } from '../../protocol/wire/index.ts'
import { chunksOf, getChunk } from './chunks.ts'
import type { SavedFile } from './content.ts'
import { ACCESS_KEYS, bucketsOf, filesOf, LOST_CONTENT, RIGHTS } from './content.ts'
import type { BackupContext } from './context.ts'
import { drawName, forEach, inTurns, passes, sleep } from './context.ts'
import { doorsOf } from './doors.ts'
import { addExpiring, type Expiring } from './expiring.ts'
import type { Hold } from './hold.ts'
import { holdFiles } from './hold.ts'
import type { Listing, OnDamage } from './listing.ts'
import { readListing } from './listing.ts'
import type { SavedFiles } from './moment.ts'

export type RestoreWish = {
  /** What the names begin with, as `BUCKET/KEY` with one character for each byte. Empty for everything. */
  readonly start: string
  /** Only the file with exactly this name. */
  readonly isOne?: boolean
  /** Replaces files that exist. */
  readonly replaces?: boolean
  /** Another bucket that gets the files. It must exist. */
  readonly to?: string
  /** Access keys come back as well. */
  readonly withKeys?: boolean
}

export type RestoreReport = {
  readonly files: number
  readonly bytes: number
  /** Files that exist already, and were kept as they are. */
  readonly kept: readonly string[]
  /** Files that lack old versions now. Their bucket keeps none, or has others in their place. */
  readonly lackOldVersions: readonly string[]
  /** Files that the backup does not have whole, each with the reason. */
  readonly damaged: readonly { readonly name: string; readonly reason: string }[]
  readonly buckets: readonly string[]
  /** Buckets that an interrupted restore has left closed. Only a restore of the whole bucket opens them. */
  readonly staysClosed: readonly string[]
  /** Users with rights who do not exist in this cluster. */
  readonly missingUsers: readonly string[]
  readonly accessKeys: readonly string[]
  /** Buckets that did not get the lifecycle rules of the backup: they existed, or the server is older than 0.5.0. */
  readonly withoutRules: readonly string[]
  /** Restored objects that lifecycle rules will delete. */
  readonly expiring: readonly Expiring[]
  /** The one object that was asked for had a delete marker as its current version. */
  readonly wasDeleted: boolean
}

const FILES_AT_ONCE = 8
const ATTEMPTS = 5

/** Rejects with `not-found`, before it changes anything, if the backup lacks the bucket, prefix or object. */
export async function restoreFiles(
  context: BackupContext,
  calls: SavingCalls,
  saved: SavedFiles,
  wish: RestoreWish,
): Promise<RestoreReport> {
  const [listing = []] = saved.listings
  const missingUsers = new Set<string>()
  /** Why each damaged piece of names is left out. Several readers meet it. */
  const lost = new Map<string, string>()
  const onDamage = (names: string, reason: string): void => void lost.set(names, reason)
  const [wanted = ''] = wish.start.split('/', 1)
  await requireInBackup(context, saved, wish)
  const buckets: string[] = []
  const withoutRules: string[] = []
  /** Nobody can use these before they are whole. */
  const closed: string[] = []
  const staysClosed: string[] = []
  const coversBuckets = wish.isOne !== true && (wish.start === '' || wish.start === `${wanted}/`)
  if (wish.to === undefined)
    for await (const { name: bucket, record, listing: own } of bucketsOf(context, saved.listings, wanted, onDamage)) {
      if (wanted !== '' && bucket !== wanted) continue
      const rights = await rightsTo(context, own, saved.users, bucket, onDamage)
      const rules = await rulesOf(context, own, bucket, onDamage)
      const made = await calls.restoreBucket({ bucket, record, ...rights, rules, opens: false })
      if (rules.length > 0 && made.hasSameRules !== true && (made.isNew || coversBuckets)) withoutRules.push(bucket)
      for (const user of made.missingUsers) missingUsers.add(user)
      if (made.isNew) (made.wasClosed === true && !coversBuckets ? staysClosed : closed).push(bucket)
      buckets.push(bucket)
    }
  const accessKeys: string[] = []
  if (wish.withKeys === true)
    for await (const { name, value } of readListing(context, listing, ACCESS_KEYS, onDamage)) {
      const id = name.slice(ACCESS_KEYS.length)
      const { isNew } = await calls.restoreKey({ id, record: value, user: userOf(saved, id) })
      if (isNew) accessKeys.push(id)
    }

  const report = { files: 0, bytes: 0, kept: [] as string[], damaged: [] as { name: string; reason: string }[] }
  const lacking = new Set<string>()
  const expiring = new Map<string, Expiring>()
  let wasDeleted = false
  const whole = (): RestoreReport => ({
    ...report,
    damaged: [...report.damaged, ...Array.from(lost, ([name, reason]) => ({ name, reason }))],
    withoutRules,
    expiring: Array.from(expiring.values()),
    wasDeleted,
    lackOldVersions: Array.from(lacking),
    buckets,
    staysClosed,
    missingUsers: Array.from(missingUsers),
    accessKeys,
  })
  const hold = await holdFiles(context, calls)
  if (hold === undefined && wish.to !== undefined)
    throw new SkeinError(failure('not-found', `there is no bucket ${wish.to}`))
  if (hold === undefined) return whole()
  try {
    const doors = doorsOf(closed, async (bucket) => {
      await calls.restoreBucket({ bucket, record: EMPTY, readers: [], writers: [], opens: true })
    })
    const chosen = async function* (): AsyncGenerator<SavedFile> {
      for await (const file of filesOf(context, saved.listings, wish.start, onDamage))
        if (wish.isOne !== true || file.name === wish.start) {
          wasDeleted ||= wish.isOne === true && file.isMarker && !file.isOld
          await doors.begin(file)
          yield file
        }
    }
    // The first version that comes back is the current one. It must be the newest, also if its content takes longer than that of older ones.
    const bringBack = inTurns<SavedFile>(async (file) => {
      try {
        const done = await restoreFile(context, hold, file, wish)
        if (done.isLeftOut === true && !file.isMarker) lacking.add(file.name)
        if (!done.isNew) {
          if (!file.isOld && !file.isMarker) report.kept.push(file.name)
        } else {
          if (!file.isOld && !file.isMarker) report.files++
          report.bytes += done.bytes
          const { expiresMs: firstMs = 0, ruleId: rule = '' } = done
          const slash = file.name.indexOf('/')
          const [bucket, firstKey] = [wish.to ?? file.name.slice(0, slash), shownName(file.name.slice(slash + 1))]
          if (firstMs > 0) addExpiring(expiring, { bucket, rule, isOld: file.isOld, firstKey, firstMs })
        }
      } catch (error) {
        // The record of a bucket can be in a damaged piece. Then the other buckets come back all the same.
        const isLeftOut = (code: string): boolean =>
          code === 'backup-damaged' || (code === 'not-found' && wish.to === undefined && lost.size > 0)
        if (!(error instanceof SkeinError) || !isLeftOut(error.code)) throw error
        report.damaged.push({ name: file.name, reason: error.message })
      }
      await doors.end(file)
    })
    await forEach(chosen(), FILES_AT_ONCE, bringBack)
    await doors.openAll()
  } finally {
    await hold.end()
  }
  return whole()
}

async function requireInBackup(
  context: BackupContext,
  { listings }: SavedFiles,
  { start, isOne }: RestoreWish,
): Promise<void> {
  if (start === '') return
  // A damaged piece may hold the name. The restore then reports that damage.
  let isDamaged = false
  const onDamage = (): void => void (isDamaged = true)
  const [bucket = ''] = start.split('/', 1)
  let hasBucket = false
  for await (const { name } of bucketsOf(context, listings, bucket, onDamage)) hasBucket ||= name === bucket
  const key = shownName(start.slice(bucket.length + 1))
  if (hasBucket && key === '' && isOne !== true) return
  // Names are sorted, so an exact match comes first.
  const first = await filesOf(context, listings, start, onDamage).next()
  if (isDamaged || (first.done !== true && (isOne !== true || first.value.name === start))) return
  const what = hasBucket
    ? `object ${isOne === true ? '' : 'with the prefix '}${JSON.stringify(key)} in the bucket ${bucket}`
    : `bucket ${JSON.stringify(shownName(bucket))}`
  const hint = 'Check the name, or choose another backup with --at. skein backup list TARGET shows them.'
  throw new SkeinError({ ...failure('not-found', `this backup has no ${what}`), hint })
}

async function rulesOf(
  context: BackupContext,
  listing: Listing,
  bucket: string,
  onDamage: OnDamage,
): Promise<Uint8Array> {
  for await (const { name, value } of readListing(context, listing, RULES + bucket, onDamage))
    return name === RULES + bucket ? value : EMPTY
  return EMPTY
}

async function rightsTo(
  context: BackupContext,
  listing: Listing,
  users: SavedFiles['users'],
  bucket: string,
  onDamage: OnDamage,
): Promise<{ readonly readers: readonly string[]; readonly writers: readonly string[] }> {
  const rights = { read: new Set<string>(), write: new Set<string>() }
  const prefix = `${RIGHTS}${bucket}/`
  for await (const { name } of readListing(context, listing, prefix, onDamage)) {
    const [right, number = ''] = name.slice(prefix.length).split('/')
    const user = users[number]
    // Rights of users who were deleted mean nothing.
    if (user !== undefined && (right === 'read' || right === 'write')) rights[right].add(user)
  }
  const writers = Array.from(rights.write)
  return { readers: Array.from(rights.read).filter((user) => !rights.write.has(user)), writers }
}

function userOf({ users }: SavedFiles, id: string): string {
  const owner = ownerOf(id)
  return typeof owner === 'number' ? (users[owner] ?? '') : ''
}

type Done = Pick<RestoreResponse, 'isNew' | 'isLeftOut' | 'expiresMs' | 'ruleId'> & { readonly bytes: number }

async function restoreFile(context: BackupContext, hold: Hold, saved: SavedFile, wish: RestoreWish): Promise<Done> {
  const { calls } = hold
  const slash = saved.name.indexOf('/')
  const file = drawName(context.world)
  const request = {
    hold: hold.id,
    file,
    bucket: wish.to ?? saved.name.slice(0, slash),
    key: fromLatin1(saved.name.slice(slash + 1)),
    head: saved.head,
    replaces: wish.replaces === true,
    isOld: saved.isOld,
    asks: false,
  }
  const { content } = saved
  if (content === undefined) throw new SkeinError(failure('backup-damaged', LOST_CONTENT))
  if ('value' in content) {
    const response = await calls.restoreFile({ ...request, content: content.value, blobs: EMPTY })
    return { ...response, bytes: content.value.length }
  }
  // The content of a file that is there already would be sent in vain, for example after an interruption.
  if (saved.isOld || !request.replaces) {
    const wanted = await calls.restoreFile({ ...request, content: EMPTY, blobs: EMPTY, asks: true })
    if (!wanted.isNew) return { isNew: false, isLeftOut: wanted.isLeftOut === true, bytes: 0 }
  }
  const list = decodeBlobList(content.list)
  if (!list.ok) throw new SkeinError(failure('backup-damaged', `the parts of ${saved.name} cannot be read`))
  const blobs: StoredBlob[] = []
  for (const blob of list.value.blobs) blobs.push(await restoreBlob(context, hold, file, blob))
  const response = await calls.restoreFile({
    ...request,
    content: EMPTY,
    blobs: encodeBlobList({ blobs, checksums: list.value.checksums }),
  })
  return { ...response, bytes: blobs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) }
}

/** What a call sends at once. Requests of servers have at most 2 MiB. */
const MESSAGE_BYTES = 262_144

/** Writes the content of a blob as a new one. If a server fails meanwhile, another one gets it from the beginning. */
async function restoreBlob(context: BackupContext, hold: Hold, file: string, blob: StoredBlob): Promise<StoredBlob> {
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
      if (!passes(error) || attempt >= ATTEMPTS) throw error
      await sleep(context.world, PAUSE_MS)
    }
  }
}
const PAUSE_MS = 500

/** Names as they are stored have one character for each byte. */
export const storedName = (name: string): string => latin1(utf8(name))
const shownName = (stored: string): string => text(fromLatin1(stored))
