/**
 * Decides who may use an available space. The space has no users of its own: the catalogue names those of `default`.
 * Every server has both on its disk, so it can judge while it is cut off from the others, by what it last knew.
 */
import type { Failure, Result } from '../../platform/base/index.ts'
import { err, failure, ok } from '../../platform/base/index.ts'
import type { CommandUser } from '../../protocol/wire/index.ts'
import type { Caller, Credentials, Users } from '../member/index.ts'

/** `any` means that one of the two rights is enough. */
export type ValueAccess = 'read' | 'write' | 'any'

export interface ValueUsers {
  /** Says why the caller may not use the space in this way. Returns undefined if the caller may. */
  refusal(access: ValueAccess, by: Credentials): Failure | undefined
  /**
   * Checks a caller that goes on reading, such as a watch. The result is a function that says at any later time why the
   * reading must end. The login may expire meanwhile, but the password must not have changed.
   */
  reading(by: Credentials): Result<() => Failure | undefined>
  /** The caller, if it may do this. Undefined if the cluster has no users. */
  allowed(access: ValueAccess, by: Credentials): Result<Caller | undefined>
  /** Why somebody may not act for this caller any more, who was allowed to do this earlier. */
  refusalLater(access: ValueAccess, caller: Caller | undefined): Failure | undefined
}

export type RefusalOfValues = (caller: CommandUser | undefined, access: ValueAccess) => Failure | undefined

export type ValueUsersContext = {
  /** The users of `default`. */
  readonly users: Pick<Users, 'callerOf' | 'refusalOfLogin'>
  /** Answers what a user may do in this space. */
  readonly refusalOf: RefusalOfValues
  /** Returns whether this server may lack the newest users and rights, because it is cut off from the others. */
  readonly isCutOff: () => boolean
}

export function createValueUsers({ users, refusalOf, isCutOff }: ValueUsersContext): ValueUsers {
  /** Marks a refusal as one that another server may lift, because that server may have newer rights. */
  const told = (refusal: Failure | undefined): Failure | undefined =>
    refusal === undefined || !isCutOff()
      ? refusal
      : failure('no-leader', `this server knows no leader; as far as it knows, ${refusal.message}`)
  const judge = (caller: Result<Caller | undefined>, access: ValueAccess): Failure | undefined => {
    if (!caller.ok) return told(caller.error)
    const refusal = refusalOf(caller.value, access)
    return caller.value === undefined ? refusal : told(refusal)
  }
  const refusalLater: ValueUsers['refusalLater'] = (access, caller) =>
    users.refusalOfLogin(caller) ??
    refusalOf(caller && { name: caller.name, revision: Number.POSITIVE_INFINITY }, access)
  return {
    refusal: (access, by) => judge(users.callerOf(by), access),
    allowed(access, by) {
      const caller = users.callerOf(by)
      const refused = judge(caller, access)
      return refused === undefined ? caller : err(refused)
    },
    refusalLater,
    reading(by) {
      const caller = users.callerOf(by)
      const refused = judge(caller, 'read')
      if (refused !== undefined) return err(refused)
      const { value } = caller.ok ? caller : { value: undefined }
      return ok(() => refusalLater('read', value))
    },
  }
}
