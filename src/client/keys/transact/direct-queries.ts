/** Notices a query that a transaction function runs beside its transaction, as with `query.first()`, through its own client. */
import type { World } from '../../../platform/world/index.ts'
import { Ambient } from '../../ambient.ts'
import type { WarnOnce } from '../../pitfalls.ts'

/** The owners of the enclosing functions, which may be nested. */
const RUNNING = new Ambient<readonly DirectQueries[]>()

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

  /** The tracking ends with the function, although timers and sockets keep its context. */
  during<R>(body: () => Promise<R>): Promise<R> {
    if (!this.#isTracking) return body()
    const running = [...(RUNNING.get(this.#world) ?? []), this]
    return RUNNING.run(this.#world, running, body).finally(() => (running.length = 0))
  }

  /** Call it before a query sends a request of its own. */
  check(): void {
    if (RUNNING.get(this.#world)?.includes(this) === true) this.#warnOnce('directQuery')
  }
}
