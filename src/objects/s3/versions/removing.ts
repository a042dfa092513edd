/** Permanently deletes one version. Deleting the current version promotes the newest noncurrent one. */
import type { Done, Result } from '../../../platform/base/index.ts'
import { fromLatin1, ok } from '../../../platform/base/index.ts'
import {
  contentNames,
  isNullVersion,
  isVersionId,
  range,
  rangesOf,
  reading,
  unchanged,
  under,
  versionKey,
  versionsOf,
} from '../../metadata/index.ts'
import type { Compare, RangeRequest, RangeResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import type { Ask } from '../ask.ts'
import { guardCompares, guardRanges, headOf, judgeGuards, keepingOf, blobListOf } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { Context } from '../service-types.ts'
import type { Written } from '../writing.ts'
import { CHANGED } from '../writing.ts'
import { idOf, NULL_VERSION } from './names.ts'
import { asRead, STATE_RANGES, stateIn, stateRanges } from './state.ts'
import { endingCurrent, endingOld } from './steps.ts'
import { PLAIN } from './writing.ts'

const ONLY_ROOT: Result<never, Problem> = problem(
  'AccessDenied',
  'Only root may delete single versions of a bucket that keeps them. Without a version, the object can be put back.',
)

/** Calls back with `PLAIN` if versioning was never enabled. A missing version is not an error. */
export function removeVersion(context: Context, ask: Ask, wanted: Removed, done: Done<Written, Problem>): void {
  context.store.read(rangesFor(ask, wanted.version), ask.untilMs, (answers) =>
    answers.ok ? removeSeen(context, ask, { ...wanted, answers: answers.value }, done) : done(answers),
  )
}

/** With `isOld`, the version is spared if it has become current again. */
type Removed = { readonly version: string; readonly isOld?: boolean }

/** Reads both the current and the noncurrent records: the id may match either. */
function rangesFor(ask: Ask, version: string): readonly RangeRequest[] {
  const { bucket, key } = ask
  const state = [...guardRanges(ask), ...stateRanges(ask), under(versionsOf(bucket, key), 1)]
  if (!isVersionId(version)) return state
  const { list } = contentNames(`${bucket}/${key}`, { version, isNull: false })
  return [...state, range(versionKey(bucket, key, version)), range(fromLatin1(list))]
}

type Asked = Removed & { readonly answers: readonly RangeResponse[] }
/** `conditions` hold while the records read are unchanged. */
type Removal = {
  readonly written: Written
  readonly conditions: readonly Compare[]
  readonly operations: readonly RequestOp[]
}

function removeSeen(context: Context, ask: Ask, asked: Asked, done: Done<Written, Problem>): void {
  const planned = plan(ask, asked)
  if (!planned.ok) return done(planned)
  if (typeof planned.value === 'string') return removeVersion(context, ask, { ...asked, version: planned.value }, done)
  const { written, conditions, operations } = planned.value
  if (operations.length === 0) return done(ok(written))
  const request = {
    compare: [...guardCompares(ask), ...conditions],
    success: operations,
    failure: rangesFor(ask, asked.version).map(reading),
  }
  return context.store.commit(request, { ...ask, frees: true }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok(written))
    if (ask.isGone?.() === true || context.clock.monotonicMs() >= ask.untilMs) return done(CHANGED)
    return removeSeen(context, ask, { ...asked, answers: rangesOf(result.value) }, done)
  })
}

/** Plans the deletion. For a noncurrent null version, returns its internal id to look up instead. */
function plan(ask: Ask, { version, isOld, answers }: Asked): Result<Removal | string, Problem> {
  const rest = judgeGuards(ask, answers)
  if (!rest.ok) return rest
  const keeping = keepingOf(answers)
  if (keeping === undefined) return PLAIN
  if (ask.user !== undefined) return ONLY_ROOT
  const state = stateIn(keeping, rest.value)
  if (!state.ok) return state
  const { current, oldNull, nullBlobs } = state.value
  const [newest, old] = rest.value.slice(STATE_RANGES).map(({ kvs }) => kvs[0])
  const listed = blobListOf(rest.value[STATE_RANGES + 2])
  if (!listed.ok) return listed
  const { bucket, key } = ask
  if (current !== undefined && (version === idOf(current) || version === current.version)) {
    if (isOld === true) return ok({ written: { isNew: false }, conditions: [], operations: [] })
    const next = newest === undefined ? ok(undefined) : headOf(newest)
    if (!next.ok) return next
    const blobs = isNullVersion(current) ? nullBlobs : listed.value.blobs
    const still = newest === undefined ? [] : [unchanged(newest.key, newest.modRevision)]
    return ok({
      written: { isNew: true, version: idOf(current), isMarker: current.isMarker },
      conditions: [...asRead(ask, state.value), ...still],
      operations: endingCurrent(ask, { head: current, blobs }, next.value),
    })
  }
  if (version === NULL_VERSION && oldNull !== '') return ok(oldNull)
  if (old === undefined) return ok({ written: { isNew: false, version }, conditions: [], operations: [] })
  const head = headOf(old)
  if (!head.ok) return head
  const isNull = isNullVersion(head.value)
  return ok({
    written: { isNew: true, version: idOf(head.value), isMarker: head.value.isMarker },
    conditions: [
      unchanged(versionKey(bucket, key, version), old.modRevision),
      ...(isNull ? asRead(ask, state.value) : []),
    ],
    operations: endingOld(ask, { head: head.value, blobs: isNull ? nullBlobs : listed.value.blobs }),
  })
}
