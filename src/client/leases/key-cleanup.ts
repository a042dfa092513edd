/**
 * Deletes the keys of released locks, candidacies and job claims, retrying until it succeeds or the lease expires.
 * Otherwise a key on a long-lived lease would block all waiters. Recreating the key waits for a pending deletion, which
 * would otherwise delete the new key.
 */
import { latin1 } from '../../platform/base/index.ts'
import type { Lease } from '../base/lease-types.ts'
import { createScope, type ClientEnvironment } from '../base/wait-scope.ts'

export interface KeyCleanup {
  /**
   * Deletes a key by calling `giveUp`, retrying in the background. Resolves after the first attempt, even if it fails.
   */
  leave(key: Uint8Array, lease: Lease, giveUp: () => Promise<void>): Promise<void>
  /** Resolves once no deletion of this key is pending, or the signal aborts. */
  awaitDeletion(key: Uint8Array, signal: AbortSignal): Promise<void>
}

export function createKeyCleanup(world: ClientEnvironment): KeyCleanup {
  const open = new Map<string, Promise<void>>()
  return {
    async leave(key, lease, giveUp) {
      const name = latin1(key)
      const scope = createScope(world, 'deleting a waiter’s key', {})
      scope.abortOnLeaseLoss(lease)
      await new Promise<void>((attempt) => {
        const left = scope
          .retry(async () => giveUp().finally(attempt))
          .catch(() => undefined)
          .finally(() => {
            scope.end()
            if (open.get(name) === left) open.delete(name)
          })
        open.set(name, left)
      })
    },
    async awaitDeletion(key, signal) {
      const leaving = open.get(latin1(key))
      if (leaving === undefined || signal.aborted) return
      await new Promise<void>((resolve) => {
        const unsubscribe = world.signals.on(signal, resolve)
        void leaving.then(resolve).finally(unsubscribe)
      })
    },
  }
}
