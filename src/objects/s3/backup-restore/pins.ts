/**
 * Backup pins keep the blobs of deleted or overwritten objects from garbage collection while a backup reads them. The
 * backup renews its pin, and stale pins are expired (`placement-groups/pin-expiry.ts`). So a crashed backup pins
 * nothing for long, and a paused one learns that it lost its pin.
 */
import { EMPTY, err, excerpt, failure, ok, type Done, type Failure } from '../../../platform/base/index.ts'
import { deleteOp, exists, pinKey, putOp, range, rangesOf, rangeOp, unchanged } from '../../metadata/index.ts'
import type { PinResponse } from '../../../protocol/wire/index.ts'
import { failureOf } from '../admin-handlers.ts'
import type { Store } from '../store.ts'
import type { BackupRpcContext } from './context.ts'

const NONE: PinResponse = { revision: 0 }

/** Whether this is a valid caller-generated id for a pin or restored object: 32 hex digits. */
export const isRandomId = (name: string): boolean => /^[0-9a-f]{32}$/.test(name)

export function changePin(
  { store, hasStorage }: Pick<BackupRpcContext, 'store' | 'hasStorage'>,
  { id, act }: { readonly id: string; readonly act: string },
  untilMs: number,
  done: Done<PinResponse>,
): void {
  const key = pinKey(id)
  if (!isRandomId(id))
    return done(err(failure('invalid-request', `the id of a backup pin must be 32 hex digits, not ${excerpt(id)}`)))
  if (act === 'begin')
    return hasStorage(untilMs, (storage) => {
      if (!storage.ok) return done(err(failureOf(storage.error)))
      return storage.value ? createPin(store, key, untilMs, done) : done(ok(NONE))
    })
  const isEnd = act === 'end'
  if (!isEnd && act !== 'renew')
    return done(
      err(failure('invalid-request', `the action on a backup pin must be begin, renew or end, not ${excerpt(act)}`)),
    )
  const success = [isEnd ? deleteOp(key) : putOp(key, EMPTY)]
  return store.commit({ compare: [exists(key)], success, failure: [] }, { untilMs, frees: true }, (changed) => {
    if (!changed.ok) return done(err(failureOf(changed.error)))
    const { succeeded, header } = changed.value
    return done(ok(succeeded ? { revision: header?.revision ?? 0 } : NONE))
  })
}

/** Idempotent: a retry finds the pin created by the first attempt. */
function createPin(store: Store, key: Uint8Array, untilMs: number, done: Done<PinResponse>): void {
  const request = { compare: [unchanged(key, 0)], success: [putOp(key, EMPTY)], failure: [rangeOp(range(key))] }
  store.commit(request, { untilMs, frees: true }, (created) => {
    if (!created.ok) return done(err(failureOf(created.error)))
    const [found] = rangesOf(created.value).flatMap(({ kvs }) => kvs)
    return done(ok({ revision: found?.createRevision ?? created.value.header?.revision ?? 0 }))
  })
}

export const PIN_EXPIRED: Failure = failure(
  'lease-lost',
  'the backup pin has expired, so object content may have been garbage-collected: start again',
)
