/** The transitions of jobs that wait in a segment. Busy workers keep moving the cursor, so it is never a guard. */
import { EMPTY } from '../../../platform/base/index.ts'
import type { Compare, RequestOp } from '../../../protocol/etcd/index.ts'
import type { PackedJob } from '../../../protocol/wire/index.ts'
import { codecs } from '../../codec.ts'
import type { Entry } from '../../keys/entry.ts'
import { when, type Operation } from '../../keys/transaction.ts'
import { CURSOR, keyIn, type Records } from '../key-layout.ts'
import type { JobTransition } from './transition.ts'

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

/** For a queue that has no segment left. */
export const dropCursor = ({ all }: Records): Operation<unknown> => all.op.delete(CURSOR)

/** Removes all jobs of a segment. */
export function removeSegment({ space, all, segments }: Records, stored: Entry<Uint8Array>): JobTransition {
  const { key: name } = stored
  const request = dropCursorIn(keyIn(all, CURSOR), name)
  return {
    guards: [segments.when(name).unchangedSince(stored)],
    writes: [segments.op.delete(name), { space, request, read: () => undefined }],
  }
}

/** Gives jobs of a segment or a batch keys of their own. `rest` is its value without them. */
export function unpack(
  records: Records,
  section: 'held' | 'segments',
  stored: Entry<Uint8Array>,
  jobs: readonly Omit<PackedJob, 'revision'>[],
  rest: Uint8Array | undefined,
): JobTransition {
  const [view, { key }] = [records[section], stored]
  const puts = jobs.flatMap(({ id, value, record }) => {
    const job = records.jobs.op.put(id, value)
    return record === undefined ? [job] : [records.all.op.put(`about/${id}`, record), job]
  })
  return {
    guards: [view.when(key).unchangedSince(stored)],
    writes: [...puts, rest === undefined ? view.op.delete(key) : view.op.put(key, rest)],
  }
}
