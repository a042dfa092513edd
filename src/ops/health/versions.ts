/** Determines each server's Skein version and the cluster feature level. */
import { LEVELS, versionAtLevel } from '../../platform/base/index.ts'
import type { ServerProbe, ClusterState } from './cluster-state.ts'

/**
 * Each server's version, in the order of `asked`. Undefined for etcd or if unknown. Servers of 0.1.0 report no version,
 * and differ from etcd only by having Skein peers.
 */
export function versionsIn({ probes }: ClusterState): readonly (string | undefined)[] {
  const isSkein = probes.some(({ status }) => status?.knownLevel !== undefined)
  return probes.map(({ status, versionSeen }) => {
    if (status === undefined) return versionSeen
    return status.skeinVersion || (isSkein ? versionAtLevel(status.knownLevel ?? 0) : undefined)
  })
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
  const common = commonLevelIn(cluster)
  // Servers that support less than `LEVELS.commands` do not implement `skein upgrade finish`.
  return common >= LEVELS.commands && levelIn(cluster) < common
}

/**
 * Whether a server reports a version too old to keep an event history. False if it did not respond: its version is
 * unknown.
 */
export const keepsNoHistory = ({ status }: ServerProbe): boolean =>
  status !== undefined && (status.knownLevel ?? 0) < LEVELS.events
