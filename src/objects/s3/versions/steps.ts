/**
 * Says which records change when a name gets a new version, or loses one. These functions only compute, so that a test can compare them with a
 * plain list of versions.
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

/** What a version is apart from its place among the others. A marker has neither content nor fields. */
export type NewVersion = Pick<ObjectHead, 'sizeBytes' | 'etag' | 'fields' | 'invocation' | 'modifiedMs'> & {
  readonly content: ObjectContent | undefined
  readonly isByRule?: boolean
}

export type Step = { readonly head: ObjectHead; readonly operations: readonly RequestOp[] }

export const contentOf = ({ bucket, key }: Place, head: ObjectHead): ContentNames =>
  contentNames(`${bucket}/${key}`, head)

/** Writes the current version, in the place of another one. */
function heading({ bucket, key }: Place, head: ObjectHead, replaced: ObjectHead | undefined): readonly RequestOp[] {
  const [own, other] = [headKey(bucket, key), markerKey(bucket, key)]
  const [to, from] = head.isMarker ? [other, own] : [own, other]
  const isOther = replaced !== undefined && replaced.isMarker !== head.isMarker
  return [putting(to, encodeObjectHead(head)), ...(isOther ? [deleting(from)] : [])]
}

/** Puts the current version among the old ones. */
function retiring({ bucket, key }: Place, current: ObjectHead, replacedMs: number): readonly RequestOp[] {
  const isNull = isNullVersion(current)
  const version = current.version === '' ? FIRST_ID : current.version
  return [
    putting(versionKey(bucket, key, version), encodeObjectHead({ ...current, version, isNull, replacedMs })),
    ...(isNull ? [putting(oldNullKey(bucket, key), fromLatin1(version))] : []),
  ]
}

/** While versions are off, each new version is the null one, and takes the place of the one before, wherever that is. */
export function adding(place: Place, state: NameState, made: NewVersion, random: string): Step {
  const { bucket, key } = place
  const { keeping, current, oldNull, nullBlobs } = state
  const { content, isByRule = false, ...described } = made
  const isNull = !keeping.isOn
  // Programs sort versions by their times, and some name them by these.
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

/** A version and the blobs that have its content. */
export type Ended = { readonly head: ObjectHead; readonly blobs: readonly StoredBlob[] }

/** Removes the current version. The newest of the old ones takes its place. */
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
  // An upload whose only part was empty has a list without blobs.
  const other = blobs.length === 0 ? [deleting(fromLatin1(value))] : freeing(blobs)
  return [...other, deleting(fromLatin1(list))]
}

/** Writes a version as the only one of its name, or once more. `replaced` are the blobs of its content that there were. */
export function placing(
  place: Place,
  head: ObjectHead,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  return [...heading(place, head, undefined), ...keeping(place, head, content, replaced)]
}

/** Does the same with a version that is not the newest. */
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
