/**
 * Switches a queue to packed jobs and back, unless its users have chosen with `batched`.
 *
 * Only the `take` of a worker that knows automatic packing starts it. A queue is packed only while no client would miss
 * its packed jobs: see `hasObstacle`. If an obstacle appears later, the next take or push begins to unpack the
 * backlog, and the leader continues (cluster/member/requests/job-unpacker.ts).
 */
import { utf8 } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { areQueueSettings, jsonObjectIn, MAX_SEGMENT_JOBS, MAX_SETTINGS_BYTES } from '../../../protocol/wire/index.ts'
import { keyFits } from '../key-layout.ts'
import { storedLease, storedValue } from '../version-encoding.ts'
import { keyOf, live, settingsKey, unpackJob, type QueueWrite, type TakeContext } from './queue-keys.ts'
import { hasForeignCursor, SegmentReader, unpackOtherKinds } from './segments.ts'

/** As long as the longest key of a packed job. */
const JOB_KEY_ROOM = 'x'.repeat(80)

/** Returns true while the backlog is being unpacked. A `take` must then claim nothing, or it would pass over jobs. */
export function adjustPacking(context: TakeContext, mayStart: boolean): boolean {
  const { write, queues, queue } = context
  const { batchedBy, isBatched } = queues.settings(queue)
  if (batchedBy === 'user' || (batchedBy === undefined && !mayStart)) return false
  if (isBatched || mayStart) {
    const batched = !hasObstacle(context)
    if (batched !== isBatched) changeSettings(context, { batched, autoBatched: batched })
    if (batched) return false
  }
  if (batchedBy !== 'servers') return false
  // One step for each transaction, however many operations it has.
  const isUnpacking = write.next.sub <= 1 ? unpackSegments(context) > 0 : hasSegments(context)
  if (isUnpacking) queues.packing.noteUnpacking(write.writer, queue, true)
  return isUnpacking
}

function hasSegments({ queues, queue }: QueueWrite): boolean {
  const ofKinds = [...queues.kinds.names(queue, 'grouped', 1), ...queues.kinds.names(queue, 'delayed', 1)]
  return queues.segments(queue, 0).length + ofKinds.length > 0
}

function hasObstacle({ write, queues, queue, timeMs }: TakeContext): boolean {
  return (
    // Such a user cannot take, count or cancel a packed job.
    queues.packing.hasNarrowUser(queue.prefix) ||
    queues.packing.hasLegacyWorker(write.writer, queue, timeMs) ||
    hasForeignCursor(write, queue) ||
    !keyFits(keyOf(queue, 'due', JOB_KEY_ROOM))
  )
}

/** Makes the present value of `batched` a user's choice. An older client cannot, because it does not know `autoBatched`. */
export function adoptAsChoice(context: QueueWrite): void {
  changeSettings(context, { autoBatched: undefined })
}

/** Leaves a key alone that is an application's. */
function changeSettings({ write, queue }: QueueWrite, change: Readonly<Record<string, boolean | undefined>>): void {
  const key = settingsKey(queue)
  const stored = live(write, key)
  const isOurs =
    stored === undefined || (storedLease(stored) === 0n && storedValue(stored).length <= MAX_SETTINGS_BYTES)
  if (!isOurs || write.hasChanged(key)) return
  const before = stored === undefined ? {} : jsonObjectIn(storedValue(stored))
  if (before === undefined || !areQueueSettings(before)) return
  if (Object.entries(change).every(([name, value]) => before[name] === value)) return
  const value = utf8(JSON.stringify({ ...before, ...change }))
  if (value.length <= MAX_SETTINGS_BYTES) write.put({ ...PUT_DEFAULTS, key, value })
}

/** Unpacks a few hundred jobs of segments, and returns their number. */
export function unpackSegments(context: QueueWrite): number {
  const { write, queue } = context
  const segments = new SegmentReader(context, MAX_SEGMENT_JOBS)
  let count = 0
  // Stopping inside a segment would write the cursor, whose key may be an application's by now.
  for (; count < MAX_SEGMENT_JOBS || (queue.isCounted && !segments.isBetweenSegments); count++) {
    const job = segments.peek()
    if (job === undefined) break
    segments.advance()
    unpackJob(write, queue, job)
  }
  segments.commit()
  return count > 0 ? count : unpackOtherKinds(context)
}
