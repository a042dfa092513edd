/**
 * Pins each peer's instance id (trust on first use), because a server that lost its disk must not rejoin under its old
 * member id. No frame is delivered until the first authenticated id is persisted. If persisting fails, the next
 * handshake retries it even while others wait: with four connections redialling, one almost always does.
 */
import { equalBytes, type MemberId } from '../../platform/base/index.ts'
import type { Admission } from './context.ts'
import type { LinksHandlers } from './types.ts'

export interface PeerAdmission extends Admission {
  /** Admits only this instance id from now on. Returns false if another one is pinned, or is being pinned. */
  expect(instance: Uint8Array): boolean
}

export function createAdmission(
  peer: MemberId,
  known: Uint8Array | undefined,
  onInstance: LinksHandlers['onInstance'],
): PeerAdmission {
  let persisted = known
  let candidate = known
  const waiting = new Set<(admitted: boolean) => void>()
  let hasFailed = false

  return {
    expect(instance) {
      candidate ??= instance
      return equalBytes(candidate, instance)
    },
    ask(instance, decide) {
      candidate ??= instance
      if (persisted !== undefined || !equalBytes(candidate, instance)) {
        decide(equalBytes(candidate, instance))
        return () => {}
      }
      const shouldPersist = waiting.size === 0 || hasFailed
      waiting.add(decide)
      if (shouldPersist) {
        hasFailed = false
        onInstance(peer, instance, (isPersisted) => {
          hasFailed = !isPersisted
          if (!isPersisted) return
          persisted = instance
          const callbacks = [...waiting]
          waiting.clear()
          for (const callback of callbacks) callback(true)
        })
      }
      return () => void waiting.delete(decide)
    },
  }
}
