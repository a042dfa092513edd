/**
 * An `express-session` store for migrating between two stores. It finds a session in either and moves it to this
 * instance's `home`, so instances with different homes can run side by side:
 *
 * 1. `home: redis, away: skein` on all instances. Nothing moves yet.
 * 2. `home: skein, away: redis`, one instance at a time. No user is logged out.
 * 3. After the maximum session lifetime, Skein's store alone.
 */
import session from 'express-session'

type Stores = { readonly home: session.Store; readonly away: session.Store }
type Found = session.SessionData | null

export class MovingSessions extends session.Store {
  readonly #home: session.Store
  readonly #away: session.Store

  constructor({ home, away }: Stores) {
    super()
    this.#home = home
    this.#away = away
  }

  override get(id: string, done: (error: unknown, found?: Found) => void): void {
    this.#find(id).then((found) => done(undefined, found), done)
  }

  override set(id: string, data: session.SessionData, done?: (error?: unknown) => void): void {
    this.#home.set(id, data, done)
  }

  override touch(id: string, data: session.SessionData, done?: () => void): void {
    if (this.#home.touch === undefined) done?.()
    else this.#home.touch(id, data, done)
  }

  /** Logging out deletes the session from both stores. */
  override destroy(id: string, done?: (error?: unknown) => void): void {
    this.#away.destroy(id, (error) =>
      error === undefined || error === null ? this.#home.destroy(id, done) : done?.(error),
    )
  }

  async #find(id: string): Promise<Found> {
    const here = await read(this.#home, id)
    if (here !== null) return here
    const there = await read(this.#away, id)
    // Another instance may have moved the session here between the two reads.
    if (there === null) return read(this.#home, id)
    // Write before deleting, so that a concurrent read finds the session.
    await new Promise<void>((resolve, reject) => {
      this.#home.set(id, there, (error: unknown) => (error ? reject(error) : resolve()))
    })
    await new Promise<void>((resolve, reject) => {
      this.#away.destroy(id, (error: unknown) => (error ? reject(error) : resolve()))
    })
    return there
  }
}

function read(store: session.Store, id: string): Promise<Found> {
  return new Promise((resolve, reject) => {
    store.get(id, (error: unknown, found) => (error ? reject(error) : resolve(found ?? null)))
  })
}
