/**
 * Writes a new version or delete marker with optimistic concurrency control. Of concurrent writers one succeeds per
 * round and the rest retry, so every acknowledged write gets its own version.
 */
import { ok, toHex, type Done, type Result } from '../../../platform/base/index.ts'
import { type ObjectHead } from '../../metadata/index.ts'
import type { RangeRequest, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { checkWritePreconditions } from '../preconditions.ts'
import { guardCompares, guardRanges, checkGuards, versioningOf, type ObjectState } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import { CHANGED, finish, ifConnected, ifInTime, runPlan } from '../commit-loop.ts'
import type { ObjectWrite, WritePlan, WriteResult } from '../write-unversioned.ts'
import { extrasOf, invocationOf, NO_OBJECT, OUTDATED } from '../write-unversioned.ts'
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
const TOO_LONG = s3Error('KeyTooLongError', 'The object key has too many zero bytes for a versioned bucket.')

export function addVersion(context: OperationContext, change: ObjectWrite, done: Done<WriteResult, S3Error>): void {
  const { request: req } = change
  if (req.key.split('\0').length > MAX_ZEROS + 1) return done(TOO_LONG)
  const plan: WritePlan = {
    type: 'read',
    ranges: rangesFor(req),
    onRead(responses) {
      const state = guardedState(req, responses)
      // The write may have waited for the object's lock, long enough for its client to give up.
      return state.ok ? ifConnected(() => checkAndWrite(context, change, state.value)) : finish(state)
    },
  }
  return runPlan(context, req, plan, done, done)
}

/** The sources of a new version's timestamp and id. */
type VersionSources = Pick<OperationContext, 'clock' | 'random'>

const rangesFor = (req: S3Request): readonly RangeRequest[] => [...guardRanges(req), ...stateRanges(req)]

function guardedState(req: S3Request, responses: readonly RangeResponse[]): Result<VersionState, S3Error> {
  const rest = checkGuards(req, responses)
  if (!rest.ok) return rest
  const versioning = versioningOf(responses)
  return versioning === undefined ? UNVERSIONED : stateIn(versioning, rest.value)
}

function checkAndWrite(sources: VersionSources, change: ObjectWrite, state: VersionState): WritePlan {
  const { request: req, head, basis } = change
  const { current } = state
  // A self-copy cannot reuse the previous version's content in a versioned bucket, so CopyObject must retry and copy
  // the content.
  if (basis !== undefined && change.content === undefined) return finish(CHANGED)
  if (basis !== undefined && basis.modRevision !== state.revisions[0]) return finish(CHANGED)
  const object = current?.isMarker === true ? undefined : current
  const isOwn =
    head === undefined
      ? current?.isMarker === true && invocationOf(req) !== '' && current.invocation === invocationOf(req)
      : change.isDone(seenOf(object))
  if (isOwn && current !== undefined) return finish(ok(writtenAs(current, false)))
  const allowed = checkWritePreconditions(req, object)
  return allowed.ok ? commitVersion(sources, change, state) : finish(allowed)
}

const seenOf = (head: ObjectHead | undefined): ObjectState => ({ ...NO_OBJECT, head })

const writtenAs = (head: ObjectHead, isNew: boolean): WriteResult => ({
  isNew,
  version: idOf(head),
  isMarker: head.isMarker,
  modifiedMs: head.modifiedMs,
})

function commitVersion(sources: VersionSources, change: ObjectWrite, state: VersionState): WritePlan {
  const { request: req, content, head } = change
  const { clock, random } = sources
  const described = head ?? { ...MARKER, modifiedMs: Math.floor(clock.wallMs()), invocation: invocationOf(req) }
  const isByRule = change.isByRule === true
  const step = addVersionOps(req, state, { ...described, content, isByRule }, toHex(random.bytes(RANDOM_BYTES)))
  const written = writtenAs(step.head, true)
  const extras = extrasOf(change, written)
  return {
    type: 'commit',
    compare: [...guardCompares(req), ...stateUnchanged(req, state), ...extras.compare],
    success: [...step.operations, ...extras.success],
    reread: rangesFor(req),
    // A lifecycle rule's delete marker is exempt from the quota, because it lets a later expiration free the content.
    frees: isByRule && 'later',
    onCommit: () => finish(ok(written)),
    onConflict(responses) {
      const now = guardedState(req, responses)
      if (!now.ok) return finish(now)
      if (isSameState(now.value, state)) return finish(OUTDATED)
      return ifInTime(() => ifConnected(() => checkAndWrite(sources, change, now.value)))
    },
  }
}

const MARKER = { sizeBytes: 0, etag: '', fields: [] } as const
