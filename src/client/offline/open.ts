/** Opens an offline client on a given platform and returns its public API. */
import { callback, failure, messageOf, refuse, SkeinError, type Warn } from '../../platform/base/index.ts'
import { withPolling } from './polling.ts'
import { openOfflineClient, type SharedOfflineClient } from './device.ts'
import { createEdge, type Edge } from './api.ts'
import { createHttpRemote, type RequestLines } from './http-remote.ts'
import type { Sharing } from './tabs-platform.ts'
import { openTabs } from './tabs.ts'
import type { OfflineEnvironment } from './types.ts'

/** The options of an offline client on every platform. */
export type DeviceOptions = {
  /** The space's URL: `http://HOST:PORT/skein/SPACE` on any server, or an application route that proxies to it. */
  readonly url: string
  /** The user's id. Local data belongs to one user, and is never sent as another. */
  readonly person: string
  /** Name prefixes of the values to sync. */
  readonly keep: readonly string[]
  /** Returns an auth token issued by `AvailableSpace.deviceToken`. Called again when the token expires. */
  readonly token: () => string | Promise<string>
}

export type Platform = Pick<OfflineEnvironment, 'clock' | 'random' | 'store' | 'watchNetwork'> & {
  readonly ask: RequestLines
  /** Poll for changes instead of streaming them, because the browser's tabs cannot share one connection. */
  readonly isBrief?: boolean
  /** Resolves when the durability of local storage (`Store.kept`) has changed. */
  readonly keptLater?: Promise<unknown>
  /** Set if other tabs may use the same store. */
  readonly sharing?: Sharing
  /** Emits a warning about API misuse that cannot be reported by throwing. */
  readonly warn: Warn
  /** Binds a subscriber to its caller's asynchronous context. Browsers have none. */
  readonly bind?: (subscriber: () => void) => () => void
}

/** Throws `invalid-request` for invalid options. Call it before opening local storage, which would otherwise leak. */
export function validateOfflineOptions({ url, person, keep }: DeviceOptions): void {
  const areStrings = [url, person, ...(Array.isArray(keep) ? keep : [undefined])].every(
    (item) => typeof item === 'string',
  )
  if (areStrings && keep.length > 0) return
  const why = 'url and person must be strings, and keep an array of prefixes, such as ["user/ann/"]'
  refuse('invalid-request', why)
}

export async function openOn(platform: Platform, { url, person, keep, token }: DeviceOptions): Promise<Edge> {
  const { clock, random, ask: fetchToken, store, sharing, watchNetwork, isBrief = false, keptLater } = platform
  const calls = createHttpRemote({ url, person, ask: fetchToken, token: cachedToken(token) })
  const remote = isBrief ? withPolling(calls, clock) : calls
  const listeners = new Set<() => void>()
  const changed = (): void => {
    for (const listener of Array.from(listeners)) notify(listener)
  }
  const notify = callback(platform.warn, 'a subscriber of the offline client', (listener: () => void) => listener())
  void keptLater?.then(changed)
  return new Promise((resolve, reject) => {
    const opened = (client: SharedOfflineClient | 'other-person' | 'unreadable'): void => {
      if (typeof client !== 'string') return resolve(createEdge(client, store, listeners, platform.bind))
      store.close(() => undefined)
      const isOtherUser = client === 'other-person'
      const why = isOtherUser ? 'this store has another person’s writes' : 'the stored data cannot be read'
      return reject(new SkeinError(failure(isOtherUser ? 'permission-denied' : 'data-corrupt', why)))
    }
    const options = { person, keep, changed }
    const environment = { clock, random, remote, watchNetwork }
    if (sharing === undefined) openOfflineClient({ ...environment, store }, options, opened)
    else openTabs({ ...environment, sharing }, options, opened)
  })
}

/** Describes a non-string result of the `token` callback: untyped callers may return a whole HTTP response. */
const nameOf = (value: unknown): string =>
  value === undefined || value === null ? String(value) : `another ${typeof value}`

const NOT_IN_HEADER = /[^ -~]/

/** Calls the application for a token only at first, and when the transport asks for a new one. */
export function cachedToken(fetchToken: DeviceOptions['token']): Parameters<typeof createHttpRemote>[0]['token'] {
  let last: string | undefined
  return (isRefused, done) => {
    if (last !== undefined && !isRefused) return done(last)
    const requestToken = async (): Promise<string> => fetchToken()
    requestToken().then(
      (token: unknown) => {
        if (typeof token !== 'string') return done(undefined, `it returned ${nameOf(token)}, not a string`)
        if (NOT_IN_HEADER.test(token.trim())) return done(undefined, 'it returned other text, such as an error page')
        last = token.trim()
        return done(last)
      },
      (error: unknown) => done(undefined, messageOf(error)),
    )
    return undefined
  }
}
