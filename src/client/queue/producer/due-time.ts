/** Dates a delayed push by cluster time, which the servers use to decide that it is due. */
import type { Operation } from '../../keys/transaction.ts'
import type { ClusterTime } from '../../primitives/cluster-time.ts'
import type { PushOptions, PushOutcome } from './push-options.ts'

export const isDelayed = ({ delayMs, at }: PushOptions): boolean => (delayMs ?? at) !== undefined

/** Converts the date `at`, which is a time of day. */
export function inClusterTime<Options extends PushOptions>(time: ClusterTime, options: Options): Options {
  const { at } = options
  return at instanceof Date ? { ...options, atMs: Math.ceil(time.clusterMs(at.getTime())) } : options
}

/**
 * Builds `op.push`, which cannot wait for the cluster's time. If that is not known yet, the commit builds the request
 * again, in place, because enclosing transactions already refer to it.
 */
export function datedPush(
  time: ClusterTime,
  pusher: { operation(value: Uint8Array, options: PushOptions): Operation<PushOutcome> },
  value: Uint8Array,
  options: PushOptions,
): Operation<PushOutcome> {
  const build = (): Operation<PushOutcome> => pusher.operation(value, inClusterTime(time, options))
  let push = build()
  if (!isDelayed(options) || time.isSynced()) return push
  const request = { ...push.request }
  let isDated = false
  return {
    ...push,
    request,
    read: (response) => push.read(response),
    async prepare(limits) {
      await time.synced(limits)
      // A retry of the transaction pushes the same job.
      if (isDated) return
      isDated = true
      push = build()
      Object.assign(request, push.request)
    },
  }
}
