/**
 * Holds keep the content of files that are deleted or replaced while a backup reads them. The record of a hold is written again while it is
 * needed, and the server that frees content deletes one that stays the same for too long (`objects/placement-groups/garbage.ts`). So a backup that has died
 * holds nothing for long, and one that goes on after a pause learns that its hold has ended.
 */
import type { Done, Failure } from '../../../platform/base/index.ts'
import { EMPTY, err, failure, ok } from '../../../platform/base/index.ts'
import { deleting, exists, holdKey, putting, range, rangesOf, reading, unchanged } from '../../metadata/index.ts'
import type { HoldResponse } from '../../../protocol/wire/index.ts'
import { failureOf } from '../handlers.ts'
import type { Store } from '../store.ts'

const NONE: HoldResponse = { revision: 0 }

/** Holds and restored files have such names, which callers draw. */
export const isDrawnName = (name: string): boolean => /^[0-9a-f]{32}$/.test(name)

export function changeHold(
  store: Store,
  { id, act }: { readonly id: string; readonly act: string },
  untilMs: number,
  done: Done<HoldResponse>,
): void {
  const key = holdKey(id)
  if (!isDrawnName(id)) return done(err(failure('invalid-request', 'the id of a hold has 32 hex digits')))
  if (act === 'begin') {
    // A repeated call finds the hold that the first one has made.
    const request = { compare: [unchanged(key, 0)], success: [putting(key, EMPTY)], failure: [reading(range(key))] }
    return store.commit(request, { untilMs, frees: true }, (made) => {
      if (made.ok) {
        const [found] = rangesOf(made.value).flatMap(({ kvs }) => kvs)
        return done(ok({ revision: found?.createRevision ?? made.value.header?.revision ?? 0 }))
      }
      // Nobody has made a bucket or an access key yet.
      return done(made.error.code === 'InvalidAccessKeyId' ? ok(NONE) : err(failureOf(made.error)))
    })
  }
  const isEnd = act === 'end'
  if (!isEnd && act !== 'renew') return done(err(failure('invalid-request', 'a hold can begin, be renewed, or end')))
  const success = [isEnd ? deleting(key) : putting(key, EMPTY)]
  return store.commit({ compare: [exists(key)], success, failure: [] }, { untilMs, frees: true }, (changed) => {
    if (!changed.ok) return done(err(failureOf(changed.error)))
    const { succeeded, header } = changed.value
    return done(ok(succeeded ? { revision: header?.revision ?? 0 } : NONE))
  })
}

export const HOLD_ENDED: Failure = failure('lease-lost', 'the hold has ended, so the content may be gone: begin again')
