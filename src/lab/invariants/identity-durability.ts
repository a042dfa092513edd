/**
 * Invariant: a server persists a peer's instance id before answering that peer, and records that it has a Raft log
 * before sending Raft messages. Checked at send time: a final check would miss a late write, and a crash in between is
 * rare.
 */
import { toHex } from '../../platform/base/index.ts'
import type { CreateLinks } from '../../replication/transport/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { SimProcess } from '../sim/process.ts'
import { identityOf } from './identity-file.ts'

export interface IdentityDurability {
  /** Returns a home group observer for one incarnation of a server. */
  observer(name: string): ReplicaObserver
  /** Wraps the peer transport to observe its handshakes. */
  watch(name: string, create: CreateLinks): CreateLinks
}

export function createIdentityDurability(
  report: (problem: string) => void,
  processOf: (name: string) => SimProcess,
): IdentityDurability {
  const onDisk = (name: string): ReturnType<typeof identityOf> => identityOf({ process: processOf(name) })
  return {
    observer(name) {
      let isNoted = false
      return {
        started() {},
        ready({ messages, messagesAfterPersist }) {
          if (isNoted || messages.length + messagesAfterPersist.length === 0) return
          isNoted = true
          if (onDisk(name)?.founded !== true)
            report(`identity: ${name} participates before the existence of its log is durable`)
        },
        persisted() {},
        applied() {},
      }
    },
    watch: (name, create) => (world, options, handlers) =>
      create(world, options, {
        ...handlers,
        onInstance(peer, instance, done) {
          handlers.onInstance(peer, instance, (isPersisted) => {
            if (isPersisted && onDisk(name)?.peers[peer.toString(16)] !== toHex(instance))
              report(`identity: ${name} answers ${peer.toString(16)} before that peer’s instance id is durable`)
            done(isPersisted)
          })
        },
      }),
  }
}
