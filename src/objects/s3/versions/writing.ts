/**
 * Writes a new version or delete marker with optimistic concurrency control. Of concurrent writers one succeeds per
 * round and the rest retry, so every acknowledged write gets its own version.
 */
import type { Done, Result } from '../../../platform/base/index.ts'
import { ok, toHex } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import { rangesOf, reading } from '../../metadata/index.ts'
import type { RangeResponse } from '../../../protocol/etcd/index.ts'
import type { Ask } from '../ask.ts'
import { judgeWrite } from '../conditions.ts'
import type { SeenObject } from '../guard.ts'
import { guardCompares, guardRanges, judgeGuards, keepingOf } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { Context } from '../service-types.ts'
import type { Change, Written } from '../writing.ts'
import { besidesOf, CHANGED, invocationOf, NOTHING, OUTDATED } from '../writing.ts'
import { idOf } from './names.ts'
import type { NameState } from './state.ts'
import { asRead, isSameState, stateIn, stateRanges } from './state.ts'
import { adding } from './steps.ts'

/** Sentinel: versioning was never enabled, so use the unversioned write path. */
export const PLAIN: Result<never, Problem> = problem('SlowDown', 'The bucket keeps no versions any more: try again.')

const RANDOM_BYTES = 8
/** The limit on zero bytes in a versioned object key: each is escaped as two bytes, and the version id adds more. */
const MOST_ZEROS = 391
const TOO_LONG = problem('KeyTooLongError', 'The name has too many zero bytes for a bucket that keeps versions.')

export function addVersion(context: Context, change: Change, done: Done<Written, Problem>): void {
  const { ask } = change
  if (ask.key.split('\0').length > MOST_ZEROS + 1) return done(TOO_LONG)
  return readState(context, ask, (state) => (state.ok ? judge(context, change, state.value, done) : done(state)))
}

function readState({ store }: Context, ask: Ask, done: (state: Result<NameState, Problem>) => void): void {
  store.read([...guardRanges(ask), ...stateRanges(ask)], ask.untilMs, (answers) =>
    done(answers.ok ? guardedState(ask, answers.value) : answers),
  )
}

function guardedState(ask: Ask, answers: readonly RangeResponse[]): Result<NameState, Problem> {
  const rest = judgeGuards(ask, answers)
  if (!rest.ok) return rest
  const keeping = keepingOf(answers)
  return keeping === undefined ? PLAIN : stateIn(keeping, rest.value)
}

function judge(context: Context, change: Change, state: NameState, done: Done<Written, Problem>): void {
  const { ask, head, basis } = change
  const { current } = state
  // The write may have been queued, and a disconnected client may since have written something newer elsewhere.
  if (ask.isGone?.() === true) return done(CHANGED)
  // A new version cannot share the previous one's content, so the caller must retry and copy it.
  if (basis !== undefined && change.content === undefined) return done(CHANGED)
  if (basis !== undefined && basis.modRevision !== state.revisions[0]) return done(CHANGED)
  const object = current?.isMarker === true ? undefined : current
  const isOwn =
    head === undefined
      ? current?.isMarker === true && invocationOf(ask) !== '' && current.invocation === invocationOf(ask)
      : change.isDone(seenOf(object))
  if (isOwn && current !== undefined) return done(ok(writtenAs(current, false)))
  const allowed = judgeWrite(ask, object)
  return allowed.ok ? write(context, change, state, done) : done(allowed)
}

const seenOf = (head: ObjectHead | undefined): SeenObject => ({ ...NOTHING, head })

const writtenAs = (head: ObjectHead, isNew: boolean): Written => ({
  isNew,
  version: idOf(head),
  isMarker: head.isMarker,
  modifiedMs: head.modifiedMs,
})

function write(context: Context, change: Change, state: NameState, done: Done<Written, Problem>): void {
  const { ask, content, head } = change
  const { store, clock, random } = context
  const described = head ?? { ...MARKER, modifiedMs: Math.floor(clock.wallMs()), invocation: invocationOf(ask) }
  const isByRule = change.isByRule === true
  const made = adding(ask, state, { ...described, content, isByRule }, toHex(random.bytes(RANDOM_BYTES)))
  const written = writtenAs(made.head, true)
  const besides = besidesOf(change, written)
  const request = {
    compare: [...guardCompares(ask), ...asRead(ask, state), ...besides.compare],
    success: [...made.operations, ...besides.success],
    failure: [...guardRanges(ask), ...stateRanges(ask)].map(reading),
  }
  // A lifecycle delete marker is exempt from the quota, because it lets a later expiration free the content.
  store.commit(request, { ...ask, frees: isByRule && 'later' }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok(written))
    const now = guardedState(ask, rangesOf(result.value))
    if (!now.ok) return done(now)
    if (isSameState(now.value, state)) return done(OUTDATED)
    if (clock.monotonicMs() >= ask.untilMs) return done(CHANGED)
    return judge(context, change, now.value, done)
  })
}

const MARKER = { sizeBytes: 0, etag: '', fields: [] } as const
