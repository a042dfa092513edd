/** The order of a stop, and each step's share of the grace period. */
import type { StopSignal } from '../../../platform/world/index.ts'
import type { Activities } from '../hot-reload/activities.ts'
import type { Runtime } from '../runtime.ts'
import { sleep, waitFor, within } from '../waiting.ts'
import type { Attachment } from './attachment.ts'

/** The end of the grace period, and at most half of it. A third each for requeueing, `keepQuorum` and the server's stop. */
const RESERVE_MS = 3_000
const POLL_MS = 10
/** A request that arrived just before the stop may open its stream afterwards. */
const POLLS_PER_SWEEP = 25

export type ShutdownSteps = {
  readonly runtime: Runtime
  readonly gracePeriodMs: number
  readonly activities: Activities
  readonly attachment: Attachment
  readonly signal: StopSignal | undefined
  /** Calls the application's hooks. Never rejects. */
  readonly drain: () => Promise<unknown>
  /** Closes what jobs and requests have used. Never rejects. */
  readonly cleanUp: () => Promise<unknown>
  readonly hasCalls: () => boolean
  readonly warn: (message: string) => void
}

export async function shutDown(steps: ShutdownSteps): Promise<void> {
  const { runtime, gracePeriodMs, activities, attachment, signal } = steps
  await waitFor(runtime, 'stopping', {}, async ({ world: { clock } }) => {
    const endMs = clock.monotonicMs() + gracePeriodMs
    const shareMs = Math.min(RESERVE_MS, gracePeriodMs / 2) / 3
    const leftMs = (reservedShares: number): number =>
      Math.max(0, endMs - reservedShares * shareMs - clock.monotonicMs())

    const unfinished = new Set<string>()
    const track = (what: string, work: Promise<unknown>): void => {
      unfinished.add(what)
      void work.finally(() => unfinished.delete(what))
    }
    const awaited = (): readonly string[] => [
      ...unfinished,
      ...(signal?.isDrained() === false ? ['HTTP requests'] : []),
    ]
    const untilDrained = async (): Promise<void> => {
      let polls = 0
      do {
        await sleep(runtime, POLL_MS)
        if (++polls % POLLS_PER_SWEEP === 0) activities.endStreams()
      } while (awaited().length > 0 && leftMs(3) > 0 && signal?.hurry.aborted !== true)
    }

    track('running jobs', activities.drain(Number.POSITIVE_INFINITY))
    activities.endStreams()
    track('a hook', steps.drain())
    await untilDrained()
    const abandoned = awaited()
    // Requeueing may use the share of `keepQuorum`: a job that keeps its claim waits for its lease to expire.
    await within(runtime, leftMs(1), activities.drain(0))
    track('a clean-up', steps.cleanUp())
    await untilDrained()
    const late = [...new Set([...abandoned, ...awaited()])]
    if (late.length > 0 && leftMs(3) === 0)
      steps.warn(`the stop waits no longer for ${late.join(' and ')}: gracePeriodMs is ${gracePeriodMs}`)
    const idleByMs = clock.monotonicMs() + Math.min(shareMs, leftMs(2))
    while (steps.hasCalls() && clock.monotonicMs() < idleByMs) await sleep(runtime, POLL_MS)

    const closed = attachment.close(leftMs(1), signal?.hurry)
    // The caller of `stop` may delete the directory next. After a signal, the WAL has all that was acknowledged.
    await (signal === undefined ? closed : within(runtime, Math.max(leftMs(0), shareMs), closed))
  })
}
