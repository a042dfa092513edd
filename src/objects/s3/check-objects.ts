/** Finds objects that have lost data, or would if the given servers were lost. */
import { EMPTY, fromLatin1, latin1, ok, type Done, type Result } from '../../platform/base/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import type {
  CheckObjectsRequest,
  CheckObjectsResponse,
  ServerBlobStats,
  LostObject,
} from '../../protocol/wire/index.ts'
import { CHECK_OBJECTS_REQUEST, CHECK_OBJECTS_RESPONSE } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { failureOf } from './admin-handlers.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { BlobHealth, InspectBlobs, StoredBlob } from '../metadata/index.ts'
import type { OperationContext } from './context.ts'
import type { Store } from './store.ts'
import {
  latin1PrefixEnd,
  decodeLostBlob,
  decodeBlobList,
  decodePointer,
  INLINE_CONTENT,
  PACKS,
  prefixRange,
  VERSION_CONTENT,
  BLOB_LISTS,
  LOST_BLOBS,
  VERSION_BLOB_LISTS,
  range,
  parseVersionKey,
} from '../metadata/index.ts'

export type CheckObjectsContext = Pick<OperationContext, 'pageRecords'> & {
  readonly world: Pick<World, 'clock'>
  readonly store: Pick<Store, 'read'>
  readonly inspect: InspectBlobs
  /** The servers with a replica of the object metadata space, which also holds inline objects. */
  readonly nameCopies: () => readonly bigint[]
  /** How many replicas the object metadata space is missing. */
  readonly missingNameCopies: () => number
  /** Calls back once this server's view of the catalogue is up to date. */
  readonly refresh: (untilMs: number, done: (fresh: Result<void>) => void) => void
}

const TIMEOUT_MS = 10_000
const PAGE = 100
const LOST_PAGE = 1_000
/** Limits on the size and duration of one response listing damaged objects. The caller paginates. */
const MAX_PAGES = 10
const MAX_SCAN_MS = 2_000

export const checkHandler =
  (context: CheckObjectsContext): UnaryHandler =>
  (message, call) => {
    const request = CHECK_OBJECTS_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const untilMs = Math.min(call.deadlineMs, context.world.clock.monotonicMs() + TIMEOUT_MS)
    const check = (): void =>
      checkObjects(context, request.value, untilMs, (checked) => {
        if (checked.ok) call.respond([CHECK_OBJECTS_RESPONSE.encode(checked.value)])
        else call.fail(toStatus(failureOf(checked.error)))
      })
    if (context.nameCopies().length > 0) return check()
    // A server that has just started may not know the object metadata space yet.
    return context.refresh(untilMs, (fresh) => (fresh.ok ? check() : call.fail(toStatus(fresh.error))))
  }

function checkObjects(
  context: CheckObjectsContext,
  { without, after, bucket }: CheckObjectsRequest,
  untilMs: number,
  done: Done<CheckObjectsResponse, S3Error>,
): void {
  const names = context.nameCopies()
  // The object metadata space does not exist yet, so there are no objects to check.
  if (names.length === 0)
    return done(ok({ files: [], next: EMPTY, servers: [], nameCopies: 0, nameCopiesLeft: 0, missing: 0 }))
  return context.inspect(without, untilMs, (health) => {
    if (health === undefined) return done(METADATA_UNAVAILABLE)
    const { endangered, away } = health
    // An unreachable server may never return, so its metadata replica does not count as remaining.
    const left = names.filter((id) => !without.includes(id) && !away.has(id))
    const named = { nameCopies: names.length, nameCopiesLeft: left.length }
    // Missing metadata replicas count in addition to missing blob replicas.
    const counts = { ...named, missing: health.missing + context.missingNameCopies() }
    const servers = [...health.servers, ...unreachableMetadataServers(names, health)]
    return readLost(context, untilMs, (lost) => {
      if (!lost.ok) return done(lost)
      if (lost.value.size === 0 && endangered.size === 0)
        return done(ok({ files: [], next: EMPTY, servers, ...counts }))
      return context.store.read([prefixRange(PACKS, 1)], untilMs, (packs) => {
        if (!packs.ok) return done(packs)
        const hasPacks = packs.value[0]?.kvs.length === 1
        return findAffectedObjects(
          context,
          { lost: lost.value, endangered, hasPacks, bucket, after: latin1(after), untilMs },
          (found) => done(found.ok ? ok({ ...found.value, servers, ...counts }) : found),
        )
      })
    })
  })
}

/**
 * Unreachable servers that hold object metadata but no blobs. They are reported too, because inline objects are then
 * under-replicated.
 */
const unreachableMetadataServers = (
  names: readonly bigint[],
  { servers, away }: BlobHealth,
): readonly ServerBlobStats[] =>
  names
    .filter((id) => away.has(id) && servers.every(({ memberId }) => memberId !== id))
    .map((memberId) => ({ memberId, isAway: true, parts: 0, bytes: 0, late: 0, unchecked: 0, isFull: false }))

const METADATA_UNAVAILABLE = s3Error('ServiceUnavailable', 'Object metadata (.files) could not be read: try again.')

