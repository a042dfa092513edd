/**
 * Changes one object of a bucket without versions under the conditions of a request. The transaction succeeds only if
 * the object has not changed since the conditions were judged. So of any number of simultaneous writes with
 * `if-none-match: *` exactly one succeeds.
 *
 * If the answer to such a write is lost, the client sends it again, and would be told that the object exists: a client
 * that uses the object as a lock would be locked out by itself. AWS' SDKs give all attempts of a request the same name,
 * which is stored in the object's head. So a repetition is recognised.
 */
import type { Done, Result } from '../../platform/base/index.ts'
import { fromLatin1, ok } from '../../platform/base/index.ts'
import type { WrittenBlob } from '../../storage/blobs/index.ts'
import type { Compare, RequestOp } from '../../protocol/etcd/index.ts'
import type { Ask } from './ask.ts'
import { isConditional, judgeWrite } from './conditions.ts'
import type { SeenObject } from './guard.ts'
import { guardCompares, guardRanges, judgeGuards, keepingOf, objectRanges, seenIn } from './guard.ts'
import type { Problem } from './problem.ts'
import type { Context } from './service-types.ts'
import type { ContentNames, BlobList, PlainHead, StoredBlob } from '../metadata/index.ts'
import {
  contentNames,
  encodeObjectHead,
  encodeBlobList,
  encodeBlobRecord,
  garbageKey,
  headKey,
  listKey,
  neverKept,
  NO_VERSION,
  blobKey,
  shardKey,
  rangesOf,
  deleting,
  isFirst,
  notSince,
  putting,
  reading,
  unchanged,
} from '../metadata/index.ts'

/** The content of an object: a value, a blob that was just written, or blobs that exist already. */
export type ObjectContent =
  | { readonly bytes: Uint8Array }
  | { readonly written: WrittenBlob }
  | (Pick<BlobList, 'blobs'> & Partial<BlobList>)

/** What the change has written. */
export type Written = {
  /** False if an earlier attempt of the same request has made the change, or if there was nothing to change. */
  readonly isNew: boolean
  /** The id of the version, or `null`. Undefined if the bucket has never kept versions. */
  readonly version?: string
  readonly isMarker?: boolean
  /** Left out if the object has the time that the caller gave it. */
  readonly modifiedMs?: number
}

/** What else must hold, and what else is written then. */
export type Besides = {
  readonly compare: readonly Compare[]
  readonly success: readonly RequestOp[]
}

export type Change = {
  readonly ask: Ask
  /** The object gets this head, or is deleted if it is left out. */
  readonly head?: PlainHead
  /** Left out if the object keeps the content that it has. */
  readonly content?: ObjectContent
  readonly besides?: Besides
  /** What else is written that names the new version. */
  readonly notes?: (written: Written) => readonly RequestOp[]
  /** Whether the object as it is now was written by an earlier attempt of this request. */
  readonly isDone: (seen: SeenObject) => boolean
  /** The object from which the change was computed. The change is made only if that object has not changed since. */
  readonly basis?: SeenObject
  /** Whether a rule of the bucket deletes the object, and not a client. */
  readonly isByRule?: boolean
}

const WRITTEN: Result<Written, Problem> = { ok: true, value: { isNew: true } }
const WAS_WRITTEN: Result<Written, Problem> = { ok: true, value: { isNew: false } }

/** Calls back with `KEPT` if the bucket keeps versions. */
export function changePlain(context: Context, change: Change, done: Done<Written, Problem>): void {
  const { ask, basis } = change
  if (basis !== undefined) return judge(context, change, basis, done)
  if (!isConditional(ask)) return overwrite(context, change, { tries: TRIES, seen: NOTHING }, done)
  // A new object is the usual case of a lock, and needs no question before.
  if (ask.fields.get('if-none-match')?.trim() === '*' && !ask.fields.has('if-match'))
    return write(context, change, NOTHING, done)
  return readObject(context, ask, (seen, isKept) => {
    if (isKept) done(KEPT)
    else if (seen.ok) judge(context, change, seen.value, done)
    else done(seen)
  })
}

