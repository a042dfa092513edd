/** The client's calls about the cluster's size. */
import { refuse, SkeinError } from '../platform/base/index.ts'
import { checkTargetUtilization, type ScalingStatus, type SetPolicyRequest } from '../protocol/wire/index.ts'
import { SCALING_PATHS, SCALING_STATUS, SCALING_STATUS_REQUEST, SET_POLICY_REQUEST } from '../protocol/wire/index.ts'
import type { Call, CallOptions } from './rpc/index.ts'

/** The client's calls for autoscaling. */
export interface ScalingCalls {
  /**
   * Reads how many servers are needed, and why. With `serializable`, one server answers from its possibly stale state,
   * which works without a leader.
   *
   * ```ts
   * const { members, needed, reasons } = await client.scaling.status()
   * ```
   */
  status(options?: CallOptions & { readonly serializable?: boolean }): Promise<ScalingStatus>
  /**
   * Lets the cluster size itself between `min` and `max` servers. It shrinks once fewer servers have been enough for
   * `shrinkAfterMs` (default: 15 minutes). `targetUtilizationPercent` (10 to 80, default: 50) is how busy they may be
   * for that. A hook must start and stop the servers. Root only.
   *
   * ```ts
   * await client.scaling.setPolicy({ min: 3, max: 50 })
   * ```
   */
  setPolicy(
    policy: {
      readonly min: number
      readonly max: number
      readonly shrinkAfterMs?: number
      readonly targetUtilizationPercent?: number
    },
    options?: CallOptions,
  ): Promise<ScalingStatus>
  /** Ends the policy: the cluster keeps its members, and only advises. Root only. */
  clearPolicy(options?: CallOptions): Promise<ScalingStatus>
}

export function createScalingCalls(call: Call): ScalingCalls {
  const { decode } = SCALING_STATUS
  const change = async (request: SetPolicyRequest, options: CallOptions | undefined): Promise<ScalingStatus> =>
    call({ path: SCALING_PATHS.setPolicy, message: SET_POLICY_REQUEST.encode(request), writes: true, decode }, options)
  return {
    async status(options) {
      const message = SCALING_STATUS_REQUEST.encode({ serializable: options?.serializable === true })
      return call({ path: SCALING_PATHS.status, message, writes: false, decode }, options)
    },
    async setPolicy({ min, max, shrinkAfterMs = 0, targetUtilizationPercent }, options) {
      if (![min, max, shrinkAfterMs].every((value) => Number.isSafeInteger(value) && value >= 0))
        refuse(
          'invalid-request',
          `min, max and shrinkAfterMs must be whole numbers, not ${min}, ${max} and ${shrinkAfterMs}`,
        )
      if (targetUtilizationPercent === undefined) return change({ policy: { min, max, shrinkAfterMs } }, options)
      const refusal = checkTargetUtilization(targetUtilizationPercent)
      if (refusal !== undefined) throw new SkeinError(refusal)
      return change({ policy: { min, max, shrinkAfterMs, targetUtilizationPercent } }, options)
    },
    clearPolicy: async (options) => change({}, options),
  }
}
