/**
 * Computes the transaction operations that add or remove an object version. Pure, so tests can check it against a
 * model.
 */
import { fromLatin1 } from '../../../platform/base/index.ts'
import type { ContentKeys, ObjectHead, StoredBlob } from '../../metadata/index.ts'
import {
  contentKeys,
  deleteOp,
  encodeObjectHead,
  FIRST_VERSION_ID,
  headKey,
  isNullVersion,
  markerKey,
  noncurrentNullKey,
  putOp,
  nextVersionId,
  versionKey,
} from '../../metadata/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { freeBlobsOps, contentOps, type ObjectContent } from '../write-unversioned.ts'
import type { VersionState, ObjectName } from './state.ts'

/** A version before it is assigned an id. A delete marker has no content or headers. */
export type NewVersion = Pick<ObjectHead, 'sizeBytes' | 'etag' | 'fields' | 'invocation' | 'modifiedMs'> & {
  readonly content: ObjectContent | undefined
  readonly isByRule?: boolean
}

export type Step = { readonly head: ObjectHead; readonly operations: readonly RequestOp[] }

export const contentOf = ({ bucket, key }: ObjectName, head: ObjectHead): ContentKeys =>
  contentKeys(`${bucket}/${key}`, head)

/** Operations that write the metadata of an object's current version or delete marker, in place of `replaced`. */
function headOps(
  { bucket, key }: ObjectName,
  head: ObjectHead,
  replaced: ObjectHead | undefined,
): readonly RequestOp[] {
  const [currentKey, other] = [headKey(bucket, key), markerKey(bucket, key)]
  const [to, from] = head.isMarker ? [other, currentKey] : [currentKey, other]
  const isOther = replaced !== undefined && replaced.isMarker !== head.isMarker
  return [putOp(to, encodeObjectHead(head)), ...(isOther ? [deleteOp(from)] : [])]
}

/** Makes the current version noncurrent. */
function makeNoncurrentOps({ bucket, key }: ObjectName, current: ObjectHead, replacedMs: number): readonly RequestOp[] {
  const isNull = isNullVersion(current)
  const version = current.version === '' ? FIRST_VERSION_ID : current.version
  return [
    putOp(versionKey(bucket, key, version), encodeObjectHead({ ...current, version, isNull, replacedMs })),
    ...(isNull ? [putOp(noncurrentNullKey(bucket, key), fromLatin1(version))] : []),
  ]
}

/**
 * Operations that add an object version. While versioning is suspended it is the null version, and replaces any earlier
 * null version.
 */
export function addVersionOps(object: ObjectName, state: VersionState, added: NewVersion, random: string): Step {
  const { bucket, key } = object
  const { versioning, current, oldNull, nullBlobs } = state
  const { content, isByRule = false, ...described } = added
  const isNull = !versioning.isOn
  // Keep an object's version timestamps strictly increasing: clients sort versions by them, and some use them as names.
  const modifiedMs = Math.max(added.modifiedMs, (current?.modifiedMs ?? 0) + 1)
  const version = nextVersionId(current?.version ?? '', random)
  const head = { ...described, modifiedMs, version, isNull, replacedMs: 0, isMarker: content === undefined, isByRule }
  const isReplaced = isNull && current !== undefined && isNullVersion(current)
  const superseded =
    isNull && oldNull !== ''
      ? [deleteOp(versionKey(bucket, key, oldNull)), deleteOp(noncurrentNullKey(bucket, key))]
      : []
  return {
    head,
    operations: [
      ...headOps(object, head, current),
      ...(current === undefined || isReplaced ? [] : makeNoncurrentOps(object, current, modifiedMs)),
      ...superseded,
      ...(content === undefined && !isNull
        ? []
        : contentOps(contentOf(object, head), content, isNull ? nullBlobs : [])),
    ],
  }
}

/** A version to delete, with its blobs. */
export type DeletedVersion = { readonly head: ObjectHead; readonly blobs: readonly StoredBlob[] }

/** Deletes the current version and promotes `next`, the newest noncurrent one. */
export function deleteCurrentOps(
  object: ObjectName,
  { head, blobs }: DeletedVersion,
  next: ObjectHead | undefined,
): readonly RequestOp[] {
  const { bucket, key } = object
  const superseded = deleteContentOps(object, { head, blobs })
  if (next === undefined)
    return [deleteOp(head.isMarker ? markerKey(bucket, key) : headKey(bucket, key)), ...superseded]
  return [
    ...headOps(object, { ...next, replacedMs: 0 }, head),
    deleteOp(versionKey(bucket, key, next.version)),
    ...(isNullVersion(next) ? [deleteOp(noncurrentNullKey(bucket, key))] : []),
    ...superseded,
  ]
}

export function deleteNoncurrentOps(object: ObjectName, { head, blobs }: DeletedVersion): readonly RequestOp[] {
  const { bucket, key } = object
  return [
    deleteOp(versionKey(bucket, key, head.version)),
    ...(isNullVersion(head) ? [deleteOp(noncurrentNullKey(bucket, key))] : []),
    ...deleteContentOps(object, { head, blobs }),
  ]
}

function deleteContentOps(object: ObjectName, { head, blobs }: DeletedVersion): readonly RequestOp[] {
  if (head.isMarker) return []
  const { value, list } = contentOf(object, head)
  // A multipart upload of one empty part leaves an empty blob list, so always delete the list.
  const other = blobs.length === 0 ? [deleteOp(fromLatin1(value))] : freeBlobsOps(blobs)
  return [...other, deleteOp(fromLatin1(list))]
}

/** Writes a version as the object's only one, or rewrites the current one. `replaced` are its previous blobs. */
export function putCurrentOps(
  object: ObjectName,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  return [...headOps(object, head, undefined), ...versioning(object, head, content, replaced)]
}

/** Like `putCurrentOps`, for a noncurrent version. */
export function putNoncurrentOps(
  object: ObjectName,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  return [...makeNoncurrentOps(object, head, head.replacedMs), ...versioning(object, head, content, replaced)]
}

const versioning = (
  object: ObjectName,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] => (content === undefined ? [] : contentOps(contentOf(object, head), content, replaced))
