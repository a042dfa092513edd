/** The leader deletes the records of tenants that are marked as being deleted, one small transaction at a time. */
import { err, LEVELS, ok } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { TXN_REQUEST } from '../../../protocol/etcd/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { DeletingSpace } from '../storage/deletion-gate.ts'

type Tenants = Replica['store']['deletedTenants']
type Planning = ReturnType<Tenants['nextBatch']>
type Batch = NonNullable<ReturnType<Planning['next']>['value']>

const POLL_MS = 250
const BACKOFF = { firstMs: 100, longestMs: 2_000 } as const

export type TenantDeleter = {
  /** Call after each leader change. */
  onLeader(): void
  close(): void
}

export function startTenantDeleter(
  { world: { clock }, settings, tasks, levels, storageGuard }: MemberState,
  replica: Replica,
  space: DeletingSpace,
): TenantDeleter {
  /** It exists only while there is work. */
  let task: Task | undefined
  /** A snapshot or a restore replaces the store. */
  let planning: { readonly tenants: Tenants; readonly work: Planning } | undefined
  /** Fewer on a nearly full disk. */
  let maxKeys = Infinity

  const hasWork = (): boolean => replica.store.deletedTenants.hasWork() && replica.status().role === 'leader'

  const stop = (): void => {
    task?.end()
    task = planning = undefined
  }

  const propose = ({ request, onApplied }: Batch, ended: StepDone): void => {
    const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs
    // The last batch puts the tombstone, which a full store must accept too.
    replica.propose(
      { kind: 'deleteTenant', bytes: TXN_REQUEST.encode(request), session: undefined, isExempt: true, deadlineMs },
      (result) => {
        if (result.ok) onApplied()
        ended(result, result.ok ? 0 : undefined)
      },
    )
  }

  const admit = (batch: Batch, ended: StepDone): void => {
    maxKeys = Infinity
    if (storageGuard.deletions.isAmple()) return propose(batch, ended)
    return storageGuard.deletions.admit(space, [batch.keys], (verdict) => {
      if ('refusal' in verdict) {
        maxKeys = Math.max(1, Number(verdict.refusal.details?.['maxKeys'] ?? 1))
        return ended(err(verdict.refusal))
      }
      return propose(batch, (...outcome) => {
        verdict.release()
        ended(...outcome)
      })
    })
  }

  const step = (ended: StepDone): void => {
    if (!hasWork()) return stop()
    if (replica.refusalOfClients() !== undefined) return ended(ok(), POLL_MS)
    const tenants = replica.store.deletedTenants
    if (planning?.tenants !== tenants)
      planning = { tenants, work: tenants.nextBatch(maxKeys, levels.current >= LEVELS.guardedTables) }
    const { done, value: batch } = planning.work.next()
    if (done === true) planning = undefined
    return batch === undefined ? ended(ok(), 0) : admit(batch, ended)
  }

  const start = (): void => {
    if (task === undefined && hasWork())
      task = tasks.begin({ name: 'delete-tenants', everyMs: UNTIL_WOKEN, firstDelayMs: 0, backoff: BACKOFF, step })
  }

  const stopListening = replica.onIndexWork(start)
  start()
  return {
    onLeader: start,
    close() {
      stopListening()
      stop()
    },
  }
}
