/** Pushes plain jobs to a batched queue. The server assigns their ids and their order, so producers never conflict. */
import { MAX_SEGMENT_BYTES, MAX_SEGMENT_JOBS, siblingId } from '../../../protocol/wire/index.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import type { Records } from '../key-layout.ts'
import type { Batching } from '../packed.ts'

/** The operation that adds one segment. Its result is the ids of the jobs. */
export function enqueueOperation(
  { space, nameBytes: queue }: Records,
  batching: Batching,
  jobs: readonly Uint8Array[],
): Operation<readonly string[]> {
  return {
    space,
    request: { type: 'enqueue', enqueue: { queue, jobs } },
    read(response) {
      const { firstId, isBatched } = expected(response, 'enqueue').enqueue
      batching.isOn = isBatched
      return jobs.map((_job, position) => siblingId(firstId, position))
    },
  }
}

/** Splits pushes, in order, into segments. A push that is not `isPlain` stands alone. */
export function splitIntoSegments<Push extends { readonly value: Uint8Array }>(
  pushes: readonly Push[],
  isPlain: (push: Push) => boolean,
): readonly (readonly Push[])[] {
  const runs: Push[][] = []
  let open: Push[] | undefined
  let sizeBytes = 0
  for (const push of pushes) {
    const joins = isPlain(push)
    sizeBytes += push.value.length
    if (open === undefined || !joins || open.length === MAX_SEGMENT_JOBS || sizeBytes > MAX_SEGMENT_BYTES) {
      runs.push((open = []))
      sizeBytes = push.value.length
    }
    open.push(push)
    if (!joins) open = undefined
  }
  return runs
}
