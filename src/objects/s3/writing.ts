/**
 * Conditional writes to unversioned buckets. The transaction commits only if the object is unchanged since its
 * preconditions were checked, so exactly one of several concurrent `if-none-match: *` writes succeeds.
 *
 * A retry after a lost response would fail against its own write, and lock out a client that uses the object as a lock.
 * So the AWS SDK's invocation id is stored in the head, to recognize retries.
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

/** An object's content: inline bytes, a newly written blob, or existing blobs. */
export type ObjectContent =
  | { readonly bytes: Uint8Array }
  | { readonly written: WrittenBlob }
  | (Pick<BlobList, 'blobs'> & Partial<BlobList>)

/** The result of an object write. */
export type Written = {
  /** False if an earlier attempt of this request already applied the write, or if it was a no-op. */
  readonly isNew: boolean
  /** The version id or `null`. Undefined if versioning was never enabled. */
  readonly version?: string
  readonly isMarker?: boolean
  /** Omitted if the object has the timestamp that the caller supplied. */
  readonly modifiedMs?: number
}

/** Extra compares and operations for a write's transaction. */
export type Besides = {
  readonly compare: readonly Compare[]
  readonly success: readonly RequestOp[]
}

export type Change = {
  readonly ask: Ask
  /** The new head. Omitted for a deletion. */
  readonly head?: PlainHead
  /** Omitted if the object keeps its content. */
  readonly content?: ObjectContent
  readonly besides?: Besides
  /** Returns extra operations that depend on the new version id. */
  readonly notes?: (written: Written) => readonly RequestOp[]
  /** Whether an earlier attempt of this request wrote the object as it is now. */
  readonly isDone: (seen: SeenObject) => boolean
  /** The object state that the write derives from. The write applies only if that state is unchanged. */
  readonly basis?: SeenObject
  /** Whether a lifecycle rule, rather than a client, deletes the object. */
  readonly isByRule?: boolean
}

const WRITTEN: Result<Written, Problem> = { ok: true, value: { isNew: true } }
const WAS_WRITTEN: Result<Written, Problem> = { ok: true, value: { isNew: false } }

/** Calls back with `KEPT` if the bucket is versioned. */
export function changePlain(context: Context, change: Change, done: Done<Written, Problem>): void {
  const { ask, basis } = change
  if (basis !== undefined) return judge(context, change, basis, done)
  if (!isConditional(ask)) return overwrite(context, change, { tries: TRIES, seen: NOTHING }, done)
  // Create-if-absent, the usual way to take a lock, needs no prior read.
  if (ask.fields.get('if-none-match')?.trim() === '*' && !ask.fields.has('if-match'))
    return write(context, change, NOTHING, done)
  return readObject(context, ask, (seen, isKept) => {
    if (isKept) done(KEPT)
    else if (seen.ok) judge(context, change, seen.value, done)
    else done(seen)
  })
}

export const NOTHING: SeenObject = { head: undefined, modRevision: 0, blobs: [], partChecksums: [], listRevision: 0 }

/** Reads an object's current head and its null version's blob list, without the content. */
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

/** An unconditional write. The blob list must still match what was read, because those blobs are freed. */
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

/** The attempts of an unconditional write, of which the last is not fenced by revision. */
export const TRIES = 3

/**
 * Fences a write: the compares hold only if the objects are no newer than this server's last seen revision. Otherwise a
 * write delayed between servers could overwrite a newer one from its own client. On conflict the write is retried while
 * the client is connected. The last attempt is unfenced, to avoid livelock under contention.
 */
export function asKnown({ store }: Pick<Context, 'store'>, heads: readonly Uint8Array[], tries: number): Compare[] {
  return tries > 1 ? heads.map((head) => notSince(head, store.revision())) : []
}

/** Tries the transaction once. Calls back with undefined on success, or with the object's state if a compare failed. */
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

/** Collects a write's extra compares and operations, including those that commit a new blob. */
export function besidesOf({ content, besides, notes }: Change, written: Written): Besides {
  const kept = content !== undefined && 'written' in content ? keepingBlob(content.written) : undefined
  return {
    compare: [...(besides?.compare ?? []), ...(kept?.compare ?? [])],
    success: [...(besides?.success ?? []), ...(notes?.(written) ?? []), ...(kept?.success ?? [])],
  }
}

/** Checks access and preconditions before the body arrives, so that the client need not send it in vain. */
export function foresee(
  context: Pick<Context, 'store'>,
  ask: Ask,
  done: (allowed: Result<void, Problem>) => void,
): void {
  readObject(context, ask, (seen) => {
    if (!seen.ok) return done(seen)
    const { head } = seen.value
    // This may be a retry of the request that wrote the object. Only the body can confirm that.
    const isRepeated = head !== undefined && head.invocation !== '' && head.invocation === invocationOf(ask)
    return done(isRepeated ? ok() : judgeWrite(ask, head))
  })
}

/** Returns a predicate for whether an earlier attempt of this request wrote an object. */
export const isOwn =
  ({ invocation, etag }: PlainHead) =>
  ({ head }: SeenObject): boolean =>
    invocation !== '' && head?.invocation === invocation && head.etag === etag

/** Returns the id that AWS SDKs give to all attempts of one request. */
export const invocationOf = ({ fields }: Pick<Ask, 'fields'>): string => fields.get('amz-sdk-invocation-id') ?? ''

/** Returns the operations that write or delete an object. `blobs` are its current blobs, to be freed. */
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

/** Returns the operations that write or delete a version's content. `replaced` are its previous blobs. */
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
  // A multipart upload of one empty part leaves an empty blob list, which must not outlive the object.
  const isListed = replaced.length > 0 || content === undefined
  const unlisted = isListed ? [...freeing(replaced), deleting(list)] : []
  return [...unlisted, content === undefined ? deleting(value) : putting(value, content.bytes)]
}

/** Lists unreferenced blobs for garbage collection. */
export function freeing(blobs: readonly StoredBlob[]): readonly RequestOp[] {
  const [first] = blobs
  return first === undefined ? [] : [putting(garbageKey(first), encodeBlobList({ blobs }))]
}

/**
 * Commits a newly written blob. Fails if its record has expired (its chunks may be gone), or if its placement group has
 * moved (it may be under-replicated).
 */
export function keepingBlob(blob: WrittenBlob): Besides {
  return {
    compare: [isFirst(blobKey(blob)), unchanged(shardKey(blob.shard), blob.shardRevision)],
    success: [putting(blobKey(blob), encodeBlobRecord(blob))],
  }
}

/** Sentinel: the object changed concurrently, so the caller must retry. */
export const CHANGED: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The object has changed meanwhile: try again.' },
}
/** Sentinel: the bucket is versioned, so use the versioned write path. */
export const KEPT: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The bucket keeps versions since a moment ago: try again.' },
}
/** Sentinel: an extra compare failed, for example because the new blob has expired. */
export const OUTDATED: Result<never, Problem> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The content was given up before it was complete: try again.' },
}
