/**
 * Fork detection for data directories (pure). A server makes a mark durable, and only then announces it. Its peers
 * present their last one in each handshake. So a restart has every mark that a peer can know, however the last process
 * exited. A rolled-back disk or a copy lacks the later ones, however often it is started.
 */
import { equalBytes } from '../../../platform/base/index.ts'
import type { Lineage, LineageMark } from '../../../protocol/wire/index.ts'

/** Only a process that its peers have accepted makes marks, so a refused copy cannot restart until it has forgotten. */
export const MAX_PROCESSES = 64

export function withMark({ marks, knownFrom }: Lineage, mark: LineageMark): Lineage {
  const all = [...marks.filter(({ processId }) => processId !== mark.processId), mark]
  const forgotten = all.at(-MAX_PROCESSES - 1)
  return { marks: all.slice(-MAX_PROCESSES), knownFrom: forgotten ? forgotten.incarnation + 1n : knownFrom }
}

/** Whether the mark proves that the directory with this instance id has continued elsewhere. */
export function lacksMark({ marks, knownFrom }: Lineage, instance: Uint8Array, seen: LineageMark): boolean {
  // Instance pinning decides between directories that have no common past.
  if (!equalBytes(seen.instance, instance)) return false
  if (seen.incarnation < knownFrom) return false
  const own = marks.find(({ processId }) => processId === seen.processId)
  return own === undefined || own.sequence < seen.sequence
}

/** A peer has presented a mark that this server lacks, and has the mark that this server presented. */
export type Dispute = {
  readonly dialledBy: 'us' | 'them'
  /** Whether the local membership has that peer. */
  readonly isKnownPeer: boolean
  /** Whether that peer has accepted this process before. */
  readonly wasAccepted: boolean
  /** Whether this process has made a mark. */
  readonly isEstablished: boolean
  /** How many other home servers there are, and how many of them reject this server when it dials them. */
  readonly homeServers: number
  readonly rejecting: number
}

/** Whether this server must stop. Otherwise the two only stay disconnected, because the peer may have met a copy. */
export function losesDispute(dispute: Dispute): boolean {
  // The dialler may belong to a copy of the whole cluster. But this server cannot dial members that it has forgotten.
  if (dispute.dialledBy === 'them') return !dispute.isKnownPeer && !dispute.isEstablished
  if (!dispute.wasAccepted) return true
  return dispute.rejecting > dispute.homeServers / 2
}