export const NOTHING: SeenObject = { head: undefined, modRevision: 0, blobs: [], partChecksums: [], listRevision: 0 }

/** Reads the current object of a name without its content, of which only the null version is known here. */
export function readObject(
  { store }: Pick<Context, 'store'>,
  ask: Ask,
  done: (seen: Result<SeenObject, Problem>, isKept: boolean) => void,
): void {
  store.read([...guardRanges(ask), ...objectRanges(ask)], ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    done(rest.ok ? seenIn(rest.value) : rest, answers.ok && keepingOf(answers.value) !== undefined)
  })
}

function judge(context: Context, change: Change, seen: SeenObject, done: Done<Written, Problem>): void {
  const allowed = judgeWrite(change.ask, seen.head)
  if (allowed.ok) return write(context, change, seen, done)
  return done(change.isDone(seen) ? WAS_WRITTEN : allowed)
}

function write(context: Context, change: Change, seen: SeenObject, done: Done<Written, Problem>): void {
  const { ask, basis } = change
  attempt(context, change, { seen, conditions: [unchanged(headKey(ask.bucket, ask.key), seen.modRevision)] }, (now) => {
    if (!now.ok) return done(now)
    if (now.value === undefined) return done(WRITTEN)
    if (now.value.modRevision === seen.modRevision) return done(OUTDATED)
    return basis === undefined ? judge(context, change, now.value, done) : done(CHANGED)
  })
}

/** Writes whatever the object is now. Only its blobs must be those that were seen, because they are freed. */
function overwrite(
  context: Context,
  change: Change,
  { tries, seen }: { readonly tries: number; readonly seen: SeenObject },
  done: Done<Written, Problem>,
): void {
  const { bucket, key } = change.ask
  const conditions = [
    ...asKnown(context, [headKey(bucket, key)], tries),
    unchanged(listKey(bucket, key), seen.listRevision),
  ]
  attempt(context, change, { seen, conditions }, (now) => {
    if (!now.ok) return done(now)
    if (now.value === undefined) return done(WRITTEN)
    if (change.ask.isGone?.() === true) return done(CHANGED)
    if (tries <= 1 && now.value.listRevision === seen.listRevision) return done(OUTDATED)
    return overwrite(context, change, { tries: tries - 1, seen: now.value }, done)
  })
}

/** The largest number of attempts for a write without conditions. */
export const TRIES = 3

/**
 * Returns conditions that hold only if the objects are not newer than what this server knew when it sent the write. A
 * write may be delayed between servers until its client has gone, has repeated it and has written something newer,
 * which must not be replaced. If the conditions do not hold, the write is sent again, as the client is still there. The
 * last attempt has no conditions, because otherwise many clients that write the same object at once could hold each
 * other up.
 */
export function asKnown({ store }: Pick<Context, 'store'>, heads: readonly Uint8Array[], tries: number): Compare[] {
  return tries > 1 ? heads.map((head) => notSince(head, store.revision())) : []
}

/** Tries the transaction. If a condition did not hold, calls back with the present object. */
function attempt(
  context: Context,
  change: Change,
  { seen, conditions }: { readonly seen: SeenObject; readonly conditions: readonly Compare[] },
  done: (now: Result<SeenObject | undefined, Problem>) => void,
): void {
  const { ask } = change
  const besides = besidesOf(change, { isNew: true })
  const request = {
    compare: [...guardCompares(ask), ...conditions, neverKept(ask.bucket), ...besides.compare],
    success: [...operationsOf(change, seen.blobs), ...besides.success],
    failure: [...guardRanges(ask), ...objectRanges(ask)].map(reading),
  }
  context.store.commit(request, { ...ask, frees: change.head === undefined }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok(undefined))
    const answers = rangesOf(result.value)
    const rest = judgeGuards(ask, answers)
    if (!rest.ok) return done(rest)
    return done(keepingOf(answers) === undefined ? seenIn(rest.value) : KEPT)
  })
}

