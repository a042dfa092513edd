/**
 * Batches reads of the object metadata space: those that arrive while one is in flight share the next transaction.
 * Otherwise a server would make one round trip for each of 256 placement groups, each up to a third of a second far
 * from the leader.
 */
import { ok } from '../../platform/base/index.ts'
import type { RangeRequest } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { MetadataSpace } from './metadata-space.ts'

/** A transaction has at most 128 operations. */
const MAX_RANGES = 128

type Read = MetadataSpace['read']
type Waiting = {
  readonly ranges: readonly RangeRequest[]
  readonly untilMs: number
  readonly done: Parameters<Read>[2]
}

export function batchReads({ endOfTurn }: Pick<World, 'endOfTurn'>, read: Read): Read {
  const waiting: Waiting[] = []
  let isBusy = false

  const next = (): void => {
    if (isBusy || waiting.length === 0) return
    const ranges: RangeRequest[] = []
    let count = 0
    while (count === 0 || ranges.length + (waiting[count]?.ranges.length ?? MAX_RANGES) <= MAX_RANGES)
      ranges.push(...(waiting[count++]?.ranges ?? []))
    const batch = waiting.splice(0, count)
    isBusy = true
    read(ranges, Math.max(...batch.map(({ untilMs }) => untilMs)), (responses) => {
      isBusy = false
      endOfTurn(next)
      let from = 0
      for (const { ranges: responsesOfRead, done } of batch) {
        done(responses.ok ? ok(responses.value.slice(from, from + responsesOfRead.length)) : responses)
        from += responsesOfRead.length
      }
    })
  }

  return (ranges, untilMs, done) => {
    waiting.push({ ranges, untilMs, done })
    endOfTurn(next)
  }
}
