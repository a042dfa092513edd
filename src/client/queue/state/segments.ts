/** The transitions of jobs that wait in a segment. Busy workers keep moving the cursor, so it is never a guard. */
import { EMPTY } from '../../../platform/base/index.ts'
import type { Compare, EnqueueRequest, EnqueueResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import { encodeSegment, filterSegment, packedId, type Segment } from '../../../protocol/wire/index.ts'
import { codecs } from '../../base/codec.ts'
import type { Entry } from '../../keys/entry.ts'
import { expected, when, type Operation } from '../../keys/transaction.ts'
import { CURSOR, keyIn, type Records } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { branch, type JobTransition } from './transition.ts'

/** Adds jobs, to which the server gives their ids. */
export function addSegment(
  { space, nameBytes: queue }: Records,
  jobs: Omit<EnqueueRequest, 'queue'>,
): Operation<EnqueueResponse> {
  const request = { type: 'enqueue', enqueue: { queue, ...jobs } } as const
  return { space, request, read: (response) => expected(response, 'enqueue').enqueue }
}

/** The cursor is a job's id: its segment's name, and then hex digits, which sort before `g`. */
function cursorIsAfter(cursorKey: Uint8Array, segment: string, id: string): readonly Compare[] {
  const { value } = when(codecs.text, cursorKey)
  return [value.greaterThan(id).compare, value.lessThan(`${segment}g`).compare]
}

/** Deletes the cursor if it points into this segment. */
export function dropCursorIn(key: Uint8Array, segment: string): RequestOp {
  const success: readonly RequestOp[] = [{ type: 'deleteRange', deleteRange: { key, rangeEnd: EMPTY, prevKv: false } }]
  return { type: 'txn', txn: { compare: cursorIsAfter(key, segment, segment), success, failure: [] } }
}

/** Removes all jobs of a segment. */
export function removeSegment({ space, all, segments }: Records, stored: Entry<Uint8Array>): JobTransition {
  const { key: name } = stored
  const request = dropCursorIn(keyIn(all, CURSOR), name)
  return {
    guards: [segments.when(name).unchangedSince(stored)],
    writes: [segments.op.delete(name), { space, request, read: () => undefined }],
  }
}

/** The server removes one job. The result is whether it was waiting in its segment. */
export function cancelPacked(records: Records, id: string): Operation<boolean> {
  const { read, ...removal } = packedOperation(records, 'cancel', { ids: [id] })
  return { ...removal, read: (response) => read(response).isChanged }
}

/** The server gives a job of a delayed segment its own keys. The result is whether it was in one. */
export function extractDelayed(records: Records, id: string): Operation<boolean> {
  const { read, ...extraction } = packedOperation(records, 'extract', { ids: [id] })
  return { ...extraction, read: (response) => read(response).isChanged }
}

/**
 * Removes several jobs with one write, because a transaction changes a key only once. A job that the cursor has passed
 * lives in other keys, so dropping it here does no harm.
 */
export function cancelInSegment(
  records: Records,
  stored: Entry<Uint8Array>,
  segment: Segment,
  ids: readonly string[],
): JobTransition {
  const { space, all, segments } = records
  const { key: name } = stored
  const inOrder = Array.from(segment.positions, (position) => packedId(name, position, segment.timeMs))
  const lastKept = inOrder.findLast((id) => !ids.includes(id))
  const { guards, writes: removal } = removeSegment(records, stored)
  if (lastKept === undefined) return { guards, writes: removal }
  const rest = encodeSegment(filterSegment(segment, (i) => !ids.includes(inOrder[i] as string)))
  const isUsedUp = cursorIsAfter(keyIn(all, CURSOR), name, lastKept).map((compare) => ({ space, compare }))
  return { guards, writes: [branch(records, isUsedUp, removal, [segments.op.put(name, rest)])] }
}
