/** Maps the users of `default` to the numeric ids that access keys and bucket permissions refer to. */
import { err, failure, ok, type Result } from '../../platform/base/index.ts'
import { authorizeRoot } from '../../replication/replica/index.ts'
import type { Metadata } from '../member/index.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'

/**
 * The status of a numeric user id: `gone` means the user was deleted, and `later` that this server does not know the id
 * yet.
 */
export type UserStatus = 'root' | 'user' | 'gone' | 'later'

export interface NumberedUsers {
  /** A number names one user only within the cluster of this identity. */
  readonly identity: () => bigint | undefined
  statusOf(number: number): UserStatus
  nameOf(number: number): string | undefined
  numberOf(user: string): number | undefined
  /**
   * Returns the user's number, assigning one if needed. Errors: invalid-request (no such user), unimplemented, and
   * those of any write.
   */
  number(user: string, deadlineMs: number, done: (result: Result<number>) => void): void
}

export type NumberedUsersContext = {
  readonly home: Pick<Metadata, 'auth' | 'userNumbers' | 'clusterIdentity' | 'linearizable' | 'propose'>
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
}

export function createNumberedUsers({ home, limit }: NumberedUsersContext): NumberedUsers {
  return {
    identity: () => home.clusterIdentity()?.id,
    nameOf: (number) => home.userNumbers.nameOf(number),
    numberOf: (user) => home.userNumbers.of(user),
    statusOf(number) {
      const name = home.userNumbers.nameOf(number)
      if (name === undefined) return number > home.userNumbers.last ? 'later' : 'gone'
      const user = { name, revision: home.auth.revision }
      return authorizeRoot(home.auth, user) === undefined ? 'root' : 'user'
    },
    number(user, deadlineMs, done) {
      const respond = (): void => {
        const number = home.userNumbers.of(user)
        if (number !== undefined) done(ok(number))
        else done(err(failure('invalid-request', `there is no user ${JSON.stringify(user)}`)))
      }
      home.linearizable(limit(deadlineMs), (barrier) => {
        if (!barrier.ok) return done(barrier)
        if (home.userNumbers.of(user) !== undefined || home.auth.user(user) === undefined) return respond()
        const bytes = encodeSpaceChange({ type: 'numberUser', user })
        const request = { kind: 'space', bytes, session: undefined, deadlineMs: limit(deadlineMs) } as const
        return home.propose(request, (numbered) => (numbered.ok ? respond() : done(numbered)))
      })
    },
  }
}
