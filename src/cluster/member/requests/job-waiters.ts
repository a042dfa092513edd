/**
 * Wait queues of idle workers, one per job queue. A new job wakes only the first worker, which avoids a thundering
 * herd. If the job is still unclaimed shortly after, the next worker is woken.
 */
import { latin1 } from '../../../platform/base/index.ts'
import { allowsPrefetch, MAX_BATCH_JOBS } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/** Time for a woken worker to claim its job before the next one is woken. */
const CLAIM_TIMEOUT_MS = 50
/**
 * Fallback interval for polling a job queue, since some changes, such as an installed Raft snapshot, send no
 * notification.
 */
const POLL_MS = 1_000
const MAX_WOKEN = 100
const MAX_PACKED = 256

export interface JobWaiters {
  /** Calls `wake` once when the queue may have a job. Returns a cancel function. The worker prefetches `spare` packed jobs. */
  wait(queue: Uint8Array, wake: () => void, spare?: number): () => void
  close(): void
}

type WaitQueue = {
  readonly queue: Uint8Array
  /** The waiting workers in order, each with the number of packed jobs that it prefetches. */
  readonly callers: Map<() => void, number>
  /** The jobs for which a worker was woken, and when. */
  woken: Map<string, number>
  /** When its first worker began to wait. */
  readonly sinceMs: number
  timer: Timer | undefined
}

export function createJobWaiters(
  world: Pick<World, 'clock' | 'endOfTurn'>,
  replica: Pick<Replica, 'store' | 'timeMs' | 'onJobs'>,
): JobWaiters {
  const waitQueues = new Map<string, WaitQueue>()
  let isScheduled = false

  const scheduleWake = (): void => {
    if (isScheduled || waitQueues.size === 0) return
    isScheduled = true
    world.endOfTurn(() => {
      isScheduled = false
      for (const waitQueue of Array.from(waitQueues.values())) wakeWorkers(waitQueue)
    })
  }

  const wakeWorkers = (waitQueue: WaitQueue): void => {
    const nowMs = world.clock.monotonicMs()
    const wanted = waitQueue.callers.size + waitQueue.woken.size
    const spares = [...waitQueue.callers.values()].reduce((sum, spare) => sum + spare, 0)
    const { items, packed, nextInMs } = findReadyJobs(
      replica,
      waitQueue.queue,
      Math.min(MAX_WOKEN, wanted),
      Math.min(MAX_PACKED, wanted + spares),
      // The next job's take deletes the keys of finished groups too, so a busy queue needs no take for that alone.
      nowMs - waitQueue.sinceMs >= POLL_MS,
    )
    const woken = new Map<string, number>()
    let prefetched = 0
    for (const [i, item] of [...packed, ...items].entries()) {
      const sinceMs = waitQueue.woken.get(item)
      const [[wake, spare = 0] = []] = waitQueue.callers
      if (sinceMs !== undefined && nowMs - sinceMs < CLAIM_TIMEOUT_MS) woken.set(item, sinceMs)
      else if (i < packed.length && prefetched-- > 0) woken.set(item, nowMs)
      else if (wake !== undefined) {
        prefetched = spare
        woken.set(item, nowMs)
        waitQueue.callers.delete(wake)
        wake()
      }
    }
    waitQueue.woken = woken
    waitQueue.timer?.cancel()
    if (waitQueue.callers.size === 0) return void waitQueues.delete(latin1(waitQueue.queue))
    const pauseMs = Math.min(woken.size > 0 ? CLAIM_TIMEOUT_MS : POLL_MS, Math.max(1, nextInMs))
    waitQueue.timer = world.clock.setTimer(pauseMs, () => wakeWorkers(waitQueue))
  }

  const stopListening = replica.onJobs(scheduleWake)
  const dueInMs = ({ queue }: WaitQueue): number => {
    const { items, packed, nextInMs } = findReadyJobs(replica, queue, 1, 1, true)
    return items.length + packed.length > 0 ? 0 : nextInMs
  }
  const leaveSkips = world.clock.skips?.join({ dueInMs: () => Math.min(...Array.from(waitQueues.values(), dueInMs)) })
  return {
    wait(queue, wake, spare = 0) {
      const name = latin1(queue)
      const sinceMs = world.clock.monotonicMs()
      const waitQueue = waitQueues.get(name) ?? {
        queue,
        callers: new Map(),
        woken: new Map(),
        sinceMs,
        timer: undefined,
      }
      waitQueues.set(name, waitQueue)
      waitQueue.callers.set(wake, Math.min(spare, MAX_BATCH_JOBS - 1))
      scheduleWake()
      return () => {
        waitQueue.callers.delete(wake)
        if (waitQueue.callers.size > 0 || waitQueues.get(name) !== waitQueue) return
        waitQueue.timer?.cancel()
        waitQueues.delete(name)
      }
    },
    close() {
      stopListening()
      leaveSkips?.()
      for (const { timer } of waitQueues.values()) timer?.cancel()
      waitQueues.clear()
    },
  }
}

