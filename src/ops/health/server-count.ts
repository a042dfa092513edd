/** Counts a cluster's servers, voters or not, in the same way for `skein status` and the console. */
import { isUp, type ClusterState } from './cluster-state.ts'
import type { LargeCluster } from './large-cluster.ts'

export type ServerCount = { readonly total: number; readonly up: number; readonly down: readonly string[] }

/** Of a large cluster only some servers were asked. The others count as the list of spaces shows them. */
export function countServers({ probes }: ClusterState, largeCluster?: LargeCluster): ServerCount {
  const examined = new Set(probes.map(({ name }) => name))
  const down = [
    ...probes.filter((server) => !isUp(server)).map(({ name }) => name),
    ...(largeCluster?.away.filter((name) => !examined.has(name)) ?? []),
  ]
  const total = largeCluster?.servers ?? probes.length
  return { total, up: total - down.length, down }
}
