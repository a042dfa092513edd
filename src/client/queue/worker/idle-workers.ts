/**
 * Makes idle workers visible to operators, since an empty queue has no keys. A client with waiting workers writes a
 * `workers/` key under its session lease, so the key expires with them.
 */
import { text } from '../../../platform/base/index.ts'
import { leaseName } from '../../../protocol/wire/index.ts'
import { createScope } from '../../base/wait-scope.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { liveEntries, type IndexReader } from '../inspection/from-index.ts'
import { heldJobs } from '../inspection/packed-listing.ts'
import { acquireSessionLease, type Session } from '../session.ts'

/** A worker that is waiting for a job. */
export type IdleWorker = {
  /** The name of the worker's client, if it has one. */
  readonly worker: string | undefined
  /** The id of the worker's lease. */
  readonly lease: bigint
}

/** Registers this client's idle workers under the queue's `workers/` prefix: once, in the background, best effort. */
export function registerIdleWorker(session: Session, isWaiting: () => boolean): void {
  const { records, world, options } = session
  if (session.isIdleShown || options.lease !== undefined) return
  session.isIdleShown = true
  const note = async (): Promise<void> => {
    // Skip the idle-worker registration if the workers stopped waiting while it was being retried.
    if (!isWaiting()) return void (session.isIdleShown = false)
    const { lease } = await acquireSessionLease(session)
    world.signals.on(lease.signal, () => {
      session.isIdleShown = false
      // If the lease expires (in an outage, say) while workers still wait for jobs, register them as idle again.
      if (isWaiting()) registerIdleWorker(session, isWaiting)
    })
    await records.workers.put(leaseName(lease.id), world.name ?? '', { lease })
  }
  const scope = createScope(world, `showing that workers wait for jobs of ${records.name}`, {})
  // Retry the idle-worker registration, but ignore permanent errors such as a missing permission.
  void scope
    .retry(note)
    .catch(() => undefined)
    .finally(() => scope.end())
}

export async function idleWorkers(host: IndexReader, options?: CallOptions): Promise<readonly IdleWorker[]> {
  // Servers create a backdated key for the holder of a batch, which need not wait for another.
  const workers = (await liveEntries(host, 'workers', options)).filter(
    ({ version, createRevision, modRevision }) => version > 1 || createRevision === modRevision,
  )
  if (workers.length === 0) return []
  // A job moves from a batch to a claim, and never back.
  const holders = [...(await heldJobs(host, options)), ...(await liveEntries(host, 'claims', options))]
  const busy = new Set(holders.map(({ lease }) => lease))
  return workers
    .filter(({ lease }) => !busy.has(lease))
    .map(({ bytes, lease }) => ({ worker: bytes.length === 0 ? undefined : text(bytes), lease }))
}