/** What a change demands and writes besides the object itself. */
export function besidesOf({ content, besides, notes }: Change, written: Written): Besides {
  const kept = content !== undefined && 'written' in content ? keepingBlob(content.written) : undefined
  return {
    compare: [...(besides?.compare ?? []), ...(kept?.compare ?? [])],
    success: [...(besides?.success ?? []), ...(notes?.(written) ?? []), ...(kept?.success ?? [])],
  }
}

/** Judges a write before its body has come, so that a client which waits with the body need not send it in vain. */
export function foresee(
  context: Pick<Context, 'store'>,
  ask: Ask,
  done: (allowed: Result<void, Problem>) => void,
): void {
  readObject(context, ask, (seen) => {
    if (!seen.ok) return done(seen)
    const { head } = seen.value
    // An earlier attempt of this request may have written the object. Only a comparison with the body can show that.
    const isRepeated = head !== undefined && head.invocation !== '' && head.invocation === invocationOf(ask)
    return done(isRepeated ? ok() : judgeWrite(ask, head))
  })
}

/** Returns a function that tells whether an earlier attempt of the same request has written an object. */
export const isOwn =
  ({ invocation, etag }: PlainHead) =>
  ({ head }: SeenObject): boolean =>
    invocation !== '' && head?.invocation === invocation && head.etag === etag

/** Returns the name that the client gives to all attempts of this request. */
export const invocationOf = ({ fields }: Pick<Ask, 'fields'>): string => fields.get('amz-sdk-invocation-id') ?? ''

/** `blobs` are those that the object has now. */
export function operationsOf(
  {
    ask: { bucket, key },
    head,
    content,
  }: Pick<Change, 'head' | 'content'> & {
    readonly ask: Pick<Ask, 'bucket' | 'key'>
  },
  blobs: readonly StoredBlob[],
): readonly RequestOp[] {
  const heading =
    head === undefined ? deleting(headKey(bucket, key)) : putting(headKey(bucket, key), encodeObjectHead(head))
  if (head !== undefined && content === undefined) return [heading]
  return [heading, ...storing(contentNames(`${bucket}/${key}`, NO_VERSION), content, blobs)]
}

/** Writes the content of a version, or deletes it. `replaced` are the blobs that there were in its place. */
export function storing(
  names: ContentNames,
  content: ObjectContent | undefined,
  replaced: readonly StoredBlob[],
): readonly RequestOp[] {
  const [value, list] = [fromLatin1(names.value), fromLatin1(names.list)]
  if (content !== undefined && !('bytes' in content)) {
    const blobs = 'written' in content ? { blobs: [content.written] } : content
    return [...freeing(replaced), putting(list, encodeBlobList(blobs)), deleting(value)]
  }
  // An upload whose only part was empty has a list without blobs, which must not outlive the object.
  const isListed = replaced.length > 0 || content === undefined
  const unlisted = isListed ? [...freeing(replaced), deleting(list)] : []
  return [...unlisted, content === undefined ? deleting(value) : putting(value, content.bytes)]
}

/** Notes content that nothing names any more, so that its chunks are removed. */
export function freeing(blobs: readonly StoredBlob[]): readonly RequestOp[] {
  const [first] = blobs
  return first === undefined ? [] : [putting(garbageKey(first), encodeBlobList({ blobs }))]
}

/**
 * Keeps a blob that was just written. If it took too long, its record is gone, and its chunks may be as well. If the
 * shard has moved, the blob may be on too few disks.
 */
export function keepingBlob(blob: WrittenBlob): Besides {
  return {
    compare: [isFirst(blobKey(blob)), unchanged(shardKey(blob.shard), blob.shardRevision)],
    success: [putting(blobKey(blob), encodeBlobRecord(blob))],
  }
}

/** The caller begins again with the object as it is now. */
export const CHANGED: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The object has changed meanwhile: try again.' },
}
/** The bucket keeps versions, so its objects are written in another way. */
export const KEPT: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The bucket keeps versions since a moment ago: try again.' },
}
/** What had to hold besides does not hold, such as that the content still exists. */
export const OUTDATED: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The content was given up before it was complete: try again.' },
}
