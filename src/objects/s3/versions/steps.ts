/**
 * Computes the transaction operations that add or remove an object version. Pure, so tests can check it against a
 * model.
 */
import { fromLatin1 } from '../../../platform/base/index.ts'
import type { ContentNames, ObjectHead, StoredBlob } from '../../metadata/index.ts'
import {
  contentNames,
  deleting,
  encodeObjectHead,
  FIRST_ID,
  headKey,
  isNullVersion,
  markerKey,
  oldNullKey,
  putting,
  versionAfter,
  versionKey,
} from '../../metadata/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { ObjectContent } from '../writing.ts'
import { freeing, storing } from '../writing.ts'
import type { NameState, Place } from './state.ts'

/** A version before it is assigned an id. A delete marker has no content or headers. */
export type NewVersion = Pick<ObjectHead, 'sizeBytes' | 'etag' | 'fields' | 'invocation' | 'modifiedMs'> & {
  readonly content: ObjectContent | undefined
  readonly isByRule?: boolean
}

export type Step = { readonly head: ObjectHead; readonly operations: readonly RequestOp[] }

export const contentOf = ({ bucket, key }: Place, head: ObjectHead): ContentNames =>
  contentNames(`${bucket}/${key}`, head)

/** Writes the head of the current version, replacing `replaced`. */
function heading({ bucket, key }: Place, head: ObjectHead, replaced: ObjectHead | undefined): readonly RequestOp[] {
  const [own, other] = [headKey(bucket, key), markerKey(bucket, key)]
  const [to, from] = head.isMarker ? [other, own] : [own, other]
  const isOther = replaced !== undefined && replaced.isMarker !== head.isMarker
  return [putting(to, encodeObjectHead(head)), ...(isOther ? [deleting(from)] : [])]
}

/** Makes the current version noncurrent. */
function retiring({ bucket, key }: Place, current: ObjectHead, replacedMs: number): readonly RequestOp[] {
  const isNull = isNullVersion(current)
  const version = current.version === '' ? FIRST_ID : current.version
  return [
    putting(versionKey(bucket, key, version), encodeObjectHead({ ...current, version, isNull, replacedMs })),
    ...(isNull ? [putting(oldNullKey(bucket, key), fromLatin1(version))] : []),
  ]
}

/** Adds a version. While versioning is suspended it is the null version, and replaces any earlier null version. */
export function adding(place: Place, state: NameState, made: NewVersion, random: string): Step {
  const { bucket, key } = place
  const { keeping, current, oldNull, nullBlobs } = state
  const { content, isByRule = false, ...described } = made
  const isNull = !keeping.isOn
  // Keep timestamps strictly increasing: clients sort versions by them, and some use them as names.
  const modifiedMs = Math.max(made.modifiedMs, (current?.modifiedMs ?? 0) + 1)
  const version = versionAfter(current?.version ?? '', random)
  const head = { ...described, modifiedMs, version, isNull, replacedMs: 0, isMarker: content === undefined, isByRule }
  const isReplaced = isNull && current !== undefined && isNullVersion(current)
  const ended =
    isNull && oldNull !== '' ? [deleting(versionKey(bucket, key, oldNull)), deleting(oldNullKey(bucket, key))] : []
  return {
    head,
    operations: [
      ...heading(place, head, current),
      ...(current === undefined || isReplaced ? [] : retiring(place, current, modifiedMs)),
      ...ended,
      ...(content === undefined && !isNull ? [] : storing(contentOf(place, head), content, isNull ? nullBlobs : [])),
    ],
  }
}

/** A version to delete, with its blobs. */
export type Ended = { readonly head: ObjectHead; readonly blobs: readonly StoredBlob[] }

/** Deletes the current version and promotes `next`, the newest noncurrent one. */
export function endingCurrent(
  place: Place,
  { head, blobs }: Ended,
  next: ObjectHead | undefined,
): readonly RequestOp[] {
  const { bucket, key } = place
  const ended = endingContent(place, { head, blobs })
  if (next === undefined) return [deleting(head.isMarker ? markerKey(bucket, key) : headKey(bucket, key)), ...ended]
  return [
    ...heading(place, { ...next, replacedMs: 0 }, head),
    deleting(versionKey(bucket, key, next.version)),
    ...(isNullVersion(next) ? [deleting(oldNullKey(bucket, key))] : []),
    ...ended,
  ]
}

export function endingOld(place: Place, { head, blobs }: Ended): readonly RequestOp[] {
  const { bucket, key } = place
  return [
    deleting(versionKey(bucket, key, head.version)),
    ...(isNullVersion(head) ? [deleting(oldNullKey(bucket, key))] : []),
    ...endingContent(place, { head, blobs }),
  ]
}

function endingContent(place: Place, { head, blobs }: Ended): readonly RequestOp[] {
  if (head.isMarker) return []
  const { value, list } = contentOf(place, head)
  // A multipart upload of one empty part leaves an empty blob list, so always delete the list.
  const other = blobs.length === 0 ? [deleting(fromLatin1(value))] : freeing(blobs)
  return [...other, deleting(fromLatin1(list))]
}

/** Writes a version as the object's only one, or rewrites the current one. `replaced` are its previous blobs. */
export function placing(
  place: Place,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  return [...heading(place, head, undefined), ...keeping(place, head, content, replaced)]
}

/** Like `placing`, for a noncurrent version. */
export function placingOld(
  place: Place,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  return [...retiring(place, head, head.replacedMs), ...keeping(place, head, content, replaced)]
}

const keeping = (
  place: Place,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] => (content === undefined ? [] : storing(contentOf(place, head), content, replaced))
