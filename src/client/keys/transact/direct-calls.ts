/**
 * Notices what a transaction function does beside its transaction, through its own client. A write such as `view.put`
 * would outlive an abort, and the commit would not guard a query, so both are refused at once. Reads of keys and awaited
 * operations are noted, because only the function's end shows whether they were mistakes.
 */
import { excerpt, mistake, refuseMistake, text, type SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { isReadOnlyAction, type RequestOp } from '../../../protocol/etcd/index.ts'
import { Ambient } from '../../base/ambient.ts'
import { spanOf, type KeyOrRange, type KeySpan } from '../footprint.ts'
import type { Operation } from '../transaction.ts'

/** What one run of a function has done beside its transaction. */
export type SideCalls = {
  readonly reads: KeySpan[]
  readonly unusedOperations: UnusedOperations
}

/** The operations that a function has awaited, as in `await view.op.put(…)`, and not passed on. */
export type UnusedOperations = Set<Operation<unknown>>

type RunningFunction = { readonly owner: DirectCalls; readonly calls: SideCalls }

/** The enclosing functions, which may be nested. */
const RUNNING = new Ambient<readonly RunningFunction[]>()
/** Those of the innermost handler or step. They may write directly, so only their operations are noted. */
const UNUSED = new Ambient<UnusedOperations>()

export function notingOperations<R>(world: Pick<World, 'asyncContext'>, unused: UnusedOperations, body: () => R): R {
  return UNUSED.run(world, unused, body)
}

class TrackedOperation {
  readonly #onAwaited: (operation: Operation<unknown>) => void

  constructor(onAwaited: (operation: Operation<unknown>) => void) {
    this.#onAwaited = onAwaited
  }

  // oxlint-disable-next-line no-thenable -- `await` looks for this, and finds no function.
  get then(): undefined {
    this.#onAwaited(this as unknown as Operation<unknown>)
    return undefined
  }
}

export class DirectCalls {
  readonly #world: Pick<World, 'asyncContext'>

  constructor(world: Pick<World, 'asyncContext'>) {
    this.#world = world
  }

  /** Watches `body` until it settles, although timers and sockets keep its context for longer. */
  during<R>(calls: SideCalls, body: () => Promise<R>): Promise<R> {
    const running = [...(RUNNING.get(this.#world) ?? []), { owner: this, calls }]
    return RUNNING.run(this.#world, running, body).finally(() => (running.length = 0))
  }

  /** For a request that also has the writes of other callers. */
  unchecked<R>(body: () => R): R {
    return RUNNING.get(this.#world) === undefined ? body() : RUNNING.run(this.#world, undefined, body)
  }

  /** Call it before the request is sent. */
  checkWrite(request: RequestOp): void {
    const written = this.#caller() === undefined ? undefined : writtenBy(request)
    if (written !== undefined) throw directWrite(written)
  }

  /** For a call whose request is sent later, with those of other callers. */
  checkCall(written: string): void {
    if (this.#caller() !== undefined) throw directWrite(written)
  }

  /** For asynchronous methods whose calls share their requests, and so must be checked when they are called. */
  guarding<Target extends object>(what: string, target: Target, methods: readonly (keyof Target)[]): Target {
    const guarded = methods.map((name) => [
      name,
      (...given: unknown[]): unknown =>
        this.#caller() === undefined
          ? Reflect.apply(target[name] as () => unknown, target, given)
          : Promise.reject(directWrite(what)),
    ])
    return { ...target, ...(Object.fromEntries(guarded) as Partial<Target>) }
  }

  /** Call it before a query sends a request of its own. */
  checkQuery(): void {
    if (this.#caller() === undefined) return
    refuseMistake(
      'unguarded-query',
      'a transaction function runs a query beside its transaction, so the result may be stale at the commit: use tx.first(query), tx.range(query) or tx.count(query)',
    )
  }

  /** A read of a past `revision` does not count: to write that value back overwrites the present one on purpose. */
  onRead(keysOf: () => KeyOrRange, revision?: number): void {
    if ((revision ?? 0) === 0) this.#caller()?.reads.push(spanOf(keysOf()))
  }

  /** Wraps the builders of `view.op` or `queue.op`. */
  tracking<Builders extends object>(builders: Builders): Builders {
    const all = Object.entries(builders as Record<string, (...args: unknown[]) => object>)
    const track = (operation: object): object =>
      this.#unused() === undefined ? operation : Object.assign(new TrackedOperation(this.#onAwaited), operation)
    return Object.fromEntries(
      all.map(([name, build]) => [name, (...args: unknown[]) => track(build(...args))]),
    ) as Builders
  }

  /** An async helper that returns an operation awaits it too, so this alone is no mistake. */
  readonly #onAwaited = (operation: Operation<unknown>): void => {
    const unused = this.#unused()
    if (unused === undefined) return
    const { request } = operation
    const get = (): typeof request => {
      unused.delete(operation)
      return request
    }
    // Whatever commits an operation reads its request.
    Object.defineProperty(operation, 'request', { get })
    unused.add(operation)
  }

  #unused(): UnusedOperations | undefined {
    return this.#caller()?.unusedOperations ?? UNUSED.get(this.#world)
  }

  #caller(): SideCalls | undefined {
    return RUNNING.get(this.#world)?.findLast(({ owner }) => owner === this)?.calls
  }
}

function writtenBy(request: RequestOp): string | undefined {
  if (request.type === 'put') return excerpt(text(request.put.key))
  if (request.type === 'deleteRange') return excerpt(text(request.deleteRange.key))
  if (request.type === 'txn') return [...request.txn.success, ...request.txn.failure].map(writtenBy).find(Boolean)
  const isRead = request.type === 'packed' ? isReadOnlyAction(request.packed.action) : request.type === 'range'
  return isRead || request.type === 'none' ? undefined : 'a queue'
}

const directWrite = (written: string): SkeinError =>
  mistake(
    'direct-write',
    `a transaction function writes directly to ${written}, which would take effect in each run, even if the transaction does not: pass an operation to tx.do, such as view.op.put(…), or write after the transaction`,
  )
