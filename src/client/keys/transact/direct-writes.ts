/** Notices what a transaction function writes beside its transaction, as with `view.put`, through its own client. */
import { excerpt, refuse, text } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { isReadOnlyAction, type RequestOp, type ResponseOp } from '../../../protocol/etcd/index.ts'
import { Ambient } from '../../base/ambient.ts'
import { footprintOf, type WriteSet } from '../footprint.ts'
import type { Operation } from '../transaction.ts'

type Recording = { readonly owner: DirectWrites; readonly written: WriteSet }

/** Those of the enclosing functions, which may be nested. */
const RECORDINGS = new Ambient<readonly Recording[]>()

export class DirectWrites {
  /** Under `strict`, every function is recorded, and its writes are refused. */
  readonly areRefused: boolean
  readonly #world: Pick<World, 'asyncContext'>

  constructor(world: Pick<World, 'asyncContext' | 'warn'>) {
    this.#world = world
    this.areRefused = world.warn?.isStrict === true
  }

  /** Call it before the request is sent. */
  check(request: RequestOp): void {
    const written = this.#isForbidden() ? writtenBy(request) : undefined
    if (written !== undefined) refuseWrite(written)
  }

  /** For asynchronous methods whose calls share their requests, and so must be checked when they are called. */
  guarding<Target extends object>(what: string, target: Target, methods: readonly (keyof Target)[]): Target {
    if (!this.areRefused) return target
    const guarded = methods.map((name) => [
      name,
      async (...given: unknown[]) =>
        this.#isForbidden() ? refuseWrite(what) : Reflect.apply(target[name] as () => unknown, target, given),
    ])
    return { ...target, ...(Object.fromEntries(guarded) as Partial<Target>) }
  }

  #isForbidden(): boolean {
    return this.areRefused && RECORDINGS.get(this.#world)?.some(({ owner }) => owner === this) === true
  }

  /** The recording ends with the function, although timers and sockets keep its context. */
  async record<R>(written: WriteSet, body: () => Promise<R>): Promise<R> {
    const recordings = [...(RECORDINGS.get(this.#world) ?? []), { owner: this, written }]
    try {
      return await RECORDINGS.run(this.#world, recordings, body)
    } finally {
      recordings.length = 0
    }
  }

  /** For a request that also has the writes of other callers. */
  unrecorded<R>(body: () => R): R {
    return RECORDINGS.get(this.#world) === undefined ? body() : RECORDINGS.run(this.#world, undefined, body)
  }

  /** Returns what to call with the request's response. Undefined outside a recording. */
  #listenerFor(request: RequestOp): ((response: ResponseOp | undefined) => void) | undefined {
    const own = RECORDINGS.get(this.#world)?.filter(({ owner }) => owner === this)
    if (own === undefined || own.length === 0) return undefined
    return (response) => {
      for (const { written } of own) written.add(footprintOf(appliedWrites(request, response)))
    }
  }

  observing<T>(operation: Operation<T>): Operation<T> {
    this.check(operation.request)
    const listener = this.#listenerFor(operation.request)
    if (listener === undefined) return operation
    const read: typeof operation.read = (response) => {
      listener(response)
      return operation.read(response)
    }
    return { ...operation, read }
  }

  /** `response` is etcd's message for this type of request. */
  observe<T>(request: RequestOp, response: Promise<T>): Promise<T> {
    const listener = this.#listenerFor(request)
    if (listener === undefined) return response
    return response.then((message) => {
      listener({ type: request.type, [request.type]: message } as unknown as ResponseOp)
      return message
    })
  }
}

function writtenBy(request: RequestOp): string | undefined {
  if (request.type === 'put') return excerpt(text(request.put.key))
  if (request.type === 'deleteRange') return excerpt(text(request.deleteRange.key))
  if (request.type === 'txn') return [...request.txn.success, ...request.txn.failure].map(writtenBy).find(Boolean)
  const isRead = request.type === 'packed' ? isReadOnlyAction(request.packed.action) : request.type === 'range'
  return isRead || request.type === 'none' ? undefined : 'a queue'
}

const refuseWrite = (written: string): never =>
  refuse(
    'invalid-request',
    `a transaction function writes directly to ${written}, which takes effect in each run, even if the transaction does not: pass an operation to tx.do, such as view.op.put(…)`,
    'The option strict refuses this. Pass tx to the functions that it calls, or write after the transaction.',
  )

function appliedWrites(request: RequestOp, response: ResponseOp | undefined): readonly RequestOp[] {
  if (response?.type === 'deleteRange') return response.deleteRange.deleted > 0 ? [request] : []
  if (request.type !== 'txn' || response?.type !== 'txn') return request.type === 'put' ? [request] : []
  const { succeeded, responses } = response.txn
  return (succeeded ? request.txn.success : request.txn.failure).flatMap((nested, i) =>
    appliedWrites(nested, responses[i]),
  )
}
