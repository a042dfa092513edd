/** Finds tenants by a skip scan: one seek for each, however many records it has. */
import { fromLatin1, latin1, type SpaceId } from '../../../platform/base/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import { deletionMarkOf, successor, tenantOfKey, tenantPrefixOf } from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { stepsOf, storedKey } from '../version-encoding.ts'
import {
  liveVersion,
  versionInterval,
  visitLive,
  visitLiveInReverse,
  type VersionSource,
  type VisitedInterval,
} from '../versions.ts'

/** A space at one revision, and the work that is left in the time slice. */
export type SlicedSource = {
  readonly versions: VersionSource & { readonly space: SpaceId }
  readonly revision: number
  readonly budget: { left: number }
}

/** A seek opens a cursor. */
export const SEEK_STEPS = 8

/** Visits the versions in a range of keys, until `visit` returns false. */
export function* visitKeys(
  { versions, revision, budget }: SlicedSource,
  { from, to }: EntryInterval,
  isReverse: boolean,
  visit: (stored: Uint8Array) => boolean,
): Work<void> {
  if (from >= to) return
  if (to === `${from}\0`) {
    if (budget.left <= 0) yield
    const stored = liveVersion(versions.reader, versions.space, fromLatin1(from), revision)
    budget.left -= stored === undefined ? 1 : stepsOf(stored)
    if (stored !== undefined) visit(stored)
    return
  }
  let interval: VisitedInterval = versionInterval(versions.space, fromLatin1(from), fromLatin1(to))
  budget.left -= SEEK_STEPS
  for (;;) {
    if (budget.left <= 0) yield
    const rest = (isReverse ? visitLiveInReverse : visitLive)(versions, interval, revision, budget, visit)
    if (rest === undefined) return
    yield
    // It has used up a time slice, and so will likely use the next. One more pair shows where that ends.
    const options = { expected: Math.ceil(Math.max(0, budget.left)) + 1 }
    interval = isReverse ? { ...interval, end: rest } : { ...interval, start: rest, options }
  }
}

/** The first tenant with a key in the range, and the keys that follow its own. */
export function* nextTenant(
  source: SlicedSource,
  keys: EntryInterval,
): Work<{ readonly tenant: string; readonly rest: EntryInterval } | undefined> {
  for (let { from } = keys; ;) {
    let key: string | undefined
    yield* visitKeys(source, { from, to: keys.to }, false, (stored) => {
      key = latin1(storedKey(stored))
      return false
    })
    if (key === undefined) return undefined
    const tenant = tenantOfKey(key)
    if (tenant !== undefined) return { tenant, rest: { from: successor(tenantPrefixOf(tenant)), to: keys.to } }
    const slash = key.indexOf('/')
    from = slash < 0 ? `${key}\0` : successor(key.slice(0, slash + 1))
  }
}

export const deletionMarkAt = ({ versions, revision }: SlicedSource, tenant: string): Uint8Array | undefined =>
  tenant === '' ? undefined : liveVersion(versions.reader, versions.space, fromLatin1(deletionMarkOf(tenant)), revision)
