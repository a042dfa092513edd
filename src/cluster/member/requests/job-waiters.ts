/**
 * Wait queues of idle workers, one per job queue. A new job wakes only the first worker, which avoids a thundering
 * herd. If the job is still unclaimed shortly after, the next worker is woken.
 */
import { latin1 } from '../../../platform/base/index.ts'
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

export interface JobWaiters {
  /** Calls `wake` once when the queue may have a job. Returns a cancel function. */
  wait(queue: Uint8Array, wake: () => void): () => void
  close(): void
}

type WaitQueue = {
  readonly queue: Uint8Array
  readonly callers: Set<() => void>
  /** The jobs for which a worker was woken, and when. */
  woken: Map<string, number>
  timer: Timer | undefined
}

export function createJobWaiters(
  world: Pick<World, 'clock' | 'endOfTurn'>,
  replica: Pick<Replica, 'store' | 'timeMs' | 'onJobs'>,
): JobWaiters {
  const lines = new Map<string, WaitQueue>()
  let isLooking = false

  const lookLater = (): void => {
    if (isLooking || lines.size === 0) return
    isLooking = true
    world.endOfTurn(() => {
      isLooking = false
      for (const line of Array.from(lines.values())) look(line)
    })
  }

  const look = (line: WaitQueue): void => {
    const nowMs = world.clock.monotonicMs()
    const { items, nextInMs } = readyIn(replica, line.queue, Math.min(MAX_WOKEN, line.callers.size + line.woken.size))
    const woken = new Map<string, number>()
    for (const item of items) {
      const sinceMs = line.woken.get(item)
      const [wake] = line.callers
      if (sinceMs !== undefined && nowMs - sinceMs < CLAIM_TIMEOUT_MS) woken.set(item, sinceMs)
      else if (wake !== undefined) {
        woken.set(item, nowMs)
        line.callers.delete(wake)
        wake()
      }
    }
    line.woken = woken
    line.timer?.cancel()
    if (line.callers.size === 0) return void lines.delete(latin1(line.queue))
    const pauseMs = Math.min(woken.size > 0 ? CLAIM_TIMEOUT_MS : POLL_MS, Math.max(1, nextInMs))
    line.timer = world.clock.setTimer(pauseMs, () => look(line))
  }

  const stopListening = replica.onJobs(lookLater)
  return {
    wait(queue, wake) {
      const name = latin1(queue)
      const line = lines.get(name) ?? { queue, callers: new Set(), woken: new Map(), timer: undefined }
      lines.set(name, line)
      line.callers.add(wake)
      lookLater()
      return () => {
        line.callers.delete(wake)
        if (line.callers.size > 0 || lines.get(name) !== line) return
        line.timer?.cancel()
        lines.delete(name)
      }
    },
    close() {
      stopListening()
      for (const { timer } of lines.values()) timer?.cancel()
      lines.clear()
    },
  }
}

/** Returns up to `most` claimable jobs, and the time until the next delayed job is due. */
function readyIn(
  { store, timeMs }: Pick<Replica, 'store' | 'timeMs'>,
  name: Uint8Array,
  most: number,
): { readonly items: readonly string[]; readonly nextInMs: number } {
  const queue = store.queues.find(name)
  // If the job queue's index is not fully built, wake one worker: its attempt to claim a job builds the index.
  if (queue === undefined || queue.restFrom !== undefined) return { items: ['index'], nextInMs: Infinity }
  // A paused job queue has no claimable jobs. A later poll notices when it is resumed.
  if (store.queues.settings(queue).isPaused) return { items: [], nextInMs: Infinity }
  const items: string[] = []
  store.queues.visit(queue, 'free', (item) => items.push(latin1(item)) < most)
  let nextInMs = Infinity
  store.queues.visit(queue, 'due', (item) => {
    nextInMs = Number(latin1(item, TIME_DIGITS)) - timeMs()
    if (nextInMs > 0) return false
    return items.push(latin1(item)) < most
  })
  return { items, nextInMs }
}

/** Length of the timestamp prefix of a delayed job's index key. */
const TIME_DIGITS = 15
