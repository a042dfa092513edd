/** The transition of an undo: which values a job's keys get, given its state at the target and now. */
import { utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { prefixInterval } from '../../base/bytes.ts'
import { childPrefix } from '../steps/format.ts'
import { followUpOf, laterValueOf, readyValueOf, type LiveState } from './job-state.ts'

export type Reversal<V> =
  /** The job returns unclaimed, with keys of its own. Undefined deletes a key. */
  | { readonly type: 'rewrite'; readonly jobs: V | undefined; readonly later: V | undefined }
  /** An undo cannot revert a worker's memory, so the job stays with it. Its follow-up becomes `later`. */
  | { readonly type: 'held'; readonly activeValue: V; readonly oldValue: V | undefined; readonly later: V | undefined }

export function revert<V>(old: LiveState<V>, now: LiveState<V>): Reversal<V> {
  switch (now.type) {
    case 'active':
    case 'in-batch': {
      const oldValue = old.type === 'absent' ? undefined : old.value
      return { type: 'held', activeValue: now.value, oldValue, later: followUpOf(old) }
    }
    case 'absent':
    case 'waiting':
    case 'in-segment':
    case 'delayed':
    case 'suspended':
      return { type: 'rewrite', jobs: readyValueOf(old), later: laterValueOf(old) }
    default:
      return now satisfies never
  }
}

/** Deletes the results that the children of a deleted run have in a queue. */
export function dropChildResultsIn(queue: string, run: string): Extract<RequestOp, { readonly type: 'deleteRange' }> {
  const keys = prefixInterval(utf8(`${queue}/results/${childPrefix(run)}`))
  return { type: 'deleteRange', deleteRange: { ...keys, prevKv: false } }
}
