/**
 * RPCs for browsing, transferring and deleting objects without an access key, for the console and `client.bucket`. Transfers use a
 * presigned URL. That of a download forces an attachment unless the caller asks otherwise, and that of an upload is
 * bound to the page's origin. Stored HTML is sandboxed either way (`responder.ts`).
 */
import { EMPTY, failure, fromLatin1, latin1, ok, PHRASE, utf8, type Failure } from '../../platform/base/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import type { Call, UnaryHandler } from '../../api/listener/index.ts'
import {
  DELETE_OBJECT_REQUEST,
  DELETE_OBJECTS_REQUEST,
  OBJECT_VERSIONS_REQUEST,
  OBJECT_VERSIONS_RESPONSE,
  PRESIGN_REQUEST,
  LIST_OBJECTS_REQUEST,
  MEASURE_REQUEST,
  PRESIGN_RESPONSE,
  LIST_OBJECTS_RESPONSE,
  MEASURE_RESPONSE,
  OBJECT_PATHS,
  type ListedEntry,
  type ObjectVersionView,
  type PresignRequest,
} from '../../protocol/wire/index.ts'
import { FIRST_VERSION_ID, isVersionId, versionSortKey } from '../metadata/index.ts'
import type { S3Users } from './authorization.ts'
import { downloadKeyId, ID_RANDOM_BYTES, type KeyOwner } from './access-keys.ts'
import { type S3Request, internalRequest, isBucketName, parseObjectPath } from './request.ts'
import { deleteOne } from './delete-object.ts'
import { deleteMany, MAX_OBJECTS } from './delete-objects.ts'
import { failureOf } from './admin-handlers.ts'
import { type Entry, listObjects } from './listing.ts'
import { percentEncoded } from './percent-encoding.ts'
import type { OperationContext } from './context.ts'
import { uploadRequest } from './presigned-uploads.ts'
import { presignedPath } from './signer.ts'
import { MAX_EXPIRES_S } from './sigv4.ts'
import { type ListedVersion, listVersions } from './versioning/listing.ts'
import { idOf } from './versioning/version-ids.ts'

const TIMEOUT_MS = 10_000
const MAX_ENTRIES = 1_000
/** Each version has up to 8 KiB of headers. */
const MAX_VERSIONS = 100
const VALID_S = 60
/** The time budget for one RPC that sums the object sizes under a prefix. The caller paginates. */
const MEASURE_BUDGET_MS = 300

type BrowseContext = OperationContext & {
  readonly users: S3Users
  readonly secretOf: (id: string) => string
}

type Handlers = readonly (readonly [path: string, handler: UnaryHandler])[]

export function browseHandlers(context: BrowseContext): ReadonlyMap<string, UnaryHandler> {
  return new Map([
    ...bucketHandlers(context),
    ...objectHandlers(context),
    [OBJECT_PATHS.deleteObjects, deleteObjectsHandler(context)],
    [OBJECT_PATHS.address, presignHandler(context)],
  ])
}

const untilOf = ({ clock }: BrowseContext, { deadlineMs }: Call): number =>
  Math.min(deadlineMs, clock.monotonicMs() + TIMEOUT_MS)

/**
 * Builds an internal S3 read request for the gRPC caller. Undefined if a non-root caller has never been granted access
 * to a bucket.
 */
function requestFor(context: BrowseContext, bucket: string, call: Call): S3Request | undefined {
  const { users } = context
  const caller = users.callerOf(call)
  const user = caller === undefined || caller.isRoot ? undefined : users.numberOf(caller.name)
  if (user === undefined && caller?.isRoot === false) return undefined
  return { ...internalRequest({ bucket, key: '', user, untilMs: untilOf(context, call) }), right: 'read' }
}

