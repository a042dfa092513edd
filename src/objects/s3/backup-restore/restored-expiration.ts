/**
 * Computes when lifecycle rules will expire a restored version. It keeps its original date, so a rule that expired it
 * before does so again at the next midnight.
 */
import { err, fromLatin1, ok, type Done } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import {
  decodeObjectHead,
  FIRST_VERSION_ID,
  headKey,
  range,
  versionKey,
  objectVersionsPrefix,
} from '../../metadata/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { RestoreResponse } from '../../../protocol/wire/index.ts'
import { failureOf } from '../admin-handlers.ts'
import { rulesKey } from '../lifecycle/keys.ts'
import type { Expiry, LifecycleRule, LifecycleTime } from '../lifecycle/rules.ts'
import { expiryMs, expiryOf, hasNoncurrentExpired, storedRules } from '../lifecycle/rules.ts'
import type { BackupRpcContext } from './context.ts'

type Version = { readonly bucket: string; readonly key: string; readonly head: Uint8Array; readonly isOld: boolean }
type Expiration = Pick<RestoreResponse, 'expiresMs' | 'ruleId'>

/**
 * How many newer versions are read to evaluate `NewerNoncurrentVersions`. That is at most 100; the rest leaves room for
 * delete markers.
 */
const MAX_NEWER_VERSIONS = 300

const headsIn = (stored: readonly Pick<KeyValue, 'value'>[] = []): readonly ObjectHead[] =>
  stored.flatMap(({ value }) => {
    const head = decodeObjectHead(value)
    return head.ok && !head.value.isMarker ? [head.value] : []
  })

/** When a version with this expiry is deleted, if it is restored at `nowMs`. */
export const expirationOf = (end: Expiry | undefined, { nowMs, dayMs }: LifecycleTime): Expiration =>
  end === undefined
    ? {}
    : {
        expiresMs: Math.min(Math.max(end.atMs, expiryMs(nowMs, 0, dayMs)), Number.MAX_SAFE_INTEGER),
        ruleId: end.rule.id,
      }

export function expirationFinder({
  world: { clock },
  store,
  dayMs,
}: Pick<BackupRpcContext, 'world' | 'store' | 'dayMs'>): (
  version: Version,
  untilMs: number,
  done: Done<Expiration>,
) => void {
  // Caches one bucket's parsed lifecycle rules, which suffices because a restore goes bucket by bucket.
  let cached = { id: '', rules: [] as readonly LifecycleRule[] }
  const rulesIn = (bucket: string, { modRevision, value }: KeyValue): readonly LifecycleRule[] => {
    const id = `${bucket}/${modRevision}`
    if (cached.id !== id) cached = { id, rules: storedRules(value) }
    return cached.rules
  }
  const expirationAt = (end: Expiry | undefined): Expiration => expirationOf(end, { nowMs: clock.wallMs(), dayMs })

  return ({ bucket, key, head: saved, isOld }, untilMs, done) => {
    const [head] = headsIn([{ value: saved }])
    if (head === undefined) return done(ok({}))
    return store.read([range(rulesKey(bucket)), range(headKey(bucket, key))], untilMs, (responses) => {
      if (!responses.ok) return done(err(failureOf(responses.error)))
      const stored = responses.value[0]?.kvs[0]
      if (stored === undefined) return done(ok({}))
      const rules = rulesIn(bucket, stored)
      const [current] = headsIn(responses.value[1]?.kvs)
      if (!isOld || (current?.etag === head.etag && current.modifiedMs === head.modifiedMs))
        return done(ok(expirationAt(expiryOf(rules, key, current ?? head, dayMs))))
      const finish = (newer: number): void => done(ok(expirationAt(noncurrentEnd(rules, { key, head, newer }, dayMs))))
      if (rules.every(({ newerNoncurrentVersions: maxNoncurrent }) => maxNoncurrent === 0)) return finish(0)
      const newerVersions = {
        ...range(fromLatin1(objectVersionsPrefix(bucket, key))),
        rangeEnd: versionKey(bucket, key, head.version || FIRST_VERSION_ID),
        limit: MAX_NEWER_VERSIONS,
      }
      return store.read([newerVersions], untilMs, (read) => {
        if (!read.ok) return done(err(failureOf(read.error)))
        const [found] = read.value
        return finish(found?.more === true ? MAX_NEWER_VERSIONS : headsIn(found?.kvs).length)
      })
    })
  }
}

function noncurrentEnd(
  rules: readonly LifecycleRule[],
  version: Parameters<typeof hasNoncurrentExpired>[1],
  dayMs: number,
): Expiry | undefined {
  return rules
    .filter((rule) => hasNoncurrentExpired([rule], version, { nowMs: Number.POSITIVE_INFINITY, dayMs }))
    .map((rule) => ({ rule, atMs: expiryMs(version.head.replacedMs, rule.noncurrentDays ?? 0, dayMs) }))
    .toSorted((a, b) => a.atMs - b.atMs)[0]
}
