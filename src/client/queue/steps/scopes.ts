/** Where in a handler a call is made: in which step's body, and in which branch of `job.race` or `job.all`. */
import { Ambient } from '../../base/ambient.ts'
import type { EnclosingBranches } from './format.ts'

export type Body = { readonly name: string; readonly queue: string; readonly id: string }

export type Branch = {
  readonly parent: Branch | undefined
  readonly path: EnclosingBranches
  /** A `replaying` branch has lost in an earlier attempt. It gets its stored outcomes, and starts nothing. */
  status: 'open' | 'replaying' | 'ended'
}

export const BODY: Ambient<Body> = new Ambient()
export const BRANCH: Ambient<Branch> = new Ambient()

/** Whether the branch, or one around it, has this status. */
export const isWithin = (branch: Branch | undefined, status: Branch['status']): boolean =>
  branch !== undefined && (branch.status === status || isWithin(branch.parent, status))
