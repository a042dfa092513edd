/**
 * Repeated (cron) jobs. Every application instance runs the same schedule, yet each tick yields one job: the push is a
 * compare-and-swap on the last recorded tick. All instances thus follow one chain of ticks, even for relative
 * schedules.
 *
 * The first instance records its start time. After downtime, the first instance back catches up on the last missed
 * tick.
 */
import type { ClusterTime } from '../../primitives/cluster-time.ts'
import type { ClientEnvironment } from '../../wait-scope.ts'
import type { Entry } from '../../keys/entry.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { ErrorReporter } from '../../background-errors.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls.ts'
import { beginText, finalTickText, isFinalTick, timeText, type Records } from '../key-layout.ts'
import { lastTick, LATE_MS, tickOf, type Schedule, type TickAfter } from './schedule.ts'
import { setTickTimer } from './tick-timer.ts'

/** This client's part in pushing a repeated job. */
export interface Repetition {
  /** Stops scheduling on this client. Other clients that repeat the same job continue. */
  stop(): void
}

export type Repeating = {
  readonly client: StoreCalls
  readonly records: Records
  readonly world: ClientEnvironment
  readonly closed: AbortSignal
  readonly time: ClusterTime
  /** Builds the operation that pushes the job for the tick at `atMs`. */
  readonly jobAt: (atMs: number) => Operation<unknown>
  /** The catch-up window: missed ticks older than this are skipped. */
  readonly catchUpMs: number
  readonly trouble: ErrorReporter
}

/** A repeated job's stored state, with each key's mod revision (0 if missing). */
type TickState = {
  /** The scheduled time of the last pushed job or, before the first, the time at which the schedule started. */
  readonly lastMs: number | undefined
  readonly lastAt: number
  /** Whether the schedule that pushed the last job had no further tick. */
  readonly hasEnded: boolean
  /** The repeated job's next scheduled time, published for operators and alerts. */
  readonly nextMs: number | undefined
  readonly nextAt: number
}

/** Retry delay after a failure to push a repeated job. */
const RETRY_MS = 1_000

export function repeatJob(repeating: Repeating, name: string, schedule: Schedule): Repetition {
  const { world, closed, time, trouble, catchUpMs } = repeating
  const { clock } = world
  const tickAfter = tickOf(schedule, world)
  // Evaluate the schedule once, so that an invalid one throws to the caller.
  tickAfter(time.wallMs())
  const stopping = new AbortController()
  const { signal } = stopping
  let timer: { cancel(): void } | undefined
  let wake = (): void => undefined
  const stop = (): void => {
    stopping.abort()
    timer?.cancel()
    unsubscribe()
    wake()
  }
  const unsubscribe = world.signals.on(closed, stop)
  const sleep = async (ms: number): Promise<void> =>
    new Promise((resolve) => {
      wake = resolve
      timer = setTickTimer(clock, ms, resolve)
    })
  const persist = async (step: () => Promise<void>): Promise<void> => {
    while (!signal.aborted) {
      try {
        await step()
        return trouble.recovered()
      } catch (error) {
        if (signal.aborted) return
        trouble.report(error)
        await sleep(RETRY_MS)
      }
    }
  }
  const run = async (): Promise<void> => {
    await persist(async () => time.synced())
    const beganMs = time.wallMs()
    let noted: TickState | undefined
    let awaitedMs: number | undefined
    while (!signal.aborted) {
      await persist(async () => {
        noted ??= await read(repeating, name)
        const nowMs = time.wallMs()
        const lastMs = lastOf(noted, nowMs, beganMs - catchUpMs)
        const fromMs = skipUnscheduled(tickAfter, noted, lastMs, Math.min(beganMs, nowMs))
        const isDue = awaitedMs !== undefined && awaitedMs <= nowMs
        const atMs = isDue ? awaitedMs : nextOf(tickAfter, fromMs, nowMs, catchUpMs)
        if (atMs === undefined) return stop()
        if (atMs <= nowMs) {
          awaitedMs = undefined
          noted = await add(repeating, name, noted, { atMs, nextMs: tickAfter(atMs) })
          return undefined
        }
        noted = await announce(repeating, name, noted, { beganMs, atMs })
        // Sleep until the next run only if its stored time matches: another instance may have advanced the schedule.
        awaitedMs = noted.nextMs === Math.ceil(atMs) ? atMs : undefined
        if (awaitedMs !== undefined) await sleep(Math.max(0, atMs - time.wallMs()))
        return undefined
      })
    }
  }
  if (closed.aborted) stop()
  else void run()
  return { stop }
}

/**
 * The time from which to find a repeated job's next run. Ignores a stored last run in the future, written by an
 * instance with a fast clock, which would stall the schedule.
 */
function lastOf({ lastMs }: TickState, nowMs: number, earliestMs: number): number {
  return lastMs === undefined || lastMs > nowMs + LATE_MS ? nowMs : Math.max(lastMs, Math.min(nowMs, earliestMs))
}

