/**
 * Undeletes objects that were deleted since a given time. The delete marker directly above the newest version decides,
 * so deleting an object again does not make it eligible.
 */
import type { Done } from '../../../platform/base/index.ts'
import { fromLatin1, latin1, ok } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import { behind, deleting, markerKey, markerPrefix, range, unchanged, versionsOf } from '../../metadata/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { Expiration } from '../../../protocol/wire/index.ts'
import type { Ask } from '../ask.ts'
import { nameOf } from '../ask.ts'
import { guardCompares, guardRanges, headOf, judgeGuards, keepingOf } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import { rulesKey } from '../rules/keys.ts'
import type { Rule } from '../rules/rules.ts'
import { endMs as dayEndMs, endOf, storedRules } from '../rules/rules.ts'
import type { Context } from '../service-types.ts'
import { endingCurrent } from './steps.ts'

export type Undeletion = {
  readonly prefix: string
  /** The pagination cursor: the last object key processed, or empty. */
  readonly after: string
  /** Only objects deleted since this time are restored. */
  readonly sinceMs: number
  /** Also restore objects that a lifecycle rule expired. */
  readonly withExpired: boolean
  readonly isDryRun: boolean
}

/** `next` is the pagination cursor. Undefined on the last page. */
export type Undeleted = {
  readonly keys: readonly string[]
  readonly next: string | undefined
  readonly expirations: readonly Expiration[]
}

const MARKERS_AT_ONCE = 100
const VERSIONS_AT_ONCE = 100
/** The time budget for one page. The caller paginates. */
const LONGEST_MS = 2_000
const NOTHING_KEPT = problem('InvalidRequest', 'The bucket keeps no versions, so nothing is left of what was deleted.')

export function undelete(context: Context, ask: Ask, asked: Undeletion, done: Done<Undeleted, Problem>): void {
  const { store, clock } = context
  const { bucket } = ask
  const { prefix, after } = asked
  const start = after === '' ? prefix : `${after}\0`
  const [from, to] = [`${markerPrefix(bucket)}${start}`, behind(`${markerPrefix(bucket)}${prefix}`)]
  const markers = range(fromLatin1(from), fromLatin1(to), MARKERS_AT_ONCE)
  store.read([...guardRanges(ask), markers, range(rulesKey(bucket))], ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!answers.ok || !rest.ok) return done(rest.ok ? NOTHING_KEPT : rest)
    if (keepingOf(answers.value) === undefined) return done(NOTHING_KEPT)
    const found = rest.value[0]?.kvs ?? []
    const stored = rest.value[1]?.kvs[0]?.value
    const rules = stored === undefined ? [] : storedRules(stored)
    const keys: string[] = []
    const expirations: Expiration[] = []
    const endMs = clock.monotonicMs() + LONGEST_MS
    const next = (at: number): void => {
      const marker = found[at]
      const last = found[at - 1]
      const passed = last === undefined ? undefined : keyOf(bucket, last)
      if (marker === undefined)
        return done(ok({ keys, expirations, next: found.length < MARKERS_AT_ONCE ? undefined : passed }))
      if (clock.monotonicMs() >= endMs && passed !== undefined) return done(ok({ keys, expirations, next: passed }))
      const key = keyOf(bucket, marker)
      return putBack(context, { ...ask, key }, marker, asked, (back) => {
        // A retry of the whole page would not report the objects that are restored already, so the page ends here.
        if (!back.ok && keys.length > 0 && back.error.mayHaveEffect !== true)
          return done(ok({ keys, expirations, next: passed }))
        if (!back.ok) return done(back)
        if (back.value !== undefined) {
          keys.push(key)
          expirations.push(...expirationOf(context, rules, key, back.value))
        }
        return next(at + 1)
      })
    }
    return next(0)
  })
}

const keyOf = (bucket: string, { key }: KeyValue): string => latin1(key).slice(markerPrefix(bucket).length)

