/**
 * RPCs for browsing, downloading and uploading objects without an access key, used by the console. Transfers use a
 * one-minute presigned URL. That of a download forces an attachment, so stored HTML cannot run with the visitor's
 * session, and that of an upload is bound to the page's origin.
 */
import type { Failure } from '../../platform/base/index.ts'
import { EMPTY, failure, fromLatin1, latin1 } from '../../platform/base/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import type { Call, UnaryHandler } from '../../api/listener/index.ts'
import {
  decodePresignRequest,
  decodeListFilesRequest,
  decodeMeasureRequest,
  encodePresignResponse,
  encodeListFilesResponse,
  encodeMeasureResponse,
  FILES_PATHS,
  type ListedEntry,
} from '../../protocol/wire/index.ts'
import type { S3Users } from './authorization.ts'
import { downloadKeyId, ID_RANDOM_BYTES, type KeyOwner } from './access-keys.ts'
import { type S3Request, internalRequest } from './request.ts'
import { failureOf } from './admin-handlers.ts'
import { type Entry, listObjects } from './listing.ts'
import { percentEncoded } from './percent-encoding.ts'
import type { OperationContext } from './context.ts'
import { presignedPath } from './signer.ts'

const TIMEOUT_MS = 10_000
const MAX_ENTRIES = 1_000
const VALID_S = 60
/** The time budget for one RPC that sums the object sizes under a prefix. The caller paginates. */
const MEASURE_BUDGET_MS = 300

type BrowseContext = Pick<OperationContext, 'clock' | 'random' | 'store'> & {
  readonly users: S3Users
  readonly secretOf: (id: string) => string
}

export function browseHandlers(context: BrowseContext): ReadonlyMap<string, UnaryHandler> {
  const { clock, random, users, secretOf } = context
  const untilOf = ({ deadlineMs }: Call): number => Math.min(deadlineMs, clock.monotonicMs() + TIMEOUT_MS)

  /**
   * Builds an internal S3 read request for the gRPC caller. Undefined if a non-root caller has never been granted
   * access to a bucket.
   */
  const requestFor = (bucket: string, call: Call): S3Request | undefined => {
    const caller = users.callerOf(call)
    const user = caller === undefined || caller.isRoot ? undefined : users.numberOf(caller.name)
    if (user === undefined && caller?.isRoot === false) return undefined
    return { ...internalRequest({ bucket, key: '', user, untilMs: untilOf(call) }), right: 'read' }
  }

  const list: UnaryHandler = (message, call) => {
    const request = decodeListFilesRequest(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, prefix, after, most } = request.value
    const req = requestFor(bucket, call)
    if (req === undefined) return call.fail(toStatus(NO_PERMISSION))
    const wanted = {
      prefix: latin1(prefix),
      delimiter: '/',
      after: latin1(after),
      most: most === 0 ? MAX_ENTRIES : Math.min(most, MAX_ENTRIES),
    }
    return listObjects(context, req, wanted, (page) => {
      if (!page.ok) return call.fail(toStatus(failureOf(page.error)))
      const { entries, next } = page.value
      const answer = { entries: entries.map(listedAs), next: next === undefined ? EMPTY : fromLatin1(next) }
      return call.respond([encodeListFilesResponse(answer)])
    })
  }

  const measure: UnaryHandler = (message, call) => {
    const request = decodeMeasureRequest(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, prefix, after } = request.value
    const req = requestFor(bucket, call)
    if (req === undefined) return call.fail(toStatus(NO_PERMISSION))
    const endMs = clock.monotonicMs() + MEASURE_BUDGET_MS
    const scan = (files: number, sizeBytes: number, from: string): void =>
      listObjects(context, req, { prefix: latin1(prefix), delimiter: '', after: from, most: MAX_ENTRIES }, (page) => {
        if (!page.ok) return call.fail(toStatus(failureOf(page.error)))
        const { entries, next } = page.value
        const all = files + entries.length
        const bytes = entries.reduce((sum, one) => sum + ('head' in one ? one.head.sizeBytes : 0), sizeBytes)
        if (next !== undefined && clock.monotonicMs() < endMs) return scan(all, bytes, next)
        const answer = { files: all, sizeBytes: bytes, next: next === undefined ? EMPTY : fromLatin1(next) }
        return call.respond([encodeMeasureResponse(answer)])
      })
    return scan(0, 0, latin1(after))
  }

  const address: UnaryHandler = (message, call) => {
    const request = decodePresignRequest(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, key, host, uploadOrigin } = request.value
    const isUpload = uploadOrigin !== ''
    // A PUT without a key would create the bucket.
    if (isUpload && (bucket === '' || key.length === 0)) return call.fail(toStatus(NO_OBJECT_NAMED))
    const answer = (owner: KeyOwner): void => {
      const id = downloadKeyId(owner, random.bytes(ID_RANDOM_BYTES))
      const path = `/${percentEncoded(fromLatin1(bucket))}/${percentEncoded(key, true)}`
      const name = key.subarray(key.lastIndexOf(SLASH) + 1)
      const parameters = {
        'response-content-disposition': `attachment; filename*=UTF-8''${percentEncoded(name)}`,
        'response-content-type': 'application/octet-stream',
      }
      const signer = { id, secret: secretOf(id) }
      const transfer = isUpload ? { parameters: {}, uploadOrigin } : { parameters }
      const signed = presignedPath({ host, path, ...transfer, seconds: VALID_S }, signer, clock.wallMs())
      return call.respond([encodePresignResponse({ path: signed, isUpload })])
    }
    // Bucket permissions are checked when the presigned URL is used.
    const caller = users.callerOf(call)
    if (caller === undefined) return answer('open')
    if (caller.name === 'root') return answer('root')
    return users.number(caller.name, untilOf(call), (number) =>
      number.ok ? answer(number.value) : call.fail(toStatus(number.error)),
    )
  }
  return new Map([
    [FILES_PATHS.list, list],
    [FILES_PATHS.measure, measure],
    [FILES_PATHS.address, address],
  ])
}

const SLASH = 0x2f
const NO_OBJECT_NAMED: Failure = failure('invalid-request', 'an upload needs a bucket and a key')
const NO_PERMISSION: Failure = failure('permission-denied', 'browsing a bucket needs read permission')

function listedAs(entry: Entry): ListedEntry {
  if ('group' in entry) return { name: fromLatin1(entry.group), sizeBytes: 0, modifiedMs: 0 }
  const { sizeBytes, modifiedMs } = entry.head
  return { name: fromLatin1(entry.key), sizeBytes, modifiedMs }
}
