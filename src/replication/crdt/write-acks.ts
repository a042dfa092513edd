/** Waits for peers to acknowledge local writes. A peer's next sync request, sent once they are durable, is the ack. */
import type { MemberId } from '../../platform/base/index.ts'
import type { Dot, VersionVector } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { CrdtState } from './state.ts'

const ACK_TIMEOUT_MS = 1_000

export interface WriteAcks {
  /**
   * Waits until `copies` replicas, this one included, have `write` (default: all local writes so far), all connected
   * peers have it, or a second has passed. Calls back with the number of replicas that have it.
   */
  wait(replicas: number, done: (replicas: number) => void, write?: Dot): void
  /** Records the version vector that a peer has made durable. */
  onPeerVector(from: MemberId, vector: VersionVector): void
  onDown(peer: MemberId): void
  close(): void
}

type AckWait = {
  /** Dot of the last write that peers must acknowledge. */
  readonly write: Dot
  readonly copies: number
  readonly done: (replicas: number) => void
  readonly timer: Timer
}

export function createWriteAcks(state: CrdtState): WriteAcks {
  const { run, environment } = state
  const { world, peers } = environment
  /** Version vector of each connected peer. */
  const connected = new Map<MemberId, VersionVector>()
  const waiting = new Set<AckWait>()

  const settle = (waiter: AckWait, replicas: number): void => {
    if (!waiting.delete(waiter)) return
    waiter.timer.cancel()
    waiter.done(replicas)
  }
  const has = (peer: MemberId, { run, number }: Dot): boolean => {
    const vector = connected.get(peer)
    return vector !== undefined && (vector.get(run) ?? 0) >= number
  }
  const countOf = ({ write }: Pick<AckWait, 'write'>): number => 1 + peers().filter((peer) => has(peer, write)).length
  const check = (waiter: AckWait): void => {
    const count = countOf(waiter)
    const hasAllConnected = count > peers().filter((peer) => connected.has(peer)).length
    if (count >= waiter.copies || hasAllConnected) settle(waiter, count)
  }
  const checkAll = (): void => {
    for (const waiter of Array.from(waiting)) check(waiter)
  }

  return {
    wait(replicas, done, write = { run, number: state.vector.get(run) ?? 0 }) {
      const timer = world.clock.setTimer(ACK_TIMEOUT_MS, () => settle(waiter, countOf(waiter)))
      const waiter: AckWait = { write, copies: replicas, done, timer }
      waiting.add(waiter)
      check(waiter)
    },
    onPeerVector(from, vector) {
      connected.set(from, vector)
      if (waiting.size > 0) checkAll()
    },
    onDown(peer) {
      connected.delete(peer)
      checkAll()
    },
    close() {
      for (const waiter of Array.from(waiting)) settle(waiter, countOf(waiter))
    },
  }
}
