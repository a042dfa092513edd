/** The order of a stop, and each step's share of the grace period. */
import type { StopSignal } from '../../../platform/world/index.ts'
import type { Activities } from '../hot-reload/activities.ts'
import type { Runtime } from '../runtime.ts'
import { sleep, within } from '../waiting.ts'
import type { Hook } from './hooks.ts'
import type { CloseLimits } from './links.ts'

/** The end of the grace period is reserved, in shares: for requeueing, clean-ups, `keepQuorum` and the server's stop. */
const SHARE_MS = 750
/** The server's stop gets more for the last upload of a continuous backup. */
const SERVER_SHARES = { plain: 1, withBackup: 3 } as const
/** Lets a call that the application has not awaited reach its next RPC. */
const QUIET_MS = 10

export type ShutdownSteps = {
  readonly runtime: Runtime
  readonly gracePeriodMs: number
  readonly hasBackup: boolean
  readonly activities: Activities
  readonly calls: CallsInFlight
  readonly signal: StopSignal | undefined
  /** A successor waits, and gets no traffic yet. So requests are served for as long as jobs run, and all may start again. */
  readonly isHandover?: boolean
  /** Calls the application's hooks. Never rejects. */
  readonly drain: () => ReadonlyMap<Hook, Promise<unknown>>
  /** Resolves once the application's own signal handler, if any, has no more use for the store. */
  readonly awaitHandler: (limitMs: number) => Promise<void>
  /** Closes what jobs and requests have used. Never rejects. */
  readonly cleanUp: () => Promise<unknown>
  readonly unfinishedCleanUps: () => readonly string[]
  /** Ends the link, and with it a server in this process. */
  readonly close: (limits: CloseLimits) => Promise<void>
  readonly warn: (message: string) => void
}

export async function shutDown(steps: ShutdownSteps): Promise<void> {
  const { runtime, gracePeriodMs, activities, signal } = steps
  const { clock } = runtime.openWorld()
  const endMs = clock.monotonicMs() + gracePeriodMs
  const serverShares = steps.hasBackup ? SERVER_SHARES.withBackup : SERVER_SHARES.plain
  const shareMs = Math.min(SHARE_MS, gracePeriodMs / 2 / (3 + serverShares))
  const serverMs = serverShares * shareMs
  /** The time until only the server's shares and these others remain. */
  const leftMs = (shares: number): number => Math.max(0, endMs - serverMs - shares * shareMs - clock.monotonicMs())
  const unfinished = new Map<unknown, string>()
  const track = async (what: string, work: Promise<unknown> | undefined): Promise<void> => {
    unfinished.set(work, what)
    await Promise.allSettled([work])
    unfinished.delete(work)
  }

  const jobs = track('running jobs', activities.drain(Number.POSITIVE_INFINITY))
  if (steps.isHandover === true) await within(runtime, leftMs(3) / 2, jobs)
  activities.endStreams(steps.isHandover)
  const hooks = [...steps.drain()].map(async ([{ label }, running]) => track(label, running))
  const drainRequests = async (): Promise<void> => track('HTTP requests', signal?.drained())
  await within(runtime, leftMs(3), Promise.all([jobs, ...hooks]), signal?.hurry)
  // After the hooks, and again after the handler: either may close a server, whose later requests then count too.
  await within(runtime, leftMs(3), drainRequests(), signal?.hurry)
  await steps.awaitHandler(leftMs(3))
  await within(runtime, leftMs(3), drainRequests(), signal?.hurry)
  const abandoned = [...unfinished.values()]

  // Requeueing may use the share of `keepQuorum`: a job that keeps its claim waits for its lease to expire.
  await within(runtime, leftMs(1), activities.drain(0))
  const cleanUpMs = signal?.hurry.aborted === true ? shareMs : Math.max(shareMs, leftMs(1))
  await within(runtime, cleanUpMs, steps.cleanUp())
  const late = [...new Set([...abandoned, ...steps.unfinishedCleanUps()])]
  if (late.length > 0 && signal?.hurry.aborted !== true)
    steps.warn(`the stop waits no longer for ${late.join(' and ')}: gracePeriodMs is ${gracePeriodMs}`)
  await within(runtime, Math.min(shareMs, leftMs(0)), steps.calls.quiet(runtime))

  const closed = steps.close({ keepQuorumMs: leftMs(0), hurry: signal?.hurry })
  // The caller of `stop` may delete the directory next. After a signal, the WAL has all that was acknowledged.
  if (signal === undefined) return closed
  const hasClosed = closed.then(() => true)
  if ((await within(runtime, leftMs(0) + serverMs, hasClosed)) === true || !steps.hasBackup) return undefined
  steps.warn(
    `the stop waits no longer for the last upload, so the archive may lack the latest writes, which the data directory has: gracePeriodMs is ${gracePeriodMs}`,
  )
  signal.fail?.()
  // Node.js prints a warning in a later tick, and the process exits next.
  return sleep(runtime, 0)
}

/** Counts the RPCs of a directory's clients. */
export class CallsInFlight {
  #count = 0
  #onIdle: (() => void) | undefined

  onCallBegin(): void {
    this.#count++
  }

  onCallEnd(): void {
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