function bucketHandlers(context: BrowseContext): Handlers {
  const { clock } = context
  const list: UnaryHandler = (message, call) => {
    const request = LIST_OBJECTS_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, prefix, after, most, isRecursive } = request.value
    const req = requestFor(context, bucket, call)
    if (req === undefined) return call.fail(toStatus(NO_PERMISSION))
    const listing = {
      prefix: latin1(prefix),
      delimiter: isRecursive === true ? '' : '/',
      after: latin1(after),
      limit: most === 0 ? MAX_ENTRIES : Math.min(most, MAX_ENTRIES),
    }
    return listObjects(context, req, listing, (page) => {
      if (!page.ok) return call.fail(toStatus(failureOf(page.error)))
      const { entries, next } = page.value
      const response = { entries: entries.map(listedAs), next: next === undefined ? EMPTY : fromLatin1(next) }
      return call.respond([LIST_OBJECTS_RESPONSE.encode(response)])
    })
  }

  const measure: UnaryHandler = (message, call) => {
    const request = MEASURE_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, prefix, after } = request.value
    const req = requestFor(context, bucket, call)
    if (req === undefined) return call.fail(toStatus(NO_PERMISSION))
    const endMs = clock.monotonicMs() + MEASURE_BUDGET_MS
    const scan = (objectCount: number, sizeBytes: number, from: string): void =>
      listObjects(context, req, { prefix: latin1(prefix), delimiter: '', after: from, limit: MAX_ENTRIES }, (page) => {
        if (!page.ok) return call.fail(toStatus(failureOf(page.error)))
        const { entries, next } = page.value
        const all = objectCount + entries.length
        const bytes = entries.reduce((sum, entry) => sum + ('head' in entry ? entry.head.sizeBytes : 0), sizeBytes)
        if (next !== undefined && clock.monotonicMs() < endMs) return scan(all, bytes, next)
        const response = { files: all, sizeBytes: bytes, next: next === undefined ? EMPTY : fromLatin1(next) }
        return call.respond([MEASURE_RESPONSE.encode(response)])
      })
    return scan(0, 0, latin1(after))
  }

  return [
    [OBJECT_PATHS.list, list],
    [OBJECT_PATHS.measure, measure],
  ]
}

function objectHandlers(context: BrowseContext): Handlers {
  const versions: UnaryHandler = (message, call) => {
    const request = OBJECT_VERSIONS_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, after, most } = request.value
    if (!namesObject(request.value)) return call.fail(toStatus(NO_OBJECT_NAMED))
    if (after !== '' && !isVersionId(after)) return call.fail(toStatus(BAD_TOKEN))
    const req = requestFor(context, bucket, call)
    if (req === undefined) return call.fail(toStatus(NO_PERMISSION))
    const key = latin1(request.value.key)
    const pageSize = most === 0 ? MAX_VERSIONS : Math.min(most, MAX_VERSIONS)
    const from =
      after === '' ? { after: '', afterVersion: '' } : { after: key, afterVersion: versionSortKey(key, after) }
    // The key sorts before all others with it as their prefix. One more entry shows whether it has further versions.
    return listVersions(context, req, { prefix: key, delimiter: '', ...from, limit: pageSize + 1 }, (page) => {
      if (!page.ok)
        return call.fail(toStatus(page.error.code === 'AccessDenied' ? NO_PERMISSION : failureOf(page.error)))
      const { entries, isTruncated } = page.value
      const ofKey = entries.filter((entry): entry is ListedVersion => 'key' in entry && entry.key === key)
      const shown = ofKey.slice(0, pageSize)
      const last = shown.at(-1)
      const hasMore = ofKey.length > pageSize || (isTruncated && ofKey.length === entries.length)
      const next = hasMore && last !== undefined ? last.head.version || FIRST_VERSION_ID : ''
      return call.respond([OBJECT_VERSIONS_RESPONSE.encode({ versions: shown.map(versionView), next })])
    })
  }

  const remove: UnaryHandler = (message, call) => {
    const request = DELETE_OBJECT_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, key, ifMatch } = request.value
    if (!namesObject(request.value)) return call.fail(toStatus(NO_OBJECT_NAMED))
    const reading = requestFor(context, bucket, call)
    if (reading === undefined) return call.fail(toStatus(NO_DELETING))
    const fields = new Map(ifMatch === '' ? [] : [['if-match', ifMatch]])
    const req: S3Request = { ...reading, method: 'DELETE', key: latin1(key), fields, right: 'write' }
    return deleteOne(context, req, undefined, (deleted) => {
      if (deleted.ok) return call.respond([EMPTY])
      const { code } = deleted.error
      const reason = code === 'AccessDenied' ? NO_DELETING : code === 'PreconditionFailed' ? REPLACED : undefined
      return call.fail(toStatus(reason ?? failureOf(deleted.error)))
    })
  }
  return [
    [OBJECT_PATHS.objectVersions, versions],
    [OBJECT_PATHS.deleteObject, remove],
  ]
}

function deleteObjectsHandler(context: BrowseContext): UnaryHandler {
  return (message, call) => {
    const request = DELETE_OBJECTS_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, keys } = request.value
    if (keys.length === 0 || keys.length > MAX_OBJECTS) return call.fail(toStatus(BAD_COUNT))
    if (!keys.every((key) => namesObject({ bucket, key: utf8(key) }))) return call.fail(toStatus(NO_OBJECT_NAMED))
    const reading = requestFor(context, bucket, call)
    if (reading === undefined) return call.fail(toStatus(NO_DELETING))
    const req: S3Request = { ...reading, right: 'write', isCancelled: () => call.cancelled }
    const deletions = keys.map((key) => ({ key, version: undefined }))
    return deleteMany(context, req, deletions, (deleted) => {
      if (!deleted.ok)
        return call.fail(toStatus(deleted.error.code === 'AccessDenied' ? NO_DELETING : failureOf(deleted.error)))
      const refused = deleted.value.filter(([kind]) => kind === 'Error').length
      if (refused === 0) return call.respond([EMPTY])
      return call.fail(
        toStatus(failure('invalid-request', `${refused} of ${keys.length} objects could not be deleted`)),
      )
    })
  }
}