/**
 * Returns up to `most` claimable jobs, the first packed ones that workers may prefetch, and the time until a delayed job
 * is due or a rate allows another start. It applies the same limits as `take`, so that no worker is woken in vain.
 */
function findReadyJobs(
  { store, timeMs }: Pick<Replica, 'store' | 'timeMs'>,
  name: Uint8Array,
  limit: number,
  mostPacked: number,
  countsFinishedGroups: boolean,
): { readonly items: readonly string[]; readonly packed: readonly string[]; readonly nextInMs: number } {
  const queue = store.queues.find(name)
  // If the job queue's index is not fully built, wake one worker: its attempt to claim a job builds the index.
  if (
    queue === undefined ||
    (queue.restFrom ?? queue.packedFrom ?? queue.flowFrom ?? queue.orderFrom ?? queue.countFrom) !== undefined
  )
    return { items: ['index'], packed: [], nextInMs: Infinity }
  // A paused job queue has no claimable jobs. A later poll notices when it is resumed.
  const { isPaused, flow, keepDeadMs } = store.queues.settings(queue)
  if (isPaused) return { items: [], packed: [], nextInMs: Infinity }
  if (store.queues.hasUncontrolledGroups(queue)) return { items: ['index'], packed: [], nextInMs: Infinity }
  let items: string[] = []
  store.queues.visit(queue, 'free', (item) => items.push(latin1(item)) < limit)
  let packed: string[] = []
  // Number a segment's jobs from its end, so that each keeps its name while the earlier ones are taken.
  for (const { name: segment, count } of store.queues.segments(queue, mostPacked))
    for (let left = count; left > 0 && packed.length < mostPacked; left--) packed.push(`${segment} ${left}`)
  const plan = queue.isControlled ? store.planTake(queue, timeMs(), limit) : undefined
  if (plan !== undefined && !(plan.isUnconstrained && allowsPrefetch(flow))) {
    const ungrouped = [...packed, ...items].slice(0, limit)
    // A group's job is named by the group's turn, which changes when the job is claimed.
    const turns = plan.turns.map((group, i, all) =>
      group === undefined
        ? ungrouped.shift()
        : `${latin1(group.name)} ${latin1(group.turn)} ${all.slice(0, i).filter((entry) => entry === group).length}`,
    )
    items = plan.isUnconstrained ? ungrouped : turns.filter((item) => item !== undefined)
    packed = []
  }
  // Only a take parks blocked groups, which may hide runnable ones, and deletes the keys of finished groups.
  const untidy = plan === undefined ? 0 : plan.blocked.length + (countsFinishedGroups ? plan.expired.length : 0)
  if (items.length + packed.length === 0 && untidy > 0) items.push('tidy')
  store.queues.visit(queue, 'lost', (lease) => items.push(latin1(lease)) < limit)
  // Only a take deletes expired dead jobs. The next poll is soon enough for those that expire later.
  if (queue.isOrdered && keepDeadMs !== undefined)
    store.queues.finished.visitDead(queue, (id, failedMs) => {
      if (failedMs + keepDeadMs <= timeMs()) items.push(`dead ${latin1(id)}`)
      return false
    })
  let nextInMs = Infinity
  store.queues.visit(queue, 'due', (item) => {
    nextInMs = Number(latin1(item, TIME_DIGITS)) - timeMs()
    if (nextInMs > 0) return false
    return items.push(latin1(item)) < limit
  })
  const planInMs = plan === undefined ? Infinity : plan.nextMs - timeMs()
  return { items, packed, nextInMs: Math.min(nextInMs, planInMs) }
}

/** Length of the timestamp prefix of a delayed job's index key. */
const TIME_DIGITS = 15
