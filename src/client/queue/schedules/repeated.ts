/** The ticks that `queue.repeat` of earlier releases has stored. Nothing fires them, so they can only be listed and deleted. */
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { isTick, type Records } from '../key-layout.ts'

/** The stored ticks of a name that a program has passed to the former `queue.repeat`. */
export type RepeatedJob = {
  /** The name of the repeated job. */
  readonly name: string
  /** The scheduled time of its last push, or 0 before the first. */
  readonly lastMs: number
  /** Its next scheduled time, if one is stored. */
  readonly nextMs: number | undefined
}

export async function repeatedJobs(
  client: StoreCalls,
  { ticks, next }: Records,
  options?: CallOptions,
): Promise<readonly RepeatedJob[]> {
  const { results } = await commitUnconditionally(client, [ticks.op.list(), next.op.list()], options)
  const announced = new Map(results[1].entries.map(({ key, value }) => [key, Number(value)]))
  return results[0].entries.map(({ key, value }) => {
    const [notedMs, nextMs = 0] = [Number(value), announced.get(key)]
    return { name: key, lastMs: isTick(value) ? notedMs : 0, nextMs: nextMs > notedMs ? nextMs : undefined }
  })
}

/** Resolves with false if nothing is stored under the name. */
export async function deleteRepeated(
  client: StoreCalls,
  { ticks, next }: Records,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  const { results } = await commitUnconditionally(client, [ticks.op.delete(name), next.op.delete(name)], options)
  return results.some(({ deleted }) => deleted > 0)
}
