/**
 * Routes reads and watches away from a local replica that lags far behind. If no other server can serve them, the local
 * replica does: stale data beats none.
 */
import { failure } from '../platform/base/index.ts'
import { toStatus } from '../api/etcd/index.ts'
import { TXN_REQUEST, isReadOnlyTxn, RANGE_STREAM_PATH } from '../protocol/etcd/index.ts'
import type { Call, StreamCall, StreamHandler } from '../api/listener/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import { AVAILABLE_PATHS, FORWARDED_METADATA } from '../protocol/wire/index.ts'
import type { Address } from '../platform/world/index.ts'

const TXN = '/etcdserverpb.KV/Txn'
const READS: ReadonlySet<string> = new Set(['/etcdserverpb.KV/Range', RANGE_STREAM_PATH, AVAILABLE_PATHS.read])
const WATCHES: ReadonlySet<string> = new Set(['/etcdserverpb.Watch/Watch', AVAILABLE_PATHS.watch])

const FAR_BEHIND = failure(
  'stale',
  'this server has no space left on its disk, and its replica is far behind: watch at another one',
)

export interface LaggingReplicaReads {
  /** The servers to which a read or watch is forwarded because the local replica lags. Empty if it is up to date. */
  forwardTargets(path: string, name: string, call: Pick<Call, 'metadata'>, message?: Uint8Array): readonly Address[]
  /** Serves a watch locally, and closes it if the replica falls far behind, so that the client fails over. */
  watch(path: string, name: string, handler: StreamHandler): StreamHandler
}

export function createLaggingReplicaReads({
  laggingReplicas,
  spaces,
  memberId,
}: Pick<Server, 'laggingReplicas' | 'spaces' | 'memberId'>): LaggingReplicaReads {
  const openWatches = new Map<object, { readonly name: string; readonly end: () => void }>()
  /**
   * Addresses of the space's other reachable replicas whose disk is not full, so that they do not lag for the same
   * reason.
   */
  const healthyReplicasOf = (name: string): readonly Address[] => {
    const healthy = spaces
      .servers()
      .filter(({ server, awayMs, isFull }) => server !== memberId && awayMs === 0 && !isFull)
      .flatMap(({ address }) => address ?? [])
    return name === 'default' ? healthy : spaces.othersWith(name).filter((address) => healthy.includes(address))
  }
  laggingReplicas.listen((name) => {
    if (healthyReplicasOf(name).length === 0) return
    for (const watch of Array.from(openWatches.values())) if (watch.name === name) watch.end()
  })
  const isReadOnly = (message: Uint8Array | undefined): boolean => {
    const request = message === undefined ? undefined : TXN_REQUEST.decode(message)
    return request?.ok === true && isReadOnlyTxn(request.value)
  }

  return {
    forwardTargets(path, name, { metadata }, message) {
      if (!laggingReplicas.has(name) || metadata.has(FORWARDED_METADATA)) return []
      const isRead = READS.has(path) || WATCHES.has(path) || (path === TXN && isReadOnly(message))
      return isRead ? healthyReplicasOf(name) : []
    },
    watch(path, name, handler) {
      if (!WATCHES.has(path)) return handler
      return (call) => {
        const key = {}
        const unregister = (): boolean => openWatches.delete(key)
        const handlers = handler(new HookedCall(call, unregister))
        openWatches.set(key, {
          name,
          end() {
            if (!unregister()) return
            handlers.onCancel()
            call.finish(toStatus(FAR_BEHIND))
          },
        })
        return {
          onMessage: (message) => handlers.onMessage(message),
          onHalfClose: () => handlers.onHalfClose(),
          onWritable: () => handlers.onWritable(),
          onCancel() {
            unregister()
            handlers.onCancel()
          },
        }
      }
    },
  }
}

/** Wraps a stream to run a hook just before `finish`. */
class HookedCall implements StreamCall {
  readonly metadata: StreamCall['metadata']
  readonly commonName: StreamCall['commonName']
  readonly deadlineMs: number
  readonly #call: StreamCall
  readonly #onFinish: () => void

  constructor(call: StreamCall, onFinish: () => void) {
    this.metadata = call.metadata
    this.commonName = call.commonName
    this.deadlineMs = call.deadlineMs
    this.#call = call
    this.#onFinish = onFinish
  }

  get cancelled(): boolean {
    return this.#call.cancelled
  }

  send(message: Uint8Array): boolean {
    return this.#call.send(message)
  }

  sendParts(parts: readonly Uint8Array[]): boolean {
    return this.#call.sendParts(parts)
  }

  pause(): void {
    this.#call.pause()
  }

  resume(): void {
    this.#call.resume()
  }

  finish(status: Parameters<StreamCall['finish']>[0]): void {
    this.#onFinish()
    this.#call.finish(status)
  }
}
