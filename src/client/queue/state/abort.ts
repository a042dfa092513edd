/**
 * Lets a nested branch roll back its whole transaction, which etcd's transactions cannot say: it reads a revision that no
 * store reaches. The revision tells the reason.
 */
import { PHRASE, SkeinError } from '../../../platform/base/index.ts'
import { RANGE_DEFAULTS, type RequestOp } from '../../../protocol/etcd/index.ts'

/** Below those of `keys/unique/guards.ts`. */
const REVISIONS: Readonly<Record<AbortReason, number>> = { 'condition-failed': 2 ** 51, 'followed-up': 2 ** 51 + 1 }

type AbortReason = 'condition-failed' | 'followed-up'

/** `key` is any that the user may read. */
export const abortRequest = (reason: AbortReason, key: Uint8Array): RequestOp => ({
  type: 'range',
  range: { ...RANGE_DEFAULTS, key, revision: REVISIONS[reason] },
})

export function isAborted(error: unknown, reason: AbortReason): boolean {
  if (!(error instanceof SkeinError) || error.code !== 'future-revision') return false
  return error.message.includes(PHRASE.revisionRequested) && error.message.includes(String(REVISIONS[reason]))
}
