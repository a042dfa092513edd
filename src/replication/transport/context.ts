/** State shared by all peer connections of one member. */
import type { MemberId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { LocalMember } from './handshake.ts'
import type { RejectionReporter } from './rejections.ts'
import type { LinkSession } from './session.ts'
import type { LinksHandlers, LinksOptions } from './types.ts'

export type Context = {
  readonly world: World
  readonly options: LinksOptions
  readonly handlers: LinksHandlers
  readonly localMember: LocalMember
  readonly refusals: RejectionReporter
  /** Returns this process's next dial number, by which peers tell a new dial from a delayed one. */
  nextAttempt(): number
  /** Whether the peer is connected as another process, which keeps its place while it lives. */
  isTaken(peer: MemberId, process: Uint8Array): boolean
  /** Schedules one flush of a connection's send queue at the end of the turn. */
  flushSoon(session: LinkSession): void
}

/** Checks a peer's instance id against the one stored on first contact, to detect a server that lost its disk. */
export interface Admission {
  /**
   * Calls `answer` with whether the peer's instance id is accepted, possibly synchronously. Returns a cancel function.
   */
  ask(instance: Uint8Array, response: (admitted: boolean) => void): () => void
}

/**
 * The remote end of a peer connection. `address` rotates through its addresses on failure, and returns undefined if
 * none is known.
 */
export type Remote = {
  readonly id: MemberId
  readonly address: (failures: number) => string | undefined
  readonly admission: Admission
}
