/**
 * Undeletes objects that were deleted since a given time. The first delete marker after an object's newest version
 * gives its deletion time, so deleting it again does not make it eligible.
 */
import { fromLatin1, latin1, ok, utf8, type Done } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import {
  latin1PrefixEnd,
  deleteOp,
  markerKey,
  markerPrefix,
  policyKey,
  publicPrefixesIn,
  range,
  unchanged,
  objectVersionsPrefix,
} from '../../metadata/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { Expiration } from '../../../protocol/wire/index.ts'
import { decodeKey, type S3Request } from '../request.ts'
import { guardCompares, guardRanges, headOf, checkGuards, versioningOf } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { rulesKey } from '../lifecycle/keys.ts'
import { expiryMs as dayEndMs, expiryOf, storedRules, type LifecycleRule } from '../lifecycle/rules.ts'
import type { OperationContext } from '../context.ts'
import { deleteCurrentOps } from './version-ops.ts'

export type Undeletion = {
  readonly prefix: string
  /** The prefix is a whole key. */
  readonly isExact?: boolean
  /** The pagination cursor: the last object key processed, or empty. */
  readonly after: string
  /** Only objects deleted since this time are restored. */
  readonly sinceMs: number
  /** Also restore objects that a lifecycle rule expired. */
  readonly withExpired: boolean
  /** Withhold objects that would be public, and may never have been. */
  readonly keepsPrivate: boolean
  readonly isDryRun: boolean
}

/** One page of undeleted object keys. `next` is the pagination cursor, undefined on the last page. */
export type Undeleted = {
  readonly keys: readonly string[]
  readonly withheld: readonly string[]
  readonly next: string | undefined
  readonly expirations: readonly Expiration[]
}

const MARKERS_PER_PAGE = 100
const VERSIONS_PER_PAGE = 100
/** The time budget for one undelete RPC. The caller paginates. */
const MAX_PAGE_MS = 2_000
const NOT_VERSIONED = s3Error('InvalidRequest', 'The bucket keeps no versions, so nothing is left of what was deleted.')

