/** Permanently deletes one version. Deleting the current version promotes the newest noncurrent one. */
import { fromLatin1, ok, type Done, type Result } from '../../../platform/base/index.ts'
import {
  contentKeys,
  isNullVersion,
  isVersionId,
  range,
  rangesOf,
  rangeOp,
  unchanged,
  prefixRange,
  versionKey,
  objectVersionsPrefix,
} from '../../metadata/index.ts'
import type { Compare, RangeRequest, RangeResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { guardCompares, guardRanges, headOf, checkGuards, versioningOf, blobListOf } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import { CHANGED, type WriteResult } from '../write-unversioned.ts'
import { idOf, NULL_VERSION } from './version-ids.ts'
import { stateUnchanged, STATE_RANGES, stateIn, stateRanges } from './state.ts'
import { deleteCurrentOps, deleteNoncurrentOps } from './version-ops.ts'
import { UNVERSIONED } from './add-version.ts'

const ONLY_ROOT: Result<never, S3Error> = s3Error(
  'AccessDenied',
  'Only root may delete single versions of a bucket that keeps them. Without a version, the object can be restored.',
)

/**
 * Permanently deletes an object version, if it exists. Fails with `UNVERSIONED` if the bucket never had versioning
 * enabled.
 */
export function removeVersion(
  context: OperationContext,
  req: S3Request,
  wanted: Removed,
  done: Done<WriteResult, S3Error>,
): void {
  context.store.read(rangesFor(req, wanted.version), req.untilMs, (answers) =>
    answers.ok ? removeSeen(context, req, { ...wanted, answers: answers.value }, done) : done(answers),
  )
}

/** The object version to delete. With `isOld`, it is deleted only if it is still noncurrent. */
type Removed = { readonly version: string; readonly isOld?: boolean }

/** Reads both the object's current and noncurrent records: the version id may match either. */
function rangesFor(req: S3Request, version: string): readonly RangeRequest[] {
  const { bucket, key } = req
  const state = [...guardRanges(req), ...stateRanges(req), prefixRange(objectVersionsPrefix(bucket, key), 1)]
  if (!isVersionId(version)) return state
  const { list } = contentKeys(`${bucket}/${key}`, { version, isNull: false })
  return [...state, range(versionKey(bucket, key, version)), range(fromLatin1(list))]
}

type RemovalRequest = Removed & { readonly answers: readonly RangeResponse[] }
/** A planned version deletion. The compares in `conditions` hold while the object's records are unchanged. */
type Removal = {
  readonly written: WriteResult
  readonly conditions: readonly Compare[]
  readonly operations: readonly RequestOp[]
}

function removeSeen(
  context: OperationContext,
  req: S3Request,
  asked: RemovalRequest,
  done: Done<WriteResult, S3Error>,
): void {
  const planned = plan(req, asked)
  if (!planned.ok) return done(planned)
  if (typeof planned.value === 'string') return removeVersion(context, req, { ...asked, version: planned.value }, done)
  const { written, conditions, operations } = planned.value
  if (operations.length === 0) return done(ok(written))
  const request = {
    compare: [...guardCompares(req), ...conditions],
    success: operations,
    failure: rangesFor(req, asked.version).map(rangeOp),
  }
  return context.store.commit(request, { ...req, frees: true }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok(written))
    if (req.isCancelled?.() === true || context.clock.monotonicMs() >= req.untilMs) return done(CHANGED)
    return removeSeen(context, req, { ...asked, answers: rangesOf(result.value) }, done)
  })
}

/**
 * Plans the deletion of an object version. For a noncurrent `null` version, returns its internal id to look up instead.
 */
function plan(req: S3Request, { version, isOld, answers }: RemovalRequest): Result<Removal | string, S3Error> {
  const rest = checkGuards(req, answers)
  if (!rest.ok) return rest
  const keeping = versioningOf(answers)
  if (keeping === undefined) return UNVERSIONED
  if (req.user !== undefined) return ONLY_ROOT
  const state = stateIn(keeping, rest.value)
  if (!state.ok) return state
  const { current, oldNull, nullBlobs } = state.value
  const [newest, old] = rest.value.slice(STATE_RANGES).map(({ kvs }) => kvs[0])
  const listed = blobListOf(rest.value[STATE_RANGES + 2])
  if (!listed.ok) return listed
  const { bucket, key } = req
  if (current !== undefined && (version === idOf(current) || version === current.version)) {
    if (isOld === true) return ok({ written: { isNew: false }, conditions: [], operations: [] })
    const next = newest === undefined ? ok(undefined) : headOf(newest)
    if (!next.ok) return next
    const blobs = isNullVersion(current) ? nullBlobs : listed.value.blobs
    const still = newest === undefined ? [] : [unchanged(newest.key, newest.modRevision)]
    return ok({
      written: { isNew: true, version: idOf(current), isMarker: current.isMarker },
      conditions: [...stateUnchanged(req, state.value), ...still],
      operations: deleteCurrentOps(req, { head: current, blobs }, next.value),
    })
  }
  if (version === NULL_VERSION && oldNull !== '') return ok(oldNull)
  if (old === undefined) return ok({ written: { isNew: false, version }, conditions: [], operations: [] })
  const head = headOf(old)
  if (!head.ok) return head
  const isNull = isNullVersion(head.value)
  return ok({
    written: { isNew: true, version: idOf(head.value), isMarker: head.value.isMarker },
    conditions: [
      unchanged(versionKey(bucket, key, version), old.modRevision),
      ...(isNull ? stateUnchanged(req, state.value) : []),
    ],
    operations: deleteNoncurrentOps(req, { head: head.value, blobs: isNull ? nullBlobs : listed.value.blobs }),
  })
}
