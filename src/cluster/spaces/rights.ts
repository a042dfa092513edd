/** Decides which users besides root may use an available space, and lists them. The catalogue keeps the list. */
import type { Done, GroupId, Result } from '../../platform/base/index.ts'
import { err, failure, ok } from '../../platform/base/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import { spaceNameOf } from '../../replication/replica/index.ts'
import type { AllowRequest, ClientSession, SpaceUsersRequest, SpaceUserView } from '../../protocol/wire/index.ts'
import { numberOfRight, rightOfNumber } from '../../protocol/wire/index.ts'
import type { Levels } from '../member/index.ts'
import type { ChangeCatalogue } from './asked-moves.ts'

export interface SpaceRightCalls {
  /**
   * Gives a user of `default` the right to read or write an available or wide space, or takes it back. Answers as
   * `users` does. Failures: space-unknown, space-kind, invalid-request, unimplemented, and those of any write.
   */
  allow(
    ask: AllowRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<readonly SpaceUserView[]>,
  ): void
  /**
   * Lists the users who may use an available space, besides root. If `serializable` is set, the answer is what this
   * server knows, and no leader confirms that it is the newest. Failures: space-unknown, space-kind, and those of any
   * read.
   */
  users(ask: SpaceUsersRequest, deadlineMs: number, done: Done<readonly SpaceUserView[]>): void
}

export type SpaceRightsContext = {
  readonly home: Pick<Replica, 'spaces' | 'rightsIn' | 'linearizable'>
  readonly levels: Pick<Levels, 'need'>
  /** The latest time for an answer to a request with this deadline. */
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
}

export function createSpaceRights({ home, levels, limit, change }: SpaceRightsContext): SpaceRightCalls {
  const find = (name: string): Result<GroupId> => {
    const space = home.spaces().find((one) => spaceNameOf(one) === name)
    if (space?.kind === 'available' || space?.part !== undefined) return ok(space.part?.first ?? space.number)
    if (space === undefined && name !== 'default')
      return err(failure('space-unknown', `there is no space ${JSON.stringify(name)}`))
    return err(failure('space-kind', `the space ${name} is strong, and has users and roles of its own`))
  }
  const usersOf = (space: GroupId): readonly SpaceUserView[] =>
    Array.from(home.rightsIn(space), ([name, right]) => ({ name, right: numberOfRight(right) })).sort((a, b) =>
      a.name < b.name ? -1 : 1,
    )

  return {
    allow({ name, user, right: asked }, session, deadlineMs, done) {
      const right = rightOfNumber(asked)
      if (right === 'unknown') return done(err(failure('invalid-request', `there is no right ${asked}`)))
      return home.linearizable(limit(deadlineMs), (fresh) => {
        const space = fresh.ok ? find(name) : fresh
        if (!space.ok) return done(space)
        const { value: number } = space
        return levels.need('rights', deadlineMs, (allowed) => {
          if (!allowed.ok) return done(allowed)
          return change({ type: 'allow', number, user, right }, session, deadlineMs, (changed) =>
            done(changed.ok ? ok(usersOf(number)) : changed),
          )
        })
      })
    },
    users({ name, serializable }, deadlineMs, done) {
      const tell = (): void => {
        const space = find(name)
        done(space.ok ? ok(usersOf(space.value)) : space)
      }
      if (serializable) return tell()
      return home.linearizable(limit(deadlineMs), (fresh) => (fresh.ok ? tell() : done(fresh)))
    },
  }
}