/** Applies S3's rules for names. A slash in the bucket's name would address an object of another bucket. */
function namesObject({ bucket, key }: { readonly bucket: string; readonly key: Uint8Array }): boolean {
  return isBucketName(bucket) && key.length > 0 && parseObjectPath(`/${bucket}/${percentEncoded(key)}`).ok
}

function presignHandler(context: BrowseContext): UnaryHandler {
  const { clock, random, users, secretOf } = context
  return (message, call) => {
    const request = PRESIGN_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, key, host, uploadOrigin, upload, validSeconds = VALID_S } = request.value
    const isUpload = uploadOrigin !== ''
    // Without a key, a PUT would create the bucket, and a GET would list it for as long as the link is valid.
    const needsKey = isUpload || validSeconds !== VALID_S
    if (needsKey && (bucket === '' || key.length === 0)) return call.fail(toStatus(NO_OBJECT_NAMED))
    if (validSeconds < 1 || validSeconds > (isUpload ? VALID_S : MAX_EXPIRES_S))
      return call.fail(toStatus(BAD_VALIDITY))
    if (upload !== undefined && !namesObject(request.value)) return call.fail(toStatus(NO_OBJECT_NAMED))
    const transfer =
      isUpload || upload !== undefined
        ? uploadRequest(uploadOrigin, upload)
        : ok({ parameters: downloadParameters(request.value) })
    if (!transfer.ok) return call.fail(toStatus(transfer.error))
    const response = (owner: KeyOwner): void => {
      const id = downloadKeyId(owner, random.bytes(ID_RANDOM_BYTES), users.identity())
      const path = `/${percentEncoded(fromLatin1(bucket))}/${percentEncoded(key, true)}`
      const signer = { id, secret: secretOf(id) }
      const signed = presignedPath({ host, path, ...transfer.value, seconds: validSeconds }, signer, clock.wallMs())
      const confirmed = { isUpload, validSeconds, ...(upload && { operation: upload.operation }) }
      return call.respond([PRESIGN_RESPONSE.encode({ path: signed, ...confirmed })])
    }
    // Bucket permissions are checked when the presigned URL is used.
    const caller = users.callerOf(call)
    if (caller === undefined) return response('open')
    if (caller.name === 'root') return response('root')
    return users.number(caller.name, untilOf(context, call), (number) =>
      number.ok ? response(number.value) : call.fail(toStatus(number.error)),
    )
  }
}

function downloadParameters({ key, version, isInline }: PresignRequest): Readonly<Record<string, string>> {
  const name = key.subarray(key.lastIndexOf(SLASH) + 1)
  return {
    ...(version !== undefined && { versionId: version }),
    ...(isInline !== true && {
      'response-content-disposition': `attachment; filename*=UTF-8''${percentEncoded(name)}`,
      'response-content-type': 'application/octet-stream',
    }),
  }
}

const SLASH = 0x2f
const NO_OBJECT_NAMED: Failure = failure('invalid-request', 'the request needs a valid bucket name and object key')
const NO_PERMISSION: Failure = failure('permission-denied', 'browsing a bucket needs read permission')
const NO_DELETING: Failure = failure('permission-denied', 'deleting an object needs write permission on the bucket')
const REPLACED: Failure = failure(
  'invalid-request',
  `the object was not deleted, because it ${PHRASE.overwritten} since it was listed`,
)
const BAD_COUNT: Failure = failure('invalid-request', `a request deletes 1 to ${MAX_OBJECTS} objects`)
const BAD_TOKEN: Failure = failure('invalid-request', 'the pagination token was not issued by a server')
const BAD_VALIDITY: Failure = failure(
  'invalid-request',
  `a presigned download is valid for 1 to ${MAX_EXPIRES_S} seconds, and an upload for at most ${VALID_S}`,
)

function listedAs(entry: Entry): ListedEntry {
  if ('group' in entry) return { name: fromLatin1(entry.group), sizeBytes: 0, modifiedMs: 0 }
  const { sizeBytes, modifiedMs } = entry.head
  return { name: fromLatin1(entry.key), sizeBytes, modifiedMs }
}

function versionView({ head, isLatest }: ListedVersion): ObjectVersionView {
  const { isMarker: isDeleteMarker, sizeBytes, modifiedMs, etag } = head
  const headers = head.fields.map(({ name, value }) => ({ name, value: fromLatin1(value) }))
  return { version: idOf(head), isLatest, isDeleteMarker, sizeBytes, modifiedMs, etag, headers }
}