export function undelete(
  context: OperationContext,
  req: S3Request,
  undeletion: Undeletion,
  done: Done<Undeleted, S3Error>,
): void {
  const { store, clock } = context
  const { bucket } = req
  const { prefix, after } = undeletion
  const start = after === '' ? prefix : `${after}\0`
  const first = `${markerPrefix(bucket)}${prefix}`
  const [from, to] = [
    `${markerPrefix(bucket)}${start}`,
    undeletion.isExact === true ? `${first}\0` : latin1PrefixEnd(first),
  ]
  const markers = range(fromLatin1(from), fromLatin1(to), MARKERS_PER_PAGE)
  const ranges = [...guardRanges(req), markers, range(rulesKey(bucket)), range(policyKey(bucket))]
  store.read(ranges, req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!responses.ok || !rest.ok) return done(rest.ok ? NOT_VERSIONED : rest)
    if (versioningOf(responses.value) === undefined) return done(NOT_VERSIONED)
    const found = rest.value[0]?.kvs ?? []
    const stored = rest.value[1]?.kvs[0]?.value
    const rules = stored === undefined ? [] : storedRules(stored)
    const policy = rest.value[2]?.kvs[0]
    const keys: string[] = []
    const withheld: string[] = []
    const expirations: Expiration[] = []
    const endMs = clock.monotonicMs() + MAX_PAGE_MS
    const next = (at: number): void => {
      const marker = found[at]
      const last = found[at - 1]
      const passed = last === undefined ? undefined : keyOf(bucket, last)
      if (marker === undefined)
        return done(ok({ keys, expirations, withheld, next: found.length < MARKERS_PER_PAGE ? undefined : passed }))
      if (clock.monotonicMs() >= endMs && passed !== undefined)
        return done(ok({ keys, expirations, withheld, next: passed }))
      const key = keyOf(bucket, marker)
      return undeleteOne(context, { ...req, key }, { marker, policy }, undeletion, (back) => {
        // On an error, end the page here: a retry of the whole page would not report the objects already undeleted.
        if (!back.ok && keys.length > 0 && back.error.mayHaveEffect !== true)
          return done(ok({ keys, expirations, withheld, next: passed }))
        if (!back.ok) return done(back)
        if (back.value === 'withheld') withheld.push(key)
        else if (back.value !== undefined) {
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
  { clock, dayMs }: OperationContext,
  rules: readonly LifecycleRule[],
  key: string,
  head: ObjectHead,
): readonly Expiration[] {
  const end = expiryOf(rules, key, head, dayMs)
  if (end === undefined) return []
  const nowMs = clock.wallMs()
  const atMs = Math.min(Math.max(end.atMs, dayEndMs(nowMs, 0, dayMs)), Number.MAX_SAFE_INTEGER)
  return [{ key: decodeKey(key), rule: end.rule.id, atMs, isDue: end.atMs <= nowMs }]
}

/** Undeletes one object. Calls back with its metadata if it was undeleted, or would be in a dry run. */
function undeleteOne(
  context: OperationContext,
  req: S3Request,
  { marker, policy }: { readonly marker: KeyValue; readonly policy: KeyValue | undefined },
  undeletion: Undeletion,
  done: Done<ObjectHead | 'withheld' | undefined, S3Error>,
): void {
  const head = headOf(marker)
  if (!head.ok) return done(head)
  const isWanted = head.value.modifiedMs >= undeletion.sinceMs && (undeletion.withExpired || !head.value.isByRule)
  if (!isWanted) return done(ok(undefined))
  return findNewest(context, req, undeletion, (found) => {
    if (!found.ok) return done(found)
    if (found.value === undefined) return done(ok(undefined))
    if (undeletion.keepsPrivate && wouldPublish(policy, req.key, found.value.object, marker))
      return done(ok('withheld'))
    const object = headOf(found.value.object)
    if (!object.ok || undeletion.isDryRun) return done(object)
    return restore(context, req, { marker, head: head.value, ...found.value }, (isBack) =>
      done(isBack.ok ? ok(isBack.value ? object.value : undefined) : isBack),
    )
  })
}

/** A noncurrent version's record dates from its deletion. Earlier policies are not kept, so any later change counts. */
function wouldPublish(policy: KeyValue | undefined, key: string, version: KeyValue, marker: KeyValue): boolean {
  // A restore writes the version after its delete marker, and its revision then says nothing.
  const isRestored = version.modRevision > marker.modRevision
  if (policy === undefined || (policy.modRevision < version.modRevision && !isRestored)) return false
  return publicPrefixesIn(policy.value).some((prefix) => key.startsWith(latin1(utf8(prefix))))
}

/** A deleted object's newest version, and the keys of the noncurrent delete markers that are newer than it. */
type Newest = { readonly object: KeyValue; readonly markers: readonly Uint8Array[] }

/**
 * Finds the version to undelete. Undefined if it was deleted before `sinceMs`, or by a lifecycle rule and `withExpired`
 * is off.
 */
function findNewest(
  { store }: OperationContext,
  req: S3Request,
  { sinceMs, withExpired }: Undeletion,
  done: Done<Newest | undefined, S3Error>,
): void {
  const prefix = objectVersionsPrefix(req.bucket, req.key)
  const markers: Uint8Array[] = []
  const readOn = (from: string): void =>
    store.read(
      [range(fromLatin1(from), fromLatin1(latin1PrefixEnd(prefix)), VERSIONS_PER_PAGE)],
      req.untilMs,
      (responses) => {
        if (!responses.ok) return done(responses)
        const versions = responses.value[0]?.kvs ?? []
        for (const version of versions) {
          const head = headOf(version)
          if (!head.ok) return done(head)
          if (!head.value.isMarker) return done(ok({ object: version, markers }))
          // The oldest delete marker that is newer than a version is the one that deleted it.
          if (head.value.modifiedMs < sinceMs || (head.value.isByRule && !withExpired)) return done(ok(undefined))
          markers.push(version.key)
        }
        const last = versions.at(-1)
        if (last === undefined || versions.length < VERSIONS_PER_PAGE) return done(ok(undefined))
        return readOn(`${latin1(last.key)}\0`)
      },
    )
  readOn(prefix)
}

type Restoring = Newest & { readonly marker: KeyValue; readonly head: ObjectHead }

/**
 * Removes an object's delete markers, the current one last and atomically with promoting the newest version. So a retry
 * completes an interrupted undelete, and a concurrent write is preserved.
 */
function restore(context: OperationContext, req: S3Request, restoring: Restoring, done: Done<boolean, S3Error>): void {
  const { marker, head, object, markers } = restoring
  const old = headOf(object)
  if (!old.ok) return done(old)
  const some = markers.slice(0, MARKERS_PER_PAGE)
  const isLast = some.length === 0
  const request = {
    compare: [
      ...guardCompares(req),
      unchanged(markerKey(req.bucket, req.key), marker.modRevision),
      unchanged(object.key, object.modRevision),
    ],
    success: isLast ? deleteCurrentOps(req, { head, blobs: [] }, old.value) : some.map(deleteOp),
    failure: [],
  }
  return context.store.commit(request, req, (result) => {
    if (!result.ok) return done(result)
    if (!result.value.succeeded || isLast) return done(ok(result.value.succeeded))
    return restore(context, req, { ...restoring, markers: markers.slice(MARKERS_PER_PAGE) }, done)
  })
}
