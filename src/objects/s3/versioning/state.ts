/** Reads an object's records in a versioned bucket, at one revision. */
import { latin1, ok, type Result } from '../../../platform/base/index.ts'
import type { VersioningState, ObjectHead, StoredBlob } from '../../metadata/index.ts'
import {
  headKey,
  versionedBucketKey,
  listKey,
  markerKey,
  noncurrentNullKey,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { Compare, RangeRequest, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { headOf, blobListOf } from '../guard.ts'
import type { S3Error } from '../errors.ts'

export type ObjectName = Pick<S3Request, 'bucket' | 'key'>

export type VersionState = {
  readonly versioning: VersioningState
  /** The current version or delete marker, if any. */
  readonly current: ObjectHead | undefined
  /** The internal version id of the object's `null` version if that is noncurrent, otherwise empty. */
  readonly oldNull: string
  /** The blobs that hold the content of the object's `null` version. */
  readonly nullBlobs: readonly StoredBlob[]
  /** The mod revisions of the object's metadata records, 0 if absent. The first is that of the current version. */
  readonly revisions: readonly number[]
}

const keysOf = ({ bucket, key }: ObjectName): readonly Uint8Array[] => [
  headKey(bucket, key),
  markerKey(bucket, key),
  noncurrentNullKey(bucket, key),
  listKey(bucket, key),
]

/** The reads of a versioned object's metadata records, for `stateIn`. */
export const stateRanges = (object: ObjectName): readonly RangeRequest[] => keysOf(object).map((key) => range(key))
export const STATE_RANGES = 4

export function stateIn(
  versioning: VersioningState,
  responses: readonly RangeResponse[],
): Result<VersionState, S3Error> {
  const [head, marker, oldNull, list] = responses.slice(0, STATE_RANGES).map(({ kvs }) => kvs[0])
  const stored = head ?? marker
  const current = stored === undefined ? ok(undefined) : headOf(stored)
  if (!current.ok) return current
  const blobs = blobListOf(responses[STATE_RANGES - 1])
  if (!blobs.ok) return blobs
  return ok({
    versioning,
    current: current.value,
    oldNull: oldNull === undefined ? '' : latin1(oldNull.value),
    nullBlobs: blobs.value.blobs,
    revisions: [head, marker, oldNull, list].map((record) => record?.modRevision ?? 0),
  })
}

/** Transaction compares that hold if the object's records and the bucket's versioning state are unchanged. */
export const stateUnchanged = (object: ObjectName, { versioning, revisions }: VersionState): readonly Compare[] => [
  unchanged(versionedBucketKey(object.bucket), versioning.revision),
  ...keysOf(object).map((key, at) => unchanged(key, revisions[at] ?? 0)),
]

export const isSameState = (state: VersionState, other: VersionState): boolean =>
  state.versioning.revision === other.versioning.revision &&
  state.revisions.every((revision, at) => revision === other.revisions[at])
