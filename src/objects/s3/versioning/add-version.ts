/**
 * Writes a new version or delete marker with optimistic concurrency control. Of concurrent writers one succeeds per
 * round and the rest retry, so every acknowledged write gets its own version.
 */
import { ok, toHex, type Done, type Result } from '../../../platform/base/index.ts'
import { rangesOf, rangeOp, type ObjectHead } from '../../metadata/index.ts'
import type { RangeResponse } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { checkWritePreconditions } from '../preconditions.ts'
import { guardCompares, guardRanges, checkGuards, versioningOf, type ObjectState } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import type { ObjectWrite, WriteResult } from '../write-unversioned.ts'
import { extrasOf, CHANGED, invocationOf, NO_OBJECT, OUTDATED } from '../write-unversioned.ts'
import { idOf } from './version-ids.ts'
import { stateUnchanged, isSameState, stateIn, stateRanges, type VersionState } from './state.ts'
import { addVersionOps } from './version-ops.ts'

/** Sentinel: versioning was never enabled, so use the unversioned write path. */
export const UNVERSIONED: Result<never, S3Error> = s3Error(
  'SlowDown',
  'The bucket no longer keeps versions: try again.',
)

const RANDOM_BYTES = 8
/** The limit on zero bytes in a versioned object key: each is escaped as two bytes, and the version id adds more. */
const MAX_ZEROS = 391
const TOO_LONG = s3Error('KeyTooLongError', 'The name has too many zero bytes for a bucket that keeps versions.')

export function addVersion(context: OperationContext, change: ObjectWrite, done: Done<WriteResult, S3Error>): void {
  const { ask: req } = change
  if (req.key.split('\0').length > MAX_ZEROS + 1) return done(TOO_LONG)
  return readState(context, req, (state) =>
    state.ok ? checkAndWrite(context, change, state.value, done) : done(state),
  )
}

function readState(
  { store }: OperationContext,
  req: S3Request,
  done: (state: Result<VersionState, S3Error>) => void,
): void {
  store.read([...guardRanges(req), ...stateRanges(req)], req.untilMs, (answers) =>
    done(answers.ok ? guardedState(req, answers.value) : answers),
  )
}

function guardedState(req: S3Request, answers: readonly RangeResponse[]): Result<VersionState, S3Error> {
  const rest = checkGuards(req, answers)
  if (!rest.ok) return rest
  const keeping = versioningOf(answers)
  return keeping === undefined ? UNVERSIONED : stateIn(keeping, rest.value)
}

function checkAndWrite(
  context: OperationContext,
  change: ObjectWrite,
  state: VersionState,
  done: Done<WriteResult, S3Error>,
): void {
  const { ask: req, head, basis } = change
  const { current } = state
  // The write may have waited for the object's lock, and a disconnected client may since have written a newer version
  // through another server.
  if (req.isCancelled?.() === true) return done(CHANGED)
  // A self-copy cannot reuse the previous version's content in a versioned bucket, so CopyObject must retry and copy
  // the content.
  if (basis !== undefined && change.content === undefined) return done(CHANGED)
  if (basis !== undefined && basis.modRevision !== state.revisions[0]) return done(CHANGED)
  const object = current?.isMarker === true ? undefined : current
  const isOwn =
    head === undefined
      ? current?.isMarker === true && invocationOf(req) !== '' && current.invocation === invocationOf(req)
      : change.isDone(seenOf(object))
  if (isOwn && current !== undefined) return done(ok(writtenAs(current, false)))
  const allowed = checkWritePreconditions(req, object)
  return allowed.ok ? write(context, change, state, done) : done(allowed)
}

const seenOf = (head: ObjectHead | undefined): ObjectState => ({ ...NO_OBJECT, head })

const writtenAs = (head: ObjectHead, isNew: boolean): WriteResult => ({
  isNew,
  version: idOf(head),
  isMarker: head.isMarker,
  modifiedMs: head.modifiedMs,
})

function write(
  context: OperationContext,
  change: ObjectWrite,
  state: VersionState,
  done: Done<WriteResult, S3Error>,
): void {
  const { ask: req, content, head } = change
  const { store, clock, random } = context
  const described = head ?? { ...MARKER, modifiedMs: Math.floor(clock.wallMs()), invocation: invocationOf(req) }
  const isByRule = change.isByRule === true
  const made = addVersionOps(req, state, { ...described, content, isByRule }, toHex(random.bytes(RANDOM_BYTES)))
  const written = writtenAs(made.head, true)
  const besides = extrasOf(change, written)
  const request = {
    compare: [...guardCompares(req), ...stateUnchanged(req, state), ...besides.compare],
    success: [...made.operations, ...besides.success],
    failure: [...guardRanges(req), ...stateRanges(req)].map(rangeOp),
  }
  // A delete marker created by a lifecycle rule is exempt from the quota, because it lets a later expiration free the
  // content.
  store.commit(request, { ...req, frees: isByRule && 'later' }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok(written))
    const now = guardedState(req, rangesOf(result.value))
    if (!now.ok) return done(now)
    if (isSameState(now.value, state)) return done(OUTDATED)
    if (clock.monotonicMs() >= req.untilMs) return done(CHANGED)
    return checkAndWrite(context, change, now.value, done)
  })
}

const MARKER = { sizeBytes: 0, etag: '', fields: [] } as const
