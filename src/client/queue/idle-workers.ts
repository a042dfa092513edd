/**
 * Makes idle workers visible to operators, since an empty queue has no keys. A client with waiting workers writes a
 * `workers/` key under its session lease, so the key expires with them.
 */
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import { createScope } from '../wait-scope.ts'
import type { StoreCalls } from '../store-calls.ts'
import type { CallOptions } from '../types.ts'
import type { Records } from './key-layout.ts'
import type { Session } from './session.ts'
import { scheduleLeaseRelease, acquireSessionLease } from './session-lease.ts'

const ID_DIGITS = 16

export type IdleWorker = {
  /** The name of the worker's client, if it has one. */
  readonly worker: string | undefined
  readonly lease: bigint
}

/** Writes the `workers/` key once, in the background, on a best-effort basis. */
export function registerIdleWorker(session: Session): void {
  const { records, world, options } = session
  if (session.isIdleShown || options.lease !== undefined) return
  session.isIdleShown = true
  const note = async (): Promise<void> => {
    // The workers may have stopped while this was being retried.
    if (session.waiters.size === 0) return void (session.isIdleShown = false)
    const { lease } = await acquireSessionLease(session)
    world.signals.on(lease.signal, () => {
      session.isIdleShown = false
      // The lease expired during an outage, but workers are still waiting: register again.
      if (session.waiters.size > 0) registerIdleWorker(session)
    })
    await records.workers.put(lease.id.toString(16).padStart(ID_DIGITS, '0'), world.name ?? '', { lease })
  }
  const scope = createScope(world, `showing that workers wait for jobs of ${records.name}`, {})
  // Permanent errors, such as a missing permission, are ignored and not retried.
  void scope
    .retry(note)
    .catch(() => undefined)
    .finally(() => {
      scope.end()
      scheduleLeaseRelease(session)
    })
}

export async function idleWorkers(
  client: StoreCalls,
  { workers, claims }: Records,
  options?: CallOptions,
): Promise<readonly IdleWorker[]> {
  const { results } = await commitUnconditionally(client, [workers.op.list(), claims.op.list()], options)
  const busy = new Set(results[1].entries.map(({ lease }) => lease))
  return results[0].entries
    .filter(({ lease }) => !busy.has(lease))
    .map(({ value, lease }) => ({ worker: value === '' ? undefined : value, lease }))
}
