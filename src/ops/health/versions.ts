/** Determines each server's Skein version and the cluster feature level. */
import type { ClusterState } from './cluster-state.ts'

/** Each server's version, in the order of `probes`. Undefined for etcd or if unknown. */
export function versionsIn({ probes }: ClusterState): readonly (string | undefined)[] {
  return probes.map(({ status, versionSeen }) =>
    status === undefined ? versionSeen : status.skeinVersion || undefined,
  )
}

/** The cluster feature level: the highest that any server reports. */
export function levelIn({ probes }: ClusterState): number {
  return Math.max(0, ...probes.map(({ status }) => status?.level ?? 0))
}

/** The highest feature level that all servers support. 0 if any server does not respond. */
export function commonLevelIn({ probes }: ClusterState): number {
  return Math.min(...probes.map(({ status }) => status?.knownLevel ?? 0))
}

/** True if all servers respond and support a higher feature level than the cluster uses. */
export function canFinishUpgrade(cluster: ClusterState): boolean {
  return levelIn(cluster) < commonLevelIn(cluster)
}