/**
 * Moves `fromMs` past the ticks that were never scheduled. A tick from before this instance began was missed only if the
 * announced one was, and that is a tick of this schedule. Otherwise the schedule has changed, and starts at `beganMs`.
 */
function skipUnscheduled(tickAfter: TickAfter, noted: TickState, fromMs: number, beganMs: number): number {
  const { lastMs, nextMs, hasEnded } = noted
  if (lastMs === undefined || fromMs >= beganMs) return fromMs
  const firstMs = tickAfter(fromMs)
  if (firstMs === undefined || firstMs > beganMs) return fromMs
  // Nothing is announced after a schedule's end, nor by clients before 0.3.0.
  if (nextMs === undefined || nextMs <= lastMs) return hasEnded ? beganMs : fromMs
  const leadsToAnnounced = (afterMs: number): boolean => Math.ceil(tickAfter(afterMs) ?? 0) === nextMs
  if (leadsToAnnounced(lastMs)) return fromMs
  return nextMs <= beganMs && leadsToAnnounced(nextMs - 1) ? Math.max(fromMs, nextMs - 1) : beganMs
}

/**
 * Returns the scheduled time of the next job to push after `fromMs`. It is in the past if a run was missed. Ticks that are
 * not late are all pushed; of late ones, only the last.
 */
function nextOf(tickAfter: TickAfter, fromMs: number, nowMs: number, catchUpMs: number): number | undefined {
  const lateMs = nowMs - LATE_MS
  const first = tickAfter(fromMs)
  if (first === undefined || first > lateMs) return first
  const next = tickAfter(lateMs)
  if (next !== undefined && next <= nowMs) return next
  return lastTick(tickAfter, Math.max(fromMs, nowMs - catchUpMs), lateMs) ?? next
}

/** Deletes a repeated job's stored state. Resolves with false if there is none. */
export async function deleteRepeated(
  client: StoreCalls,
  { ticks, next }: Records,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  const { results } = await commitUnconditionally(client, [ticks.op.delete(name), next.op.delete(name)], options)
  return results.some(({ deleted }) => deleted > 0)
}

async function read({ client, records: { ticks, next } }: Repeating, name: string): Promise<TickState> {
  const { results } = await commitUnconditionally(client, [ticks.op.get(name), next.op.get(name)])
  return notedIn(results)
}

function notedIn([last, next]: readonly (Entry<string> | undefined)[]): TickState {
  const timeOf = (entry: Entry<string> | undefined): number | undefined =>
    Number(entry?.value) >= 0 ? Number(entry?.value) : undefined
  return {
    lastMs: timeOf(last),
    lastAt: last?.modRevision ?? 0,
    hasEnded: isFinalTick(last?.value ?? ''),
    nextMs: timeOf(next),
    nextAt: next?.modRevision ?? 0,
  }
}

/**
 * Pushes the job for one scheduled time, unless another instance did first. Resolves with the schedule's stored state.
 */
async function add(
  repeating: Repeating,
  name: string,
  noted: TickState,
  { atMs, nextMs }: { readonly atMs: number; readonly nextMs: number | undefined },
): Promise<TickState> {
  const { ticks, next } = repeating.records
  const advance =
    nextMs === undefined
      ? [ticks.op.put(name, finalTickText(atMs)), next.op.delete(name)]
      : [ticks.op.put(name, timeText(atMs)), next.op.put(name, timeText(nextMs))]
  return write(repeating, name, noted, [...advance, repeating.jobAt(atMs)])
}

/**
 * Publishes a repeated job's next run time for operators and alerts; the first instance also records when the schedule
 * started. Resolves with the schedule's stored state.
 */
async function announce(
  repeating: Repeating,
  name: string,
  noted: TickState,
  { beganMs, atMs }: { readonly beganMs: number; readonly atMs: number },
): Promise<TickState> {
  const { ticks, next } = repeating.records
  if (noted.lastMs !== undefined && noted.nextMs === Math.ceil(atMs)) return noted
  const begin = noted.lastMs === undefined ? [ticks.op.put(name, beginText(beganMs))] : []
  return write(repeating, name, noted, [...begin, next.op.put(name, timeText(atMs))])
}

/** Compare-and-swap on a repeated job's stored last and next run times, which it re-reads in the same transaction. */
async function write(
  { client, records: { ticks, next } }: Repeating,
  name: string,
  { lastAt, nextAt }: TickState,
  operations: readonly Operation<unknown>[],
): Promise<TickState> {
  const notes = [ticks.op.get(name), next.op.get(name)] as const
  const { results } = await client
    .txn()
    .if(ticks.when(name).modRevision.equals(lastAt), next.when(name).modRevision.equals(nextAt))
    .do(...operations, ...notes)
    .else(...notes)
    .commit()
  return notedIn(results.slice(-notes.length) as readonly (Entry<string> | undefined)[])
}
