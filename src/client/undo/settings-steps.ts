/** Reverts a queue's settings, except what servers have written there about automatic packing. */
import { equalBytes, fromLatin1, latin1, text, utf8 } from '../../platform/base/index.ts'
import { PUT_DEFAULTS, type Compare, type KeyValue, type RequestOp } from '../../protocol/etcd/index.ts'
import { areQueueSettings, isAutoBatched } from '../../protocol/wire/index.ts'
import { prefixInterval } from '../base/bytes.ts'
import { codecs } from '../base/codec.ts'
import { when } from '../keys/transaction.ts'
import { SETTINGS } from '../queue/key-layout.ts'
import { withoutRestoreMark } from '../queue/restore-pause.ts'
import { enforces } from './queue-rules.ts'
import { differs, hasLease, type KeyName } from './snapshots.ts'
import type { KeyChange, Write } from './step.ts'

/** Settings that only loosen keep their place in key order, which is after all jobs that can run. */
export function settingsSteps(name: KeyName, given: KeyChange): readonly Write[] | undefined {
  if (!name.endsWith(`/${SETTINGS}`)) return undefined
  const difference = withPresentPacking(given)
  if (!differs(difference)) return []
  const steps =
    unbatchSteps(name, difference) ??
    (difference === given ? undefined : [{ type: 'write', changes: [difference] } as const])
  if (enforces(difference.now?.value, difference.old?.value)) return steps
  const step: Write = steps?.[0] ?? { type: 'write', changes: [difference] }
  return [{ ...step, isRestriction: true }]
}

/**
 * The steps that take the place of a conflicting one, if only automatic packing has changed the settings since
 * `untilRevision`. A running worker causes that as soon as its queue is deleted.
 */
export function rebaseSettings({ key, old, now }: KeyChange, live: KeyValue | undefined): readonly Write[] | undefined {
  const name = latin1(key)
  if (!name.endsWith(`/${SETTINGS}`) || live?.modRevision === now?.modRevision || hasLease(live)) return undefined
  const [before, after] = [settingsIn(now), settingsIn(live)]
  if (before === undefined || after === undefined || !isAutoBatched(after)) return undefined
  const change = { key, old, now: live }
  // An earlier run has made the step.
  if (!differs(withPresentPacking(change))) return []
  const isAutomatic = !differs(withPresentPacking({ key, old: now, now: live }))
  return isAutomatic ? (settingsSteps(name, change) ?? [{ type: 'write', changes: [change] }]) : undefined
}

/** Automatic packing is no change of a user's, so what the servers have written about it stays as it is now. */
function withPresentPacking(difference: KeyChange): KeyChange {
  const [old, now] = [settingsIn(difference.old), settingsIn(difference.now)]
  if (old === undefined || now === undefined || !isAutoBatched(now) || ('batched' in old && !isAutoBatched(old)))
    return difference
  const { batched: _batched, autoBatched: _autoBatched, ...chosen } = old
  const { batched, autoBatched, ...present } = now
  const isSame = JSON.stringify(chosen) === JSON.stringify(present)
  const value =
    isSame && difference.now ? difference.now.value : utf8(JSON.stringify({ ...chosen, batched, autoBatched }))
  return { ...difference, old: { value, lease: 0n } }
}

/**
 * Clients look for packed jobs only if the settings mention `batched`. So while such jobs remain, settings from before
 * the queue was batched get `batched: false`.
 */
function unbatchSteps(name: KeyName, difference: KeyChange): readonly Write[] | undefined {
  const [old, now] = [settingsIn(difference.old), settingsIn(difference.now)]
  if (old === undefined || 'batched' in old || typeof now?.['batched'] !== 'boolean') return undefined
  const queue = name.slice(0, -SETTINGS.length)
  const isEmpty = (section: string): Compare => {
    const { key, rangeEnd } = prefixInterval(fromLatin1(`${queue}${section}/`))
    return { ...when(codecs.bytes, key).missing().compare, rangeEnd }
  }
  const value = utf8(JSON.stringify({ ...old, batched: false }))
  const unbatched: RequestOp = { type: 'put', put: { ...PUT_DEFAULTS, key: difference.key, value } }
  const compare = [isEmpty('segments'), isEmpty('held')]
  const amend = (success: readonly RequestOp[]): readonly RequestOp[] => [
    { type: 'txn', txn: { compare, success, failure: [unbatched] } },
  ]
  const isUnbatched = difference.now !== undefined && equalBytes(difference.now.value, value)
  return isUnbatched ? [] : [{ type: 'write', changes: [difference], amend }]
}

/** Undefined for an application's value. */
export function settingsIn(stored: Pick<KeyValue, 'value'> | undefined): Readonly<Record<string, unknown>> | undefined {
  if (stored === undefined) return {}
  try {
    const parsed: unknown = JSON.parse(text(stored.value))
    if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return undefined
    return areQueueSettings(withoutRestoreMark({ ...parsed })) ? { ...parsed } : undefined
  } catch {
    return undefined
  }
}
