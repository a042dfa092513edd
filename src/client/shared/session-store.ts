/**
 * Keeps the sessions of `express-session` in the store. The application supplies the base class, so that the client
 * does not depend on that package.
 */
import type { OptionNames } from '../../base/index.ts'
import { callback } from '../../base/index.ts'
import { codecs } from '../codec.ts'
import type { Entry } from '../keys/entry.ts'
import { merged } from '../keys/merged.ts'
import { createTtlLeases } from '../leases/ttl-leases.ts'
import { tellUnknown } from '../option-names.ts'
import type { StoreCalls } from '../store-calls.ts'

/** The data of a session, as `express-session` has it. */
type SessionData = { readonly cookie?: Cookie }
type Cookie = {
  readonly originalMaxAge?: number | null
  /** The time that is left, in milliseconds. Only the cookie of a request that is being handled knows it. */
  readonly maxAge?: number | null | undefined
}
type NodeCallback<T> = (error?: unknown, value?: T) => void

export type SessionStoreOptions = {
  /** The prefix of the keys of all sessions. The default is `session/`. */
  readonly prefix?: string
  /** How long a session lasts if its cookie does not say, in seconds. The default is a day. */
  readonly ttlSeconds?: number
}

export interface SessionStore {
  get(id: string, done: NodeCallback<SessionData | null>): void
  set(id: string, data: SessionData, done?: NodeCallback<void>): void
  destroy(id: string, done?: NodeCallback<void>): void
  touch(id: string, data: SessionData, done?: NodeCallback<void>): void
  length(done: NodeCallback<number>): void
  clear(done?: NodeCallback<void>): void
}

const OPTIONS: OptionNames<SessionStoreOptions> = { prefix: true, ttlSeconds: true }
const DAY_SECONDS = 86_400
/**
 * The longest time to live, about 31 years. A session that should last longer, perhaps until the year 9999, gets this
 * time again whenever it is used.
 */
const MOST_SECONDS = 999_999_999

/**
 * Returns how long a session lasts from now on, in seconds. Returns `over` if its cookie has ended, which is a way to
 * log out.
 */
function lifeOf({ cookie }: SessionData, ttlSeconds: number): number | 'over' {
  // Each request starts the time of its cookie again. So the original time is what is left, and it is equal for all
  // sessions.
  const lifeMs = cookie?.originalMaxAge ?? cookie?.maxAge ?? Number.NaN
  if (lifeMs <= 0 || (cookie?.maxAge ?? 1) <= 0) return 'over'
  return lifeMs > 0 ? Math.min(Math.ceil(lifeMs / 1_000), MOST_SECONDS) : ttlSeconds
}

/**
 * Makes a store for `express-session`. Sessions end by themselves, and a request whose session has most of its time
 * left asks the servers only once, to read it.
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
  tellUnknown(merged(client).warn, 'sessionStore', options, OPTIONS)
  const sessions = client.with({ codec: codecs.json<SessionData>(), prefix })
  const leases = createTtlLeases(async (seconds, options) => client.grantLease(seconds, options))
  /**
   * Sessions that exist in the store, or did. If a user logs out while another request is being handled, that request
   * must not restore the session. So these sessions are written only if they still exist.
   */
  const stored = new WeakSet<object>()
  /** The entries from which sessions were read. They tell how long a session lasts, so `touch` need not ask again. */
  const entries = new WeakMap<object, Entry<SessionData>>()

  const save = async (id: string, data: SessionData): Promise<void> => {
    const life = lifeOf(data, ttlSeconds)
    if (life === 'over') return destroy(id)
    entries.delete(data)
    await leases.withLease(life, async (lease) => {
      const put = sessions.op.put(id, data, { lease })
      if (!stored.has(data)) return merged(client).write(put)
      const isThere = sessions.when(id).exists()
      return merged(client).write(sessions.txn().if(isThere).do(put).nested())
    })
    stored.add(data)
  }
  const destroy = async (id: string): Promise<void> => void (await sessions.delete(id))
  const renew = async (id: string, data: SessionData): Promise<void> => {
    const life = lifeOf(data, ttlSeconds)
    if (life === 'over') return destroy(id)
    const known = entries.get(data)
    // After this the session may have another lease.
    entries.delete(data)
    await sessions.touch(id, life, known && { known })
  }

  const tell = callback(merged(client).warn, 'the answer to a session', (done: () => void) => done())
  const answer = <T>(call: Promise<T>, done: NodeCallback<T> | undefined): void => {
    void call.then(
      (value) => tell(() => done?.(undefined, value)),
      (error) => tell(() => done?.(error)),
    )
  }
  const find = async (id: string): Promise<SessionData | null> => {
    const { result: entry } = await merged(client).read(sessions.op.get(id))
    const data = entry?.value ?? null
    if (entry !== undefined && typeof data === 'object' && data !== null) entries.set(data, entry)
    return data
  }
  const count = async (): Promise<number> => (await client.range({ prefix, countOnly: true })).count
  const clear = async (): Promise<void> => void (await sessions.deleteRange({}))
  const store: SessionStore = {
    get: (id, done) => answer(find(id), done),
    set: (id, data, done) => answer(save(id, data), done),
    destroy: (id, done) => answer(destroy(id), done),
    touch: (id, data, done) => answer(renew(id, data), done),
    length: (done) => answer(count(), done),
    clear: (done) => answer(clear(), done),
  }
  // TypeScript takes the class for abstract, because its base class lacks the methods above.
  const whole: Store & SessionStore & Loading = Object.assign(new (base as new () => Store)(), store)
  const { createSession } = whole
  if (createSession !== undefined) {
    whole.createSession = (request, data) => {
      const session = createSession.call(whole, request, data)
      stored.add(session)
      const entry = entries.get(data)
      if (entry !== undefined) entries.set(session, entry)
      // A request that only reads a session does not write it, so the time in the stored cookie may be over although
      // the session was used.
      session.touch()
      return session
    }
  }
  return whole
}

/**
 * `express-session` makes the session of a request with this function if the store had the session. New sessions are
 * made elsewhere.
 */
type Loading = { createSession?: (request: unknown, data: object) => { touch(): unknown } }
