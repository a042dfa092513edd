/**
 * Conditional writes to unversioned buckets. The transaction commits only if the object is unchanged since its
 * preconditions were checked, so exactly one of several concurrent `if-none-match: *` writes succeeds.
 *
 * A retry after a lost response would fail against its own write, and lock out a client that uses the object as a lock.
 * So the AWS SDK's invocation id is stored in the object's metadata, to recognize retries.
 */
import { fromLatin1, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { WrittenBlob } from '../../storage/blobs/index.ts'
import type { Compare, RangeRequest, RangeResponse, RequestOp } from '../../protocol/etcd/index.ts'
import { CHANGED, finish, ifConnected, runPlan, type Plan } from './commit-loop.ts'
import type { S3Request } from './request.ts'
import { isConditional, checkWritePreconditions } from './preconditions.ts'
import type { ObjectState } from './guard.ts'
import { guardCompares, guardRanges, checkGuards, versioningOf, objectRanges, parseObjectState } from './guard.ts'
import type { S3Error } from './errors.ts'
import type { Store } from './store.ts'
import type { OperationContext } from './context.ts'
import type { ContentKeys, BlobList, UnversionedHead, StoredBlob } from '../metadata/index.ts'
import {
  contentKeys,
  encodeObjectHead,
  encodeBlobList,
  encodeBlobRecord,
  garbageKey,
  headKey,
  listKey,
  neverVersioned,
  NO_VERSION,
  blobKey,
  placementGroupKey,
  deleteOp,
  isFirstVersion,
  notModifiedSince,
  putOp,
  unchanged,
} from '../metadata/index.ts'

/** An object's content: inline bytes, a newly written blob, or existing blobs. */
export type ObjectContent =
  | { readonly bytes: Uint8Array }
  | { readonly written: WrittenBlob }
  | (Pick<BlobList, 'blobs'> & Partial<BlobList>)

export type WriteResult = {
  /** False if an earlier attempt of this request already applied the write, or if it was a no-op. */
  readonly isNew: boolean
  /** The version id or `null`. Undefined if versioning was never enabled. */
  readonly version?: string
  readonly isMarker?: boolean
  /** The stored object's timestamp. Omitted if it is the one that the caller supplied. */
  readonly modifiedMs?: number
}

/** Extra compares and operations for a write's transaction. */
export type TxnExtras = {
  readonly compare: readonly Compare[]
  readonly success: readonly RequestOp[]
}

export type ObjectWrite = {
  readonly request: S3Request
  /** The object's new metadata. Omitted for a deletion. */
  readonly head?: UnversionedHead
  /** The object's new content. Omitted for a deletion or a metadata-only change. */
  readonly content?: ObjectContent
  readonly extras?: TxnExtras
  /** Returns extra operations for the write's transaction that depend on the new version id. */
  readonly notes?: (written: WriteResult) => readonly RequestOp[]
  /** Whether an earlier attempt of this request wrote the object as it is now. */
  readonly isDone: (seen: ObjectState) => boolean
  /** The object as a self-copy read it. The write applies only if the object is unchanged since. */
  readonly basis?: ObjectState
  /** Whether a lifecycle rule, rather than a client, deletes the object. */
  readonly isByRule?: boolean
}

const WRITTEN: Result<WriteResult, S3Error> = { ok: true, value: { isNew: true } }
const WAS_WRITTEN: Result<WriteResult, S3Error> = { ok: true, value: { isNew: false } }

/** Writes or deletes an object in an unversioned bucket. Fails with `VERSIONED` if the bucket is versioned. */
export function writeUnversioned(
  context: OperationContext,
  change: ObjectWrite,
  done: Done<WriteResult, S3Error>,
): void {
  runPlan(context, change.request, planWrite(context.store, change), done, done)
}

export type WritePlan = Plan<Result<WriteResult, S3Error>>
/** The highest revision that this server has seen, which is all that planners may know of the store. */
export type SeenRevision = Pick<Store, 'revision'>

function planWrite(store: SeenRevision, change: ObjectWrite): WritePlan {
  const { request: req, basis } = change
  if (basis !== undefined) return checkAndWrite(change, basis)
  // A plain put needs no prior read: it assumes an object without blobs, and a conflict corrects that.
  if (!isConditional(req)) return overwrite(store, change, NO_OBJECT, MAX_ATTEMPTS)
  // Nor does create-if-absent, the usual way to take a lock.
  const isCreate = req.fields.get('if-none-match')?.trim() === '*' && !req.fields.has('if-match')
  if (isCreate) return writeIfUnchanged(change, NO_OBJECT)
  return {
    type: 'read',
    ranges: rangesFor(req),
    onRead(responses) {
      if (versioningOf(responses) !== undefined) return finish(VERSIONED)
      const seen = objectIn(req, responses)
      return seen.ok ? checkAndWrite(change, seen.value) : finish(seen)
    },
  }
}

export const NO_OBJECT: ObjectState = { head: undefined, modRevision: 0, blobs: [], partChecksums: [], listRevision: 0 }

/** The reads of an object's current metadata and its null version's blob list, without the content. */
const rangesFor = (req: S3Request): readonly RangeRequest[] => [...guardRanges(req), ...objectRanges(req)]

function objectIn(req: S3Request, responses: readonly RangeResponse[]): Result<ObjectState, S3Error> {
  const records = checkGuards(req, responses)
  return records.ok ? parseObjectState(records.value) : records
}

function readObject(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  done: Done<ObjectState, S3Error>,
): void {
  store.read(rangesFor(req), req.untilMs, (read) => done(read.ok ? objectIn(req, read.value) : read))
}

function checkAndWrite(change: ObjectWrite, seen: ObjectState): WritePlan {
  const allowed = checkWritePreconditions(change.request, seen.head)
  if (allowed.ok) return writeIfUnchanged(change, seen)
  return finish(change.isDone(seen) ? WAS_WRITTEN : allowed)
}

function writeIfUnchanged(change: ObjectWrite, seen: ObjectState): WritePlan {
  const { request: req, basis } = change
  const conditions = [unchanged(headKey(req.bucket, req.key), seen.modRevision)]
  return commitWrite(change, seen, conditions, (now) => {
    if (now.modRevision === seen.modRevision) return finish(OUTDATED)
    if (basis !== undefined) return finish(CHANGED)
    return checkAndWrite(change, now)
  })
}

/** An unconditional write. The old object's blob list must still match what was read, because those blobs are freed. */
function overwrite(store: SeenRevision, change: ObjectWrite, seen: ObjectState, tries: number): WritePlan {
  const { bucket, key } = change.request
  const conditions = [
    ...revisionFence(store, [headKey(bucket, key)], tries),
    unchanged(listKey(bucket, key), seen.listRevision),
  ]
  return commitWrite(change, seen, conditions, (now) =>
    ifConnected(() => {
      const wasUnfenced = tries <= 1
      if (wasUnfenced && now.listRevision === seen.listRevision) return finish(OUTDATED)
      return overwrite(store, change, now, tries - 1)
    }),
  )
}

/** The number of attempts of an unconditional object write. The last one skips `revisionFence`, to avoid livelock. */
export const MAX_ATTEMPTS = 3

/**
 * Fences a write: the compares hold only if the objects are no newer than this server's last seen revision. Otherwise a
 * write delayed between servers could overwrite a newer one from its own client. On conflict the write is retried while
 * the client is connected. The last attempt is unfenced, to avoid livelock under contention.
 */
export function revisionFence(store: SeenRevision, heads: readonly Uint8Array[], tries: number): Compare[] {
  return tries > 1 ? heads.map((head) => notModifiedSince(head, store.revision())) : []
}

/** An object write's transaction. `onChanged` continues from the object's state if a compare failed. */
function commitWrite(
  change: ObjectWrite,
  seen: ObjectState,
  conditions: readonly Compare[],
  onChanged: (now: ObjectState) => WritePlan,
): WritePlan {
  const { request: req } = change
  const extras = extrasOf(change, { isNew: true })
  return {
    type: 'commit',
    compare: [...guardCompares(req), ...conditions, neverVersioned(req.bucket), ...extras.compare],
    success: [...operationsOf(change, seen.blobs), ...extras.success],
    reread: rangesFor(req),
    frees: change.head === undefined,
    onCommit: () => finish(WRITTEN),
    onConflict(responses) {
      const records = checkGuards(req, responses)
      if (!records.ok) return finish(records)
      if (versioningOf(responses) !== undefined) return finish(VERSIONED)
      const now = parseObjectState(records.value)
      return now.ok ? onChanged(now.value) : finish(now)
    },
  }
}

/** Collects a write's extra compares and operations, including those that commit a new blob. */
export function extrasOf({ content, extras, notes }: ObjectWrite, written: WriteResult): TxnExtras {
  const blobCommit = content !== undefined && 'written' in content ? commitBlobOps(content.written) : undefined
  return {
    compare: [...(extras?.compare ?? []), ...(blobCommit?.compare ?? [])],
    success: [...(extras?.success ?? []), ...(notes?.(written) ?? []), ...(blobCommit?.success ?? [])],
  }
}

/** Checks access and preconditions before the body arrives, so that the client need not send it in vain. */
export function precheckWrite(
  context: Pick<OperationContext, 'store'>,
  req: S3Request,
  done: (allowed: Result<void, S3Error>) => void,
): void {
  readObject(context, req, (seen) => {
    if (!seen.ok) return done(seen)
    const { head } = seen.value
    // Skip the preconditions for what may be a retry of the request that wrote the object. Only the body's ETag can
    // confirm that.
    const isRepeated = head !== undefined && head.invocation !== '' && head.invocation === invocationOf(req)
    return done(isRepeated ? ok() : checkWritePreconditions(req, head))
  })
}

/** Returns a predicate for whether an earlier attempt of this request wrote an object. */
export const isOwnWrite =
  ({ invocation, etag }: UnversionedHead) =>
  ({ head }: ObjectState): boolean =>
    invocation !== '' && head?.invocation === invocation && head.etag === etag

/** Returns the id that AWS SDKs give to all attempts of one request. */
export const invocationOf = ({ fields }: Pick<S3Request, 'fields'>): string => fields.get('amz-sdk-invocation-id') ?? ''

/** Returns the operations that write or delete an object. `blobs` are its current blobs, to be freed. */
export function operationsOf(
  {
    request: { bucket, key },
    head,
    content,
  }: Pick<ObjectWrite, 'head' | 'content'> & {
    readonly request: Pick<S3Request, 'bucket' | 'key'>
  },
  blobs: readonly StoredBlob[],
): readonly RequestOp[] {
  const headOp =
    head === undefined ? deleteOp(headKey(bucket, key)) : putOp(headKey(bucket, key), encodeObjectHead(head))
  if (head !== undefined && content === undefined) return [headOp]
  return [headOp, ...contentOps(contentKeys(`${bucket}/${key}`, NO_VERSION), content, blobs)]
}

/** Returns the operations that write or delete a version's content. `replaced` are its previous blobs. */
export function contentOps(
  names: ContentKeys,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  const [value, list] = [fromLatin1(names.value), fromLatin1(names.list)]
  if (content !== undefined && !('bytes' in content)) {
    const blobs = 'written' in content ? { blobs: [content.written] } : content
    // A completion of a multipart upload may find the object that a concurrent one made of the same blobs.
    const kept = new Set(blobs.blobs.map(({ id }) => id))
    const freed = replaced.filter(({ id }) => !kept.has(id))
    return [...freeBlobsOps(freed), putOp(list, encodeBlobList(blobs)), deleteOp(value)]
  }
  // A multipart upload of one empty part leaves an empty blob list, which must not outlive the object.
  const isListed = replaced.length > 0 || content === undefined
  const unlisted = isListed ? [...freeBlobsOps(replaced), deleteOp(list)] : []
  return [...unlisted, content === undefined ? deleteOp(value) : putOp(value, content.bytes)]
}

/** Operations that queue unreferenced blobs for garbage collection. */
export function freeBlobsOps(blobs: readonly StoredBlob[]): readonly RequestOp[] {
  const [first] = blobs
  return first === undefined ? [] : [putOp(garbageKey(first), encodeBlobList({ blobs }))]
}

/**
 * Commits a newly written blob. Fails if its record has expired (its chunks may be gone), or if its placement group has
 * moved (it may be under-replicated).
 */
export function commitBlobOps(blob: WrittenBlob): TxnExtras {
  return {
    compare: [isFirstVersion(blobKey(blob)), unchanged(placementGroupKey(blob.group), blob.groupRevision)],
    success: [putOp(blobKey(blob), encodeBlobRecord(blob))],
  }
}

/** Sentinel: the bucket is versioned, so use the versioned write path. */
export const VERSIONED: Result<never, S3Error> = {
  ok: false,
  error: { code: 'SlowDown', message: 'Versioning has just been enabled on the bucket: try again.' },
}
/**
 * Sentinel: the write failed on a compare that is not about the object, for example because its new blob has expired.
 */
export const OUTDATED: Result<never, S3Error> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The content was abandoned before it was complete: try again.' },
}
