/**
 * Detects name collisions. Queues, locks, counters and rate limits share one keyspace: a counter `mails/jobs/total`
 * would be taken for a job of the queue `mails`. The second use is rejected with an error that names both.
 *
 * A counter `logins/all` and a limit `logins` collide only for the subject "all", so those are detected from the values
 * read (`counter.ts`, `rate-limiter.ts`).
 */
import { failure, SkeinError } from '../../platform/base/index.ts'

export interface Names {
  /** Registers a queue's name. Throws if the queue's keys would overlap another primitive's. */
  useQueue(name: string): void
  /**
   * Registers a key or prefix; throws if it lies inside a queue. `what` names it in the error, as in "the counter a".
   */
  useKey(what: string, key: string): void
}

/**
 * How many queue names, and how many keys, the collision check remembers. It tracks only keys that could lie in a
 * queue.
 */
const MAX_TRACKED = 1_000

/** Creates an empty name registry. `sections` are the sub-prefixes of a queue's keys, such as `jobs`. */
export function createNames(sections: readonly string[]): Names {
  const inQueue = new RegExp(`/(${sections.join('|')})/`)
  /** Whether a key lies under one of the queue's sub-prefixes, such as `QUEUE/jobs/`. */
  const isWithin = (queue: string, key: string): boolean =>
    key.startsWith(`${queue}/`) && sections.some((section) => key.startsWith(`${queue}/${section}/`))
  const queues = new Set<string>()
  const others = new Map<string, string>()
  return {
    useQueue(name) {
      if (queues.has(name)) return
      const what = `the queue ${name}`
      for (const queue of queues) {
        if (isWithin(queue, `${name}/`)) throwCollision(what, `the queue ${queue}`)
        if (isWithin(name, `${queue}/`)) throwCollision(what, `the queue ${queue}`)
      }
      for (const [key, other] of others) if (isWithin(name, key)) throwCollision(what, other)
      if (queues.size >= MAX_TRACKED) queues.clear()
      queues.add(name)
    },
    useKey(what, key) {
      if (!inQueue.test(key) || others.has(key)) return
      for (const queue of queues) if (isWithin(queue, key)) throwCollision(what, `the queue ${queue}`)
      if (others.size >= MAX_TRACKED) others.clear()
      others.set(key, what)
    },
  }
}

/** The error for two names that map to the same key. */
export function collisionError(what: string, other: string): SkeinError {
  const error = failure('invalid-request', `${what} and ${other} would share a key`)
  return new SkeinError({ ...error, hint: 'Give one of them another name.' })
}

/** Unwraps a name collision error that a codec threw, which would otherwise surface as `codec-failed`. */
export async function unwrapCollision<T>(call: Promise<T>): Promise<T> {
  try {
    return await call
  } catch (error) {
    const isCodecs = error instanceof SkeinError && error.code === 'codec-failed'
    throw isCodecs && error.cause instanceof SkeinError ? error.cause : error
  }
}

function throwCollision(what: string, other: string): never {
  throw collisionError(what, other)
}
