/** A session store for `express-session`. The caller passes the base class, so the client needs no dependency on it. */
import { callback, type OptionNames } from '../../platform/base/index.ts'
import { merged } from '../keys/coalescing.ts'
import { advisedKeysOf } from '../keys/refused-deletes.ts'
import { createSessionRecords, dataOf, type SessionEntry } from './session-records.ts'
import { refuseUnknownOptions } from '../base/unknown-options.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'

/** The subset of `express-session`'s session data that the store reads. */
export type SessionData = {
  /** The session's cookie, whose lifetime becomes the key's TTL. */
  readonly cookie?: Cookie
}
/** The lifetime of an `express-session` cookie. */
export type Cookie = {
  /** The full lifetime in milliseconds. */
  readonly originalMaxAge?: number | null
  /** The remaining lifetime in milliseconds. Set only on the cookie of an in-flight request. */
  readonly maxAge?: number | null | undefined
}
/** An error-first callback. */
export type NodeCallback<T> = (error?: unknown, value?: T) => void

/** The options of `sessionStore`. */
export type SessionStoreOptions = {
  /** The key prefix for sessions. Default: `session/`. */
  readonly prefix?: string
  /** The TTL of sessions whose cookie has no `maxAge`. Default: one day. */
  readonly ttlSeconds?: number
}

/** The methods that `express-session` calls on a store. */
export interface SessionStore {
  /** Reads a session, or null if there is none. */
  get(id: string, done: NodeCallback<SessionData | null>): void
  /** Saves a session, unless it was destroyed since it was read. */
  set(id: string, data: SessionData, done?: NodeCallback<void>): void
  /** Deletes a session. */
  destroy(id: string, done?: NodeCallback<void>): void
  /** Extends a session's TTL. */
  touch(id: string, data: SessionData, done?: NodeCallback<void>): void
  /** Counts the sessions. */
  length(done: NodeCallback<number>): void
  /** Deletes all sessions. */
  clear(done?: NodeCallback<void>): void
}

const OPTIONS: OptionNames<SessionStoreOptions> = { prefix: true, ttlSeconds: true }
const DAY_SECONDS = 86_400
/** The maximum TTL, about 31 years. Longer cookie lifetimes are capped at it, counted from each use. */
const MAX_TTL_SECONDS = 999_999_999

/** A session's TTL in seconds, or `over` if its cookie has expired, which is one way to log out. */
function ttlOf({ cookie }: SessionData, ttlSeconds: number): number | 'over' {
  // Each request resets the cookie's age, so use the original max age, which is also the same for all sessions.
  const maxAgeMs = cookie?.originalMaxAge ?? cookie?.maxAge ?? Number.NaN
  if (maxAgeMs <= 0 || (cookie?.maxAge ?? 1) <= 0) return 'over'
  return maxAgeMs > 0 ? Math.min(Math.ceil(maxAgeMs / 1_000), MAX_TTL_SECONDS) : ttlSeconds
}

/**
 * Creates an `express-session` store. Sessions expire automatically, and a request whose session has most of its TTL
 * left costs only one read. Experimental.
 *
 * ```ts
 * app.use(session({ store: sessionStore(session.Store, client), secret, resave: false, saveUninitialized: false }))
 * ```
 */
export function sessionStore<Store extends object>(
  base: abstract new () => Store,
  client: StoreCalls,
  options: SessionStoreOptions = {},
): Store & SessionStore {
  const { prefix = 'session/', ttlSeconds = DAY_SECONDS } = options
  refuseUnknownOptions('sessionStore', options, OPTIONS)
  const sessions = client.with({ prefix })
  const records = createSessionRecords(client, prefix)
  /**
   * Sessions known to have been stored. They are saved only if their key still exists, so that a concurrent request
   * cannot undo a logout.
   */
  const stored = new WeakSet<object>()
  /** The key-value entry that each session was read from, so that `touch` need not read the key again. */
  const entries = new WeakMap<object, SessionEntry>()

  const save = async (id: string, data: SessionData): Promise<void> => {
    const ttl = ttlOf(data, ttlSeconds)
    if (ttl === 'over') return destroy(id)
    entries.delete(data)
    await records.write(id, data, ttl, stored.has(data))
    stored.add(data)
  }
  // In line with the saves, or it would overtake one that waits for a shared transaction.
  const destroy = async (id: string): Promise<void> => void (await merged(client).write(sessions.op.delete(id)))
  const renew = async (id: string, data: SessionData): Promise<void> => {
    const ttl = ttlOf(data, ttlSeconds)
    if (ttl === 'over') return destroy(id)
    const known = entries.get(data)
    // Forget the session's cached entry: the renewal may rewrite it.
    entries.delete(data)
    await records.renew(id, ttl, known)
  }

  const notify = callback(merged(client).warn, 'a callback of the session store', (done: () => void) => done())
  const toCallback = <T>(call: Promise<T>, done: NodeCallback<T> | undefined): void => {
    void call.then(
      (value) => notify(() => done?.(undefined, value)),
      (error) => notify(() => done?.(error)),
    )
  }
  const find = async (id: string): Promise<SessionData | null> => {
    const entry = await records.read(id)
    if (entry === undefined) return null
    const data = dataOf(entry)
    entries.set(data, entry)
    return data
  }
  const count = async (): Promise<number> => (await client.range({ prefix, countOnly: true })).count
  const clear = async (range: { readonly to?: string } = {}): Promise<void> => {
    try {
      await sessions.deleteRange(range)
    } catch (error) {
      const limit = advisedKeysOf(error)
      if (limit === undefined) throw error
      const last = (await sessions.scan({ ...range, limit, keysOnly: true }).all()).at(-1)
      if (last !== undefined) await clear({ to: `${last.key}\0` })
      await clear(range)
    }
  }
  const store: SessionStore = {
    get: (id, done) => toCallback(find(id), done),
    set: (id, data, done) => toCallback(save(id, data), done),
    destroy: (id, done) => toCallback(destroy(id), done),
    touch: (id, data, done) => toCallback(renew(id, data), done),
    length: (done) => toCallback(count(), done),
    clear: (done) => toCallback(clear(), done),
  }
  // Cast away `abstract`: the base class only lacks the methods assigned here.
  const whole: Store & SessionStore & Loading = Object.assign(new (base as new () => Store)(), store)
  const { createSession } = whole
  if (createSession !== undefined) {
    whole.createSession = (request, data) => {
      const session = createSession.call(whole, request, data)
      stored.add(session)
      const entry = entries.get(data)
      if (entry !== undefined) entries.set(session, entry)
      // Reset the cookie's expiry: read-only requests do not save the session, so the stored expiry may have passed.
      session.touch()
      return session
    }
  }
  return whole
}

/** `express-session` calls `createSession` only for sessions loaded from the store, not for new ones. */
type Loading = { createSession?: (request: unknown, data: object) => { touch(): unknown } }
