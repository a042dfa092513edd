/**
 * Looks up an object and its content: the current version, or a given one. Only this file, `packs/`,
 * `objects/metadata/versions.ts` and `ops/backup/saved-objects.ts` know under which metadata keys content is stored.
 */
import { EMPTY, fromLatin1, latin1, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { ContentKeys, ObjectHead, PackPointer } from '../metadata/index.ts'
import {
  contentKeys,
  headKey,
  isNullVersion,
  isVersionId,
  markerKey,
  noncurrentNullKey,
  pointerIn,
  range,
  readAt,
  versionKey,
} from '../metadata/index.ts'
import type { KeyValue, RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import type { BlobReader, Blobs } from '../../storage/blobs/index.ts'
import type { HeaderList } from './response.ts'
import type { S3Request } from './request.ts'
import type { ByteRange } from './preconditions.ts'
import { guardRanges, headOf, checkGuards, versioningOf, blobListOf, type ObjectState } from './guard.ts'
import { readBlobs, readInline } from './object-reader.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import { httpDate } from '../../protocol/http/index.ts'
import { idOf, NULL_VERSION } from './versioning/version-ids.ts'

export type FoundObject = {
  readonly head: ObjectHead
  readonly seen: ObjectState
  /** The object's content, if it is stored inline and was requested. */
  readonly bytes: Uint8Array
  /** Where the requested content is instead, if it has been packed. */
  readonly packed?: PackPointer
  /** The S3 version id. Undefined if versioning was never enabled. */
  readonly version: string | undefined
}

type FindOptions = {
  /** A version id or `null`. Undefined for the current version. */
  readonly version: string | undefined
  readonly withBytes: boolean
}
const NO_VERSION: Result<never, S3Error> = s3Error('NoSuchVersion', 'There is no such version of the object.')
/** An object lookup is retried if the version is deleted between reading its metadata and its content. */
const ATTEMPTS = 3

export function findObject(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  options: FindOptions,
  done: Done<FoundObject, S3Error>,
  attempts: number = ATTEMPTS,
): void {
  const { bucket, key, untilMs } = req
  const { version, withBytes } = options
  const ofNull = contentRanges(contentKeys(`${bucket}/${key}`, NULL_HEAD), withBytes)
  const ranges = [...guardRanges(req), ...headRanges(req, version), ...ofNull]
  store.read(ranges, untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!responses.ok || !rest.ok) return done(rest.ok ? NO_VERSION : rest)
    const chosen = choose(rest.value, version)
    if (!chosen.ok) return done(chosen)
    if (typeof chosen.value === 'string')
      return findObject({ store }, req, { ...options, version: chosen.value }, done, attempts)
    const { head } = chosen.value
    const found = { ...chosen.value, version: versioningOf(responses.value) === undefined ? undefined : idOf(head) }
    if (isNullVersion(head)) return done(foundIn(found, rest.value.slice(HEADS)))
    const contentReads = contentRanges(contentKeys(`${bucket}/${key}`, head), withBytes)
    return readAtSeenRevision({ store }, contentReads, untilMs, (content) => {
      if (!content.ok) return done(content)
      const isContentMissing = withBytes && content.value.every(({ kvs }) => kvs.length === 0)
      if (!isContentMissing || attempts <= 1) return done(foundIn(found, content.value))
      return findObject({ store }, req, options, done, attempts - 1)
    })
  })
}

/**
 * Reads metadata at the highest revision this server has seen, from any replica that has it. Falls back to a
 * linearizable read.
 */
function readAtSeenRevision(
  { store }: Pick<OperationContext, 'store'>,
  ranges: readonly RangeRequest[],
  untilMs: number,
  done: Parameters<OperationContext['store']['read']>[2],
): void {
  const revision = store.revision()
  const atRevision = ranges.map((read) => readAt(read, revision))
  store.read(atRevision, untilMs, (responses) => (responses.ok ? done(responses) : store.read(ranges, untilMs, done)))
}

const NULL_HEAD = { version: '', isNull: true } as const

const contentRanges = ({ value, list }: ContentKeys, withBytes: boolean): readonly RangeRequest[] =>
  (withBytes ? [list, value] : [list]).map((name) => range(fromLatin1(name)))