/** An undeleted object keeps its age, so a lifecycle rule that expired it will expire it again. */
function expirationOf(
  { clock, dayMs }: Context,
  rules: readonly Rule[],
  key: string,
  head: ObjectHead,
): readonly Expiration[] {
  const end = endOf(rules, key, head, dayMs)
  if (end === undefined) return []
  const nowMs = clock.wallMs()
  const atMs = Math.min(Math.max(end.atMs, dayEndMs(nowMs, 0, dayMs)), Number.MAX_SAFE_INTEGER)
  return [{ key: nameOf(key), rule: end.rule.id, atMs, isDue: end.atMs <= nowMs }]
}

/** Calls back with the object's head if it was undeleted, or would be in a dry run. */
function putBack(
  context: Context,
  ask: Ask,
  marker: KeyValue,
  asked: Undeletion,
  done: Done<ObjectHead | undefined, Problem>,
): void {
  const head = headOf(marker)
  if (!head.ok) return done(head)
  const isWanted = head.value.modifiedMs >= asked.sinceMs && (asked.withExpired || !head.value.isByRule)
  if (!isWanted) return done(ok(undefined))
  return findNewest(context, ask, asked, (found) => {
    if (!found.ok) return done(found)
    if (found.value === undefined) return done(ok(undefined))
    const object = headOf(found.value.object)
    if (!object.ok || asked.isDryRun) return done(object)
    return restore(context, ask, { marker, head: head.value, ...found.value }, (isBack) =>
      done(isBack.ok ? ok(isBack.value ? object.value : undefined) : isBack),
    )
  })
}

/** A deleted object's newest version, and the keys of the noncurrent delete markers above it. */
type Newest = { readonly object: KeyValue; readonly markers: readonly Uint8Array[] }

/** Calls back with undefined if the newest version was deleted before `sinceMs`, or expired without `withExpired`. */
function findNewest(
  { store }: Context,
  ask: Ask,
  { sinceMs, withExpired }: Undeletion,
  done: Done<Newest | undefined, Problem>,
): void {
  const prefix = versionsOf(ask.bucket, ask.key)
  const markers: Uint8Array[] = []
  const readOn = (from: string): void =>
    store.read([range(fromLatin1(from), fromLatin1(behind(prefix)), VERSIONS_AT_ONCE)], ask.untilMs, (answers) => {
      if (!answers.ok) return done(answers)
      const versions = answers.value[0]?.kvs ?? []
      for (const version of versions) {
        const head = headOf(version)
        if (!head.ok) return done(head)
        if (!head.value.isMarker) return done(ok({ object: version, markers }))
        // The oldest delete marker above the version is the one that deleted it.
        if (head.value.modifiedMs < sinceMs || (head.value.isByRule && !withExpired)) return done(ok(undefined))
        markers.push(version.key)
      }
      const last = versions.at(-1)
      if (last === undefined || versions.length < VERSIONS_AT_ONCE) return done(ok(undefined))
      return readOn(`${latin1(last.key)}\0`)
    })
  readOn(prefix)
}

type Restoring = Newest & { readonly marker: KeyValue; readonly head: ObjectHead }

/**
 * Removes the current delete marker last, atomically with promoting the version. So a retry completes an interrupted
 * undelete, and a concurrent write is preserved.
 */
function restore(context: Context, ask: Ask, restoring: Restoring, done: Done<boolean, Problem>): void {
  const { marker, head, object, markers } = restoring
  const old = headOf(object)
  if (!old.ok) return done(old)
  const some = markers.slice(0, MARKERS_AT_ONCE)
  const isLast = some.length === 0
  const request = {
    compare: [
      ...guardCompares(ask),
      unchanged(markerKey(ask.bucket, ask.key), marker.modRevision),
      unchanged(object.key, object.modRevision),
    ],
    success: isLast ? endingCurrent(ask, { head, blobs: [] }, old.value) : some.map(deleting),
    failure: [],
  }
  return context.store.commit(request, ask, (result) => {
    if (!result.ok) return done(result)
    if (!result.value.succeeded || isLast) return done(ok(result.value.succeeded))
    return restore(context, ask, { ...restoring, markers: markers.slice(MARKERS_AT_ONCE) }, done)
  })
}
