/**
 * Hashes and verifies passwords with bounded concurrency and a bounded queue. bcrypt is deliberately slow, so a burst
 * of logins would otherwise delay all other requests.
 */
import { err, failure, ok, SERVER_DEFAULTS, type Result } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'

const MAX_CONCURRENT = 2
const MAX_WAITING = 100

export interface Passwords {
  /** Hashes a password with bcrypt. Errors: too-many-requests. */
  hash(password: string, done: (result: Result<string>) => void): void
  /**
   * Verifies a password. Without a hash it fails in the same time, to prevent user enumeration. Errors:
   * too-many-requests.
   */
  check(password: string, hash: string | undefined, done: (result: Result<boolean>) => void): void
}

/**
 * The hash of a discarded random password. Logins of unknown users are checked against it, so that they take equally
 * long.
 */
const DUMMY_HASH = '$2b$10$iBrqJVJgfTavmym/0UmPA.tdGNKNluD9pMZilhhpOZ8FjCDHT4nHi'

/** The allowed values of etcd's `--bcrypt-cost`. */
export const BCRYPT_COST: Readonly<Record<'least' | 'most' | 'usual', number>> = {
  least: 4,
  most: 31,
  usual: SERVER_DEFAULTS.bcryptCost,
}

export function createPasswords({ passwords }: Pick<World, 'passwords'>, cost: number): Passwords {
  const dummyHash = DUMMY_HASH.replace('$10$', `$${String(cost).padStart(2, '0')}$`)
  const waiting: (() => void)[] = []
  let running = 0

  const startWaiting = (): void => {
    while (running < MAX_CONCURRENT && waiting.length > 0) {
      running++
      waiting.shift()?.()
    }
  }
  const enqueue = (onRejected: (result: Result<never>) => void, work: () => void): void => {
    if (running >= MAX_CONCURRENT && waiting.length >= MAX_WAITING)
      return onRejected(
        err(
          failure(
            'too-many-requests',
            `cannot check or hash the password: ${MAX_WAITING} others are already waiting, which is the limit`,
          ),
        ),
      )
    waiting.push(work)
    return startWaiting()
  }
  const release = (): void => {
    running--
    startWaiting()
  }

  return {
    hash: (password, done) =>
      enqueue(done, () =>
        passwords.hash(password, cost, (hash) => {
          release()
          done(ok(hash))
        }),
      ),
    check: (password, hash, done) =>
      enqueue(done, () =>
        passwords.matches(password, hash ?? dummyHash, (matches) => {
          release()
          done(ok(matches && hash !== undefined))
        }),
      ),
  }
}
