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
  readonly party: LocalMember
  readonly refusals: RejectionReporter
  /** Returns the number of the next dial of this process. */
  nextAttempt(): number
  /** Schedules one flush of the session's queue at the end of the turn. */
  flushSoon(session: LinkSession): void
}

/** Checks a peer's instance id against the pinned one. */
export interface Admission {
  /** Calls `answer` with the verdict, possibly synchronously. Returns a function that cancels the request. */
  ask(instance: Uint8Array, answer: (admitted: boolean) => void): () => void
}

/** The peer of a link. `address` rotates through its addresses on failure, and returns undefined if none is known. */
export type Remote = {
  readonly id: MemberId
  readonly address: (failures: number) => string | undefined
  readonly admission: Admission
}
