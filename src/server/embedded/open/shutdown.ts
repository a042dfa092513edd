/** The order of a stop, and each step's share of the grace period. */
import type { StopSignal } from '../../../platform/world/index.ts'
import type { Activities } from '../hot-reload/activities.ts'
import type { Runtime } from '../runtime.ts'
import { sleep, within } from '../waiting.ts'
import type { CloseLimits } from './links.ts'

/** The end of the grace period, and at most half of it. A third each for requeueing, `keepQuorum` and the server's stop. */
const RESERVE_MS = 3_000
/** Lets a call that the application has not awaited reach its next RPC. */
const QUIET_MS = 10

export type ShutdownSteps = {
  readonly runtime: Runtime
  readonly gracePeriodMs: number
  readonly activities: Activities
  readonly calls: CallsInFlight
  readonly signal: StopSignal | undefined
  /** Calls the application's hooks. Never rejects. */
  readonly drain: () => Promise<unknown>
  /** Closes what jobs and requests have used. Never rejects. */
  readonly cleanUp: () => Promise<unknown>
  /** Ends the link, and with it a server in this process. */
  readonly close: (limits: CloseLimits) => Promise<void>
  readonly warn: (message: string) => void
}

export async function shutDown(steps: ShutdownSteps): Promise<void> {
  const { runtime, gracePeriodMs, activities, signal } = steps
  const { clock } = runtime.openWorld()
  const endMs = clock.monotonicMs() + gracePeriodMs
  const shareMs = Math.min(RESERVE_MS, gracePeriodMs / 2) / 3
  const leftMs = (reservedShares: number): number => Math.max(0, endMs - reservedShares * shareMs - clock.monotonicMs())
  const unfinished = new Set<string>()
  const track = async (what: string, work: Promise<unknown> | undefined): Promise<void> => {
    unfinished.add(what)
    await Promise.allSettled([work])
    unfinished.delete(what)
  }

  const jobs = track('running jobs', activities.drain(Number.POSITIVE_INFINITY))
  activities.endStreams()
  const hooks = track('a hook', steps.drain())
  // Last, because a hook may close a server, whose later requests then count too.
  const requests = Promise.all([jobs, hooks]).then(async () => track('HTTP requests', signal?.drained()))
  await within(runtime, leftMs(3), requests, signal?.hurry)
  const abandoned = [...unfinished]
  // Requeueing may use the share of `keepQuorum`: a job that keeps its claim waits for its lease to expire.
  await within(runtime, leftMs(1), activities.drain(0))
  await within(runtime, Math.max(QUIET_MS, leftMs(3)), track('a clean-up', steps.cleanUp()), signal?.hurry)
  const late = [...new Set([...abandoned, ...unfinished])]
  if (late.length > 0 && leftMs(3) === 0)
    steps.warn(`the stop waits no longer for ${late.join(' and ')}: gracePeriodMs is ${gracePeriodMs}`)
  await within(runtime, Math.min(shareMs, leftMs(2)), steps.calls.quiet(runtime))

  const closed = steps.close({ keepQuorumMs: leftMs(1), stopMs: shareMs, hurry: signal?.hurry })
  // The caller of `stop` may delete the directory next. After a signal, the WAL has all that was acknowledged.
  await (signal === undefined ? closed : within(runtime, Math.max(leftMs(0), shareMs), closed))
}

/** Counts the RPCs of a directory's clients. */
export class CallsInFlight {
  #count = 0
  #onIdle: (() => void) | undefined

  onBegin(): void {
    this.#count++
  }

  onEnd(): void {
    if (--this.#count === 0) this.#onIdle?.()
  }

  /** Resolves once no RPC is in flight, and none has followed the last. */
  async quiet(runtime: Runtime): Promise<void> {
    await sleep(runtime, QUIET_MS)
    while (this.#count > 0) {
      await new Promise<void>((resolve) => (this.#onIdle = resolve))
      await sleep(runtime, QUIET_MS)
    }
  }
}
