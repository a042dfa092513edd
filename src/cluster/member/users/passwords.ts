/**
 * Hashes and checks passwords. That takes long on purpose, so only a few are processed at once, others wait, and beyond
 * a limit a login is refused. Otherwise a thousand clients that log in together would slow down the requests of all
 * others.
 */
import type { Result } from '../../../platform/base/index.ts'
import { err, failure, ok } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'

const MAX_AT_ONCE = 2
const MAX_WAITING = 100

export interface Passwords {
  /** Hashes a password. Failures: too-many-requests. */
  hash(password: string, done: (result: Result<string>) => void): void
  /**
   * Checks whether the password is the one that was hashed. Without a hash the answer is no, but it takes equally long,
   * so that nobody can find out which users exist. Failures: too-many-requests.
   */
  check(password: string, hash: string | undefined, done: (result: Result<boolean>) => void): void
}

/** The hash of a random text that nobody knows. */
const NOBODYS = '$2b$10$iBrqJVJgfTavmym/0UmPA.tdGNKNluD9pMZilhhpOZ8FjCDHT4nHi'

/** The allowed values of etcd's `--bcrypt-cost`. */
export const BCRYPT_COST = { least: 4, most: 31, usual: 10 } as const

export function createPasswords({ passwords }: Pick<World, 'passwords'>, cost: number): Passwords {
  const nobodys = NOBODYS.replace('$10$', `$${String(cost).padStart(2, '0')}$`)
  const waiting: (() => void)[] = []
  let atWork = 0

  const next = (): void => {
    while (atWork < MAX_AT_ONCE && waiting.length > 0) {
      atWork++
      waiting.shift()?.()
    }
  }
  const enter = (refused: (result: Result<never>) => void, work: () => void): void => {
    if (atWork >= MAX_AT_ONCE && waiting.length >= MAX_WAITING)
      return refused(err(failure('too-many-requests', `${MAX_WAITING} logins wait already`)))
    waiting.push(work)
    return next()
  }
  const leave = (): void => {
    atWork--
    next()
  }

  return {
    hash: (password, done) =>
      enter(done, () =>
        passwords.hash(password, cost, (hash) => {
          leave()
          done(ok(hash))
        }),
      ),
    check: (password, hash, done) =>
      enter(done, () =>
        passwords.matches(password, hash ?? nobodys, (matches) => {
          leave()
          done(ok(matches && hash !== undefined))
        }),
      ),
  }
}
