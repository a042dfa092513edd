/** skein.v1.Available/Exchange: makes a root client an external peer of the local replica, for `skein site`. */
import type { Failure, Result } from '../../platform/base/index.ts'
import { EMPTY, failure } from '../../platform/base/index.ts'
import type { ExternalPeer } from '../../replication/crdt/index.ts'
import type { StreamCall, StreamHandler, StreamHandlers } from '../listener/index.ts'
import type { AvailableReplica, ValueUsers } from '../../cluster/spaces/index.ts'
import type { CrdtMessage, Dot } from '../../protocol/wire/index.ts'
import {
  createReassembler,
  decodeCrdtMessage,
  encodeCrdtMessage,
  encodeExchangeFrame,
  toExchangeFrames,
} from '../../protocol/wire/index.ts'
import { toStatus } from './errors.ts'
import type { World } from '../../platform/world/index.ts'

export interface AvailableExchanges {
  handler(copy: AvailableReplica, users: ValueUsers): StreamHandler
  /** Closes all streams at shutdown. */
  stop(): void
}

export function createAvailableExchanges(world: Pick<World, 'endOfTurn'>): AvailableExchanges {
  const open = new Set<(why: Failure) => void>()

  const serve = (copy: AvailableReplica, users: ValueUsers, call: StreamCall): StreamHandlers => {
    const caller = users.allowed('root', call)
    const reassemble = createReassembler()
    let peer: ExternalPeer | undefined
    const close = (): boolean => {
      peer?.close()
      return open.delete(end)
    }
    const end = (why: Failure): void => (close() ? call.finish(toStatus(why)) : undefined)
    open.add(end)
    /** Permissions can be revoked, and a replica that is being moved must take no more writes. */
    const refusal = (): Failure | undefined => {
      if (!caller.ok) return caller.error
      if (!copy.isServing()) return failure('stopping', 'this replica is being moved')
      return users.refusalLater('root', caller.value)
    }
    const send = (message: CrdtMessage): void => {
      // Every message answers one of the client, so the queue is bounded while the client's are not read.
      for (const frame of toExchangeFrames(encodeCrdtMessage(message))) if (!call.send(frame)) call.pause()
    }
    const begin = (markers: Result<readonly Dot[]>): void => {
      if (!open.has(end)) return
      if (!markers.ok) return end(markers.error)
      const attached = copy.attach({ send, end })
      if (!attached.ok) return end(attached.error)
      peer = attached.value
      call.send(encodeExchangeFrame({ fragment: EMPTY, more: false, markers: markers.value }))
    }
    // A gRPC stream must not be finished before its handler returns.
    world.endOfTurn(() => (caller.ok ? copy.siteMarkers(begin) : end(caller.error)))
    return {
      onMessage(frame) {
        if (!open.has(end)) return
        const why = refusal()
        if (why !== undefined) return end(why)
        if (peer === undefined) return end(failure('invalid-request', 'the server sends the first frame'))
        const whole = reassemble(frame)
        if (!whole.ok) return end(whole.error)
        if (whole.value === undefined) return
        const message = decodeCrdtMessage(whole.value)
        return message.ok ? peer.onMessage(message.value) : end(failure('invalid-request', message.error.message))
      },
      onHalfClose: () => end(failure('invalid-request', 'the client has closed its side of the stream')),
      onWritable: () => call.resume(),
      onCancel: () => void close(),
    }
  }

  return {
    handler: (copy, users) => (call) => serve(copy, users, call),
    stop() {
      for (const end of Array.from(open)) end(failure('stopping', 'this server is shutting down'))
    },
  }
}
