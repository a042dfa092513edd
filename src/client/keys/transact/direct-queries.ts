/** Notices what a transaction function reads beside its transaction, as with `query.first()`, through its own client. */
import { latin1 } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { Ambient } from '../../base/ambient.ts'
import type { WarnOnce } from '../../base/pitfalls.ts'

type RunningFunction = { readonly owner: DirectQueries; readonly readKeys: Set<string> }

/** The enclosing functions, which may be nested. */
const RUNNING = new Ambient<readonly RunningFunction[]>()

export class DirectQueries {
  readonly #world: Pick<World, 'asyncContext'>
  readonly #warnOnce: WarnOnce
  /** An asynchronous context slows all promises before Node.js 24, so a client without indexes does not track. */
  #isTracking: boolean

  constructor(world: Pick<World, 'asyncContext'>, warnOnce: WarnOnce) {
    this.#world = world
    this.#warnOnce = warnOnce
    this.#isTracking = warnOnce.isStrict === true
  }

  onIndexDeclared(): void {
    this.#isTracking = true
  }

  /** Adds the keys that `body` reads directly to `readKeys`. That ends with it, although timers and sockets keep its context. */
  during<R>(readKeys: Set<string>, body: () => Promise<R>): Promise<R> {
    if (!this.#isTracking) return body()
    const running = [...(RUNNING.get(this.#world) ?? []), { owner: this, readKeys }]
    return RUNNING.run(this.#world, running, body).finally(() => (running.length = 0))
  }

  /** Call it before a query sends a request of its own. */
  check(): void {
    if (RUNNING.get(this.#world)?.some(({ owner }) => owner === this) === true) this.#warnOnce('directQuery')
  }

  onRead(key: Uint8Array): void {
    if (!this.#isTracking) return
    for (const { owner, readKeys } of RUNNING.get(this.#world) ?? []) if (owner === this) readKeys.add(latin1(key))
  }
}
