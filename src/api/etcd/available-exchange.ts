/** skein.v1.Available/Exchange: makes a root client an external peer of the local replica, for `skein site`. */
import { EMPTY, failure, type Failure, type Result } from '../../platform/base/index.ts'
import type { ExternalPeer } from '../../replication/crdt/index.ts'
import type { StreamCall, StreamHandler, StreamHandlers } from '../listener/index.ts'
import type { AvailableReplica, ValueUsers } from '../../cluster/spaces/index.ts'
import type { CrdtMessage, Dot } from '../../protocol/wire/index.ts'
import {
  createReassembler,
  decodeCrdtMessage,
  encodeCrdtMessage,
  EXCHANGE_FRAME,
  toExchangeFrames,
} from '../../protocol/wire/index.ts'
import { toStatus } from './errors.ts'
import type { World } from '../../platform/world/index.ts'

/** An import shares a log entry with other writes, and that entry must fit a peer frame of 16 MiB to be replicated. */
const MAX_CHANGES_BYTES = 12_582_912

export interface AvailableExchanges {
  handler(replica: AvailableReplica, users: ValueUsers): StreamHandler
  /** Closes all streams at shutdown. */
  stop(): void
}

export function createAvailableExchanges(world: Pick<World, 'endOfTurn'>): AvailableExchanges {
  const open = new Set<(reason: Failure) => void>()

  const serve = (replica: AvailableReplica, users: ValueUsers, call: StreamCall): StreamHandlers => {
    const caller = users.allowed('root', call)
    const reassemble = createReassembler()
    let peer: ExternalPeer | undefined
    let isFull = false
    /** Frames that arrived under backpressure: at most one flow-control window, but each can request a megabyte. */
    const deferred: Uint8Array[] = []
    const close = (): boolean => {
      peer?.close()
      return open.delete(end)
    }
    const end = (reason: Failure): void => (close() ? call.finish(toStatus(reason)) : undefined)
    open.add(end)
    /** Permissions can be revoked, and a replica that is being moved must take no more writes. */
    const refusal = (): Failure | undefined => {
      if (!caller.ok) return caller.error
      if (!replica.isServing())
        return failure('stopping', 'cannot continue the replica exchange: this replica is being moved')
      return users.recheck('root', caller.value)
    }
    const send = (message: CrdtMessage): void => {
      for (const frame of toExchangeFrames(encodeCrdtMessage(message))) if (!call.send(frame)) isFull = true
      if (isFull) call.pause()
    }
    const receive = (frame: Uint8Array): void => {
      if (!open.has(end)) return
      const reason = refusal()
      if (reason !== undefined) return end(reason)
      if (peer === undefined)
        return end(
          failure(
            'invalid-request',
            'the replica exchange received a frame from the client before the server had sent its first',
          ),
        )
      const assembled = reassemble(frame)
      if (!assembled.ok) return end(assembled.error)
      if (assembled.value === undefined) return
      const message = decodeCrdtMessage(assembled.value)
      if (!message.ok) return end(failure('invalid-request', message.error.message))
      if (message.value.type === 'changes' && assembled.value.length > MAX_CHANGES_BYTES)
        return end(
          failure(
            'invalid-request',
            `a message of changes has ${assembled.value.length} bytes, the limit is ${MAX_CHANGES_BYTES}`,
          ),
        )
      return peer.onMessage(message.value)
    }
    const receiveDeferred = (): void => {
      for (const frame of deferred.splice(0))
        if (isFull) deferred.push(frame)
        else receive(frame)
      if (!isFull) call.resume()
    }
    const begin = (markers: Result<readonly Dot[]>): void => {
      if (!open.has(end)) return
      if (!markers.ok) return end(markers.error)
      const attached = replica.attach({ send, end })
      if (!attached.ok) return end(attached.error)
      peer = attached.value
      call.send(EXCHANGE_FRAME.encode({ fragment: EMPTY, more: false, markers: markers.value }))
    }
    // A gRPC stream must not be finished before its handler returns.
    world.endOfTurn(() => (caller.ok ? replica.siteMarkers(begin) : end(caller.error)))
    return {
      onMessage: (frame) => (isFull || deferred.length > 0 ? void deferred.push(frame) : receive(frame)),
      onHalfClose: () =>
        end(
          failure(
            'invalid-request',
            'cannot continue the replica exchange: the client has closed its side of the stream',
          ),
        ),
      onWritable() {
        isFull = false
        // `call.send` can call this, between two fragments of a message.
        world.endOfTurn(receiveDeferred)
      },
      onCancel: () => void close(),
    }
  }

  return {
    handler: (replica, users) => (call) => serve(replica, users, call),
    stop() {
      for (const end of Array.from(open))
        end(failure('stopping', 'the replica exchange was closed: this server is shutting down'))
    },
  }
}
