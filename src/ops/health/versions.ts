/** Finds out which version of Skein each server runs, and which level the cluster uses. */
import { LEVELS, versionKnowing } from '../../platform/base/index.ts'
import type { Asked, Standing } from './standing.ts'

/**
 * Returns the version of each server, in the order of `asked`. It is undefined for etcd, and if the server did not
 * answer and no other one knows its version. Servers of 0.1.0 do not tell their version, and only other servers can
 * tell them from etcd.
 */
export function versionsIn({ asked }: Standing): readonly (string | undefined)[] {
  const isSkein = asked.some(({ status }) => status?.knownLevel !== undefined)
  return asked.map(({ status, versionSeen }) => {
    if (status === undefined) return versionSeen
    return status.skeinVersion || (isSkein ? versionKnowing(status.knownLevel ?? 0) : undefined)
  })
}

/** Returns the highest level that a server says the cluster uses. */
export function levelIn({ asked }: Standing): number {
  return Math.max(0, ...asked.map(({ status }) => status?.level ?? 0))
}

/** Returns the highest level that all servers know. It is 0 if one of them does not answer. */
export function commonLevelIn({ asked }: Standing): number {
  return Math.min(...asked.map(({ status }) => status?.knownLevel ?? 0))
}

/**
 * Returns whether all servers answer, and know a higher level than the cluster uses, so that the upgrade can be
 * finished.
 */
export function canFinishUpgrade(standing: Standing): boolean {
  const common = commonLevelIn(standing)
  // Servers that know less than this do not know how to finish an upgrade either.
  return common >= LEVELS.commands && levelIn(standing) < common
}

/** Whether a server is known to be too old for an event history. Silence alone says nothing about its version. */
export const keepsNoHistory = ({ status }: Asked): boolean =>
  status !== undefined && (status.knownLevel ?? 0) < LEVELS.events
