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
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import { failureOf } from './admin-handlers.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Blobs } from '../../storage/blobs/index.ts'
import { readPacked } from './packs/read-packed.ts'
import type { BlobHealth, InspectBlobs, PackPointer, StoredBlob } from '../metadata/index.ts'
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
  readonly blobs: Pick<Blobs, 'read'>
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
          {
            lost: lost.value,
            endangered,
            isWhatIf: without.length > 0,
            hasPacks,
            bucket,
            after: latin1(after),
            untilMs,
          },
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
  /** Whether the loss of servers is simulated. */
  readonly isWhatIf: boolean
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
type Storage = { readonly blobs: readonly StoredBlob[]; readonly sizeBytes: number; readonly pointer?: PackPointer }

function storageOf(prefix: string, value: Uint8Array): Storage {
  if (ALL_POINTERS.some((pointers) => prefix.startsWith(pointers))) {
    const pointer = decodePointer(value)
    return pointer === undefined
      ? { blobs: [], sizeBytes: 0 }
      : { blobs: [pointer.pack], sizeBytes: pointer.length, pointer }
  }
  const list = decodeBlobList(value)
  const blobs = list.ok ? list.value.blobs : []
  return { blobs, sizeBytes: blobs.reduce((sum, blob) => sum + blob.sizeBytes, 0) }
}

/**
 * A loss marker does not say which blocks are lost, so only a read shows which objects of a damaged pack are intact. If
 * a server keeps the reads waiting, none counts as intact.
 */
function findReadable(
  context: CheckObjectsContext,
  pointers: readonly PackPointer[],
  done: (readable: ReadonlySet<PackPointer>) => void,
): void {
  if (pointers.length === 0) return done(new Set())
  let isOver = false
  const end = (readable: readonly PackPointer[]): void => {
    if (isOver) return
    isOver = true
    timer.cancel()
    done(new Set(readable))
  }
  const timer = context.world.clock.setTimer(MAX_SCAN_MS, () => end([]))
  return readPacked(context, pointers, (read) => end(pointers.filter((one) => read.get(one) instanceof Uint8Array)))
}

function affectedIn(
  context: CheckObjectsContext,
  { lost, endangered, isWhatIf }: Search,
  { prefix, stored }: { readonly prefix: string; readonly stored: readonly KeyValue[] },
  done: (objects: readonly LostObject[]) => void,
): void {
  const entries = stored.map(({ key, value }) => ({ key, ...storageOf(prefix, value) }))
  const suspects = entries.flatMap(({ pointer }) =>
    pointer !== undefined && lost.has(pointer.pack.id) ? [pointer] : [],
  )
  findReadable(context, suspects, (readable) => {
    const objects: LostObject[] = []
    for (const { key, blobs, sizeBytes, pointer } of entries) {
      const isSpared = pointer !== undefined && readable.has(pointer)
      const lostBlobBytes = blobs.reduce((sum, { id }) => sum + (lost.get(id) ?? 0), 0)
      const lostBytes = isSpared ? 0 : Math.min(sizeBytes, lostBlobBytes)
      // A damaged pack is not repaired, so any one server may be the last that has its intact blocks.
      const isAtRisk = (isSpared && isWhatIf) || blobs.some(({ group }) => endangered.has(group))
      if (lostBytes === 0 && !isAtRisk) continue
      const listed = latin1(key).slice(BLOB_LISTS.length)
      const isNull = prefix.startsWith(BLOB_LISTS) || prefix.startsWith(INLINE_CONTENT)
      const { name: path, id } = isNull ? { name: listed, id: '' } : parseVersionKey(listed)
      const [, bucket = '', name = ''] = /^([^/]*)\/([^]*)$/.exec(path) ?? []
      objects.push({ bucket, key: fromLatin1(name), sizeBytes, lostBytes, version: id })
    }
    done(objects)
  })
}

/** Scans the blob lists and pointers of all objects, because there is no index from blob to object. */
function findAffectedObjects(
  context: CheckObjectsContext,
  search: Search,
  done: Done<Pick<CheckObjectsResponse, 'files' | 'next'>, S3Error>,
): void {
  const {
    world: { clock },
    store,
    pageRecords = PAGE,
  } = context
  const { hasPacks, bucket: within, after, untilMs } = search
  const objects: LostObject[] = []
  const kinds = hasPacks ? [...ALL_LISTS, ...ALL_POINTERS] : ALL_LISTS
  const prefixes = kinds.map((lists) => (within === '' ? lists : `${lists}${within}/`))
  const endMs = Math.min(untilMs, clock.monotonicMs() + MAX_SCAN_MS)
  const page = (prefix: string, at: string): void =>
    store.read([range(fromLatin1(at), fromLatin1(latin1PrefixEnd(prefix)), pageRecords)], untilMs, (responses) => {
      if (!responses.ok) return done(responses)
      const stored = responses.value[0]?.kvs ?? []
      return affectedIn(context, search, { prefix, stored }, (affected) => {
        objects.push(...affected)
        afterPage(prefix, stored)
      })
    })
  const afterPage = (prefix: string, stored: readonly KeyValue[]): void => {
    const last = stored.at(-1)
    const isFinished = last === undefined || stored.length < pageRecords
    const following = isFinished ? prefixes[prefixes.indexOf(prefix) + 1] : prefix
    if (following === undefined) return done(ok({ files: objects, next: EMPTY }))
    const next = isFinished ? following : `${latin1(last.key)}\0`
    if (objects.length >= MAX_PAGES * pageRecords || clock.monotonicMs() >= endMs)
      return done(ok({ files: objects, next: fromLatin1(next) }))
    return page(following, next)
  }
  // The caller's pagination cursor is used only if it lies under one of these prefixes.
  const [first = BLOB_LISTS] = prefixes
  const begun = prefixes.find((prefix) => after.startsWith(prefix))
  page(begun ?? first, begun === undefined ? first : after)
}
