/** Decides which cluster a client uses if its endpoints answer for several (pure). */

/** Clusters that were founded with the same names and token differ only in `identity`, which a server may not know yet. */
export type ClusterName = { readonly clusterId: bigint; readonly identity?: bigint | undefined }

export function isSameCluster(one: ClusterName, other: ClusterName): boolean {
  if (one.clusterId !== other.clusterId) return false
  return one.identity === undefined || other.identity === undefined || one.identity === other.identity
}

/** Outlasts the restart of a server. */
export const RIVAL_AFTER_MS = 15_000

export type ClusterChoice = {
  readonly current: ClusterName
  /** A cluster that has run beside the current one, or that the client has left. */
  readonly rival?: ClusterName
  /** Since when no endpoint has answered for the current one. */
  readonly silentSinceMs?: number | undefined
}

/** An endpoint's last known cluster, and whether it has answered just now. */
export type SurveyedEndpoint = { readonly cluster: ClusterName; readonly isUp: boolean }

export function chooseCluster(
  choice: ClusterChoice,
  endpoints: readonly SurveyedEndpoint[],
  nowMs: number,
): ClusterChoice {
  const { current, rival, silentSinceMs = nowMs } = choice
  const own = endpoints.filter(({ cluster }) => isSameCluster(cluster, current))
  const other = endpoints.find((endpoint) => endpoint.isUp && !own.includes(endpoint))?.cluster
  if (other === undefined) return choice
  if (own.some(({ isUp }) => isUp)) return { current, rival: other }
  const mayBeRestarting = own.length > 0 && nowMs - silentSinceMs < RIVAL_AFTER_MS
  const isRival = rival !== undefined && isSameCluster(rival, other)
  return isRival && mayBeRestarting ? { ...choice, silentSinceMs } : { current: other, rival: current }
}
