/** Notices what a transaction function writes beside its transaction, as with `view.put`, through its own client. */
import type { World } from '../../../platform/world/index.ts'
import type { RequestOp, ResponseOp } from '../../../protocol/etcd/index.ts'
import { Ambient } from '../../ambient.ts'
import { footprintOf, type WriteSet } from '../footprint.ts'
import type { Operation } from '../transaction.ts'

type Recording = { readonly owner: DirectWrites; readonly written: WriteSet }

/** Those of the enclosing functions, which may be nested. */
const RECORDINGS = new Ambient<readonly Recording[]>()

export class DirectWrites {
  readonly #world: Pick<World, 'asyncContext'>

  constructor(world: Pick<World, 'asyncContext'>) {
    this.#world = world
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

function appliedWrites(request: RequestOp, response: ResponseOp | undefined): readonly RequestOp[] {
  if (response?.type === 'deleteRange') return response.deleteRange.deleted > 0 ? [request] : []
  if (request.type !== 'txn' || response?.type !== 'txn') return request.type === 'put' ? [request] : []
  const { succeeded, responses } = response.txn
  return (succeeded ? request.txn.success : request.txn.failure).flatMap((nested, i) =>
    appliedWrites(nested, responses[i]),
  )
}