/** Reads the number of lost bytes of each damaged blob, by blob id. */
function readLost(
  { store }: CheckObjectsContext,
  untilMs: number,
  done: Done<ReadonlyMap<string, number>, S3Error>,
): void {
  const lost = new Map<string, number>()
  const page = (from: string): void =>
    store.read([range(fromLatin1(from), fromLatin1(latin1PrefixEnd(LOST_BLOBS)), LOST_PAGE)], untilMs, (responses) => {
      if (!responses.ok) return done(responses)
      const stored = responses.value[0]?.kvs ?? []
      for (const { key, value } of stored) {
        const blob = decodeLostBlob(value)
        lost.set(latin1(key).slice(latin1(key).lastIndexOf('/') + 1), blob.ok ? blob.value.lostBytes : 0)
      }
      const last = stored.at(-1)
      return last === undefined || stored.length < LOST_PAGE ? done(ok(lost)) : page(`${latin1(last.key)}\0`)
    })
  page(LOST_BLOBS)
}

type Search = {
  readonly lost: ReadonlyMap<string, number>
  readonly endangered: ReadonlySet<number>
  readonly hasPacks: boolean
  readonly bucket: string
  readonly after: string
  readonly untilMs: number
}

/** The key prefixes of blob lists: for null versions, and for all other versions. */
const ALL_LISTS = [BLOB_LISTS, VERSION_BLOB_LISTS] as const

/** The same for pointers into packs. */
const ALL_POINTERS = [INLINE_CONTENT, VERSION_CONTENT] as const

/** The blobs that a blob list or a pointer names, and the size of its object. */
function storageOf(
  key: string,
  value: Uint8Array,
): { readonly blobs: readonly StoredBlob[]; readonly sizeBytes: number } {
  if (ALL_POINTERS.some((prefix) => key.startsWith(prefix))) {
    const pointer = decodePointer(value)
    return { blobs: pointer === undefined ? [] : [pointer.pack], sizeBytes: pointer?.length ?? 0 }
  }
  const list = decodeBlobList(value)
  const blobs = list.ok ? list.value.blobs : []
  return { blobs, sizeBytes: blobs.reduce((sum, blob) => sum + blob.sizeBytes, 0) }
}

/** Scans the blob lists and pointers of all objects, because there is no index from blob to object. */
function findAffectedObjects(
  { world: { clock }, store, pageRecords = PAGE }: CheckObjectsContext,
  { lost, endangered, hasPacks, bucket: within, after, untilMs }: Search,
  done: Done<Pick<CheckObjectsResponse, 'files' | 'next'>, S3Error>,
): void {
  const objects: LostObject[] = []
  const kinds = hasPacks ? [...ALL_LISTS, ...ALL_POINTERS] : ALL_LISTS
  const prefixes = kinds.map((lists) => (within === '' ? lists : `${lists}${within}/`))
  const endMs = Math.min(untilMs, clock.monotonicMs() + MAX_SCAN_MS)
  const page = (prefix: string, at: string): void =>
    store.read([range(fromLatin1(at), fromLatin1(latin1PrefixEnd(prefix)), pageRecords)], untilMs, (responses) => {
      if (!responses.ok) return done(responses)
      const stored = responses.value[0]?.kvs ?? []
      for (const { key, value } of stored) {
        const { blobs, sizeBytes } = storageOf(prefix, value)
        const lostBlobBytes = blobs.reduce((sum, { id }) => sum + (lost.get(id) ?? 0), 0)
        // Which bytes of a pack are lost is not recorded, so all its objects count.
        const lostBytes = Math.min(sizeBytes, lostBlobBytes)
        if (lostBytes === 0 && !blobs.some(({ group }) => endangered.has(group))) continue
        const listed = latin1(key).slice(BLOB_LISTS.length)
        const isNull = prefix.startsWith(BLOB_LISTS) || prefix.startsWith(INLINE_CONTENT)
        const { name: path, id } = isNull ? { name: listed, id: '' } : parseVersionKey(listed)
        const [, bucket = '', name = ''] = /^([^/]*)\/([^]*)$/.exec(path) ?? []
        objects.push({ bucket, key: fromLatin1(name), sizeBytes, lostBytes, version: id })
      }
      const last = stored.at(-1)
      const isFinished = last === undefined || stored.length < pageRecords
      const following = isFinished ? prefixes[prefixes.indexOf(prefix) + 1] : prefix
      if (following === undefined) return done(ok({ files: objects, next: EMPTY }))
      const next = isFinished ? following : `${latin1(last.key)}\0`
      if (objects.length >= MAX_PAGES * pageRecords || clock.monotonicMs() >= endMs)
        return done(ok({ files: objects, next: fromLatin1(next) }))
      return page(following, next)
    })
  // The caller's pagination cursor is used only if it lies under one of these prefixes.
  const [first = BLOB_LISTS] = prefixes
  const begun = prefixes.find((prefix) => after.startsWith(prefix))
  page(begun ?? first, begun === undefined ? first : after)
}
