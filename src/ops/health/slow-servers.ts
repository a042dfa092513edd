/** Distinguishes slow servers from dead ones, so that operators do not restart a server that is merely overloaded. */
import { SkeinError, PHRASE } from '../../platform/base/index.ts'
import type { ServerProbe, ClusterState } from './cluster-state.ts'

/** True for a timeout, as opposed to a refused or lost connection. */
export function isTimeout(error: unknown): boolean {
  if (!(error instanceof SkeinError)) return false
  const { code, message } = error
  return (
    code === 'timed-out' ||
    code === 'outcome-unknown' ||
    message.endsWith(PHRASE.callTimeout) ||
    message.endsWith(PHRASE.silent)
  )
}

/**
 * Returns the servers that timed out but seem to be running. If any other server responds, a connected peer or the
 * local supervisor must confirm that.
 */
export function slowServersIn({ probes }: Pick<ClusterState, 'probes'>): readonly ServerProbe[] {
  const hasAnyResponded = probes.some(({ status }) => status !== undefined)
  return probes.filter(
    ({ status, isSilent, seenBy, process }) =>
      status === undefined &&
      isSilent === true &&
      (process === 'up' || (process === undefined && (seenBy !== undefined || !hasAnyResponded))),
  )
}

export const SLOW_SERVER_ADVICE =
  'Do not restart them: writes may still go through. Ask again, and check their CPU, their disks and the network.'
