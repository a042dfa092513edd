/** Permanently deletes one version. Deleting the current version promotes the newest noncurrent one. */
import { fromLatin1, ok, type Done, type Result } from '../../../platform/base/index.ts'
import {
  contentKeys,
  isNullVersion,
  isVersionId,
  range,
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
import { finish, ifConnected, ifInTime, runPlan } from '../commit-loop.ts'
import type { WritePlan, WriteResult } from '../write-unversioned.ts'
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
  target: Removed,
  done: Done<WriteResult, S3Error>,
): void {
  runPlan(context, req, readAndRemove(req, target), done, done)
}

function readAndRemove(req: S3Request, target: Removed): WritePlan {
  return {
    type: 'read',
    ranges: rangesFor(req, target.version),
    onRead: (responses) => planRemoval(req, target, responses),
  }
}

/**
 * The object version to delete. A lifecycle rule sets `isOld` to what it has seen, and never promotes a version: it deletes
 * this one only if it is still noncurrent, or still alone. A restore may have added versions below it.
 */
type Removed = { readonly version: string; readonly isOld?: boolean }

/** Reads both the object's current and noncurrent records: the version id may match either. */
function rangesFor(req: S3Request, version: string): readonly RangeRequest[] {
  const { bucket, key } = req
  const state = [...guardRanges(req), ...stateRanges(req), prefixRange(objectVersionsPrefix(bucket, key), 1)]
  if (!isVersionId(version)) return state
  const { list } = contentKeys(`${bucket}/${key}`, { version, isNull: false })
  return [...state, range(versionKey(bucket, key, version)), range(fromLatin1(list))]
}

/** A planned version deletion. The compares in `conditions` hold while the object's records are unchanged. */
type Removal = {
  readonly written: WriteResult
  readonly conditions: readonly Compare[]
  readonly operations: readonly RequestOp[]
}

function commitRemoval(req: S3Request, target: Removed, { written, conditions, operations }: Removal): WritePlan {
  return {
    type: 'commit',
    compare: [...guardCompares(req), ...conditions],
    success: operations,
    reread: rangesFor(req, target.version),
    frees: true,
    onCommit: () => finish(ok(written)),
    onConflict: (responses) => ifConnected(() => ifInTime(() => planRemoval(req, target, responses))),
  }
}

function hasNoNoncurrent({ bucket, key }: S3Request): Compare {
  const versions = prefixRange(objectVersionsPrefix(bucket, key))
  return { ...unchanged(versions.key, 0), rangeEnd: versions.rangeEnd }
}

function planRemoval(req: S3Request, target: Removed, responses: readonly RangeResponse[]): WritePlan {
  const { version, isOld } = target
  const records = checkGuards(req, responses)
  if (!records.ok) return finish(records)
  const versioning = versioningOf(responses)
  if (versioning === undefined) return finish(UNVERSIONED)
  if (req.user !== undefined) return finish(ONLY_ROOT)
  const state = stateIn(versioning, records.value)
  if (!state.ok) return finish(state)
  const { current, oldNull, nullBlobs } = state.value
  const [newest, noncurrent] = records.value.slice(STATE_RANGES).map(({ kvs }) => kvs[0])
  const listed = blobListOf(records.value[STATE_RANGES + 2])
  if (!listed.ok) return finish(listed)
  if (current !== undefined && (version === idOf(current) || version === current.version)) {
    if (isOld === true) return finish(ok({ isNew: false }))
    if (isOld === false && newest !== undefined) return finish(ok({ isNew: false }))
    const promoted = newest === undefined ? ok(undefined) : headOf(newest)
    if (!promoted.ok) return finish(promoted)
    const blobs = isNullVersion(current) ? nullBlobs : listed.value.blobs
    const promotedUnchanged =
      newest === undefined ? [hasNoNoncurrent(req)] : [unchanged(newest.key, newest.modRevision)]
    return commitRemoval(req, target, {
      written: { isNew: true, version: idOf(current), isMarker: current.isMarker },
      conditions: [...stateUnchanged(req, state.value), ...promotedUnchanged],
      operations: deleteCurrentOps(req, { head: current, blobs }, promoted.value),
    })
  }
  // A noncurrent `null` version is stored under an internal id.
  if (version === NULL_VERSION && oldNull !== '') return readAndRemove(req, { ...target, version: oldNull })
  if (noncurrent === undefined) return finish(ok({ isNew: false, version }))
  const head = headOf(noncurrent)
  if (!head.ok) return finish(head)
  const isNull = isNullVersion(head.value)
  return commitRemoval(req, target, {
    written: { isNew: true, version: idOf(head.value), isMarker: head.value.isMarker },
    conditions: [
      unchanged(versionKey(req.bucket, req.key, version), noncurrent.modRevision),
      ...(isNull ? stateUnchanged(req, state.value) : []),
    ],
    operations: deleteNoncurrentOps(req, { head: head.value, blobs: isNull ? nullBlobs : listed.value.blobs }),
  })
}