/** The number of ranges that `headRanges` returns. */
const HEADS = 3

function headRanges({ bucket, key }: S3Request, version: string | undefined): readonly RangeRequest[] {
  const named = version !== undefined && isVersionId(version)
  const old = named ? versionKey(bucket, key, version) : noncurrentNullKey(bucket, key)
  return [headKey(bucket, key), markerKey(bucket, key), old].map((recordKey) => range(recordKey))
}

type Chosen = { readonly head: ObjectHead; readonly modRevision: number }

/** Returns the requested version, or the internal id under which a noncurrent null version must be looked up. */
function choose(responses: readonly RangeResponse[], version: string | undefined): Result<Chosen | string, S3Error> {
  const [object, marker, old] = responses.map(({ kvs }) => kvs[0])
  const newest = chosenIn(object ?? marker)
  if (!newest.ok) return newest
  const { head } = newest.value ?? {}
  if (version === undefined) {
    if (newest.value === undefined || head === undefined) return s3Error('NoSuchKey', GONE)
    return head.isMarker ? markerProblem('NoSuchKey', head) : ok(newest.value)
  }
  if (newest.value !== undefined && head !== undefined && (version === idOf(head) || version === head.version))
    return head.isMarker ? markerProblem('MethodNotAllowed', head) : ok(newest.value)
  if (old === undefined || (version !== NULL_VERSION && !isVersionId(version))) return NO_VERSION
  if (version === NULL_VERSION) return ok(latin1(old.value))
  const older = chosenIn(old)
  if (!older.ok || older.value === undefined) return older.ok ? NO_VERSION : older
  return older.value.head.isMarker ? markerProblem('MethodNotAllowed', older.value.head) : ok(older.value)
}

function chosenIn(stored: KeyValue | undefined): Result<Chosen | undefined, S3Error> {
  if (stored === undefined) return ok(undefined)
  const head = headOf(stored)
  return head.ok ? ok({ head: head.value, modRevision: stored.modRevision }) : head
}

const GONE = 'The object does not exist.'
const MARKED = 'The version is a delete marker, which has no content.'

/** The error for reading a delete marker. Its headers tell the client so, with the marker's version id. */
function markerProblem(code: 'NoSuchKey' | 'MethodNotAllowed', head: ObjectHead): Result<never, S3Error> {
  const fields: HeaderList = [
    ['x-amz-delete-marker', 'true'],
    ['x-amz-version-id', idOf(head)],
  ]
  if (code === 'NoSuchKey') return { ok: false, error: { code, message: GONE, fields } }
  const dated: HeaderList = [...fields, ['allow', 'DELETE'], ['last-modified', httpDate(head.modifiedMs)]]
  return { ok: false, error: { code, message: MARKED, fields: dated } }
}

function foundIn(
  { head, modRevision, version }: Chosen & Pick<FoundObject, 'version'>,
  [list, value]: readonly RangeResponse[],
): Result<FoundObject, S3Error> {
  const listed = blobListOf(list)
  if (!listed.ok) return listed
  const { blobs, checksums: partChecksums } = listed.value
  const seen = { head, modRevision, blobs, partChecksums, listRevision: list?.kvs[0]?.modRevision ?? 0 }
  const bytes = value?.kvs[0]?.value ?? EMPTY
  const packed = pointerIn(bytes, head.sizeBytes)
  return ok(packed === undefined ? { head, seen, bytes, version } : { head, seen, bytes: EMPTY, packed, version })
}

/** Reads a byte range of the object's content. */
export function contentOf(
  { blobs }: { readonly blobs: Pick<Blobs, 'read'> },
  { head, seen, bytes, packed }: FoundObject,
  { from, to }: ByteRange = { from: 0, to: head.sizeBytes },
): BlobReader {
  if (packed !== undefined)
    return readBlobs(blobs, [packed.pack], { from: packed.offset + from, to: packed.offset + to })
  return seen.blobs.length === 0 ? readInline(bytes.subarray(from, to)) : readBlobs(blobs, seen.blobs, { from, to })
}
