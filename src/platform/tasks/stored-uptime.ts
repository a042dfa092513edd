/**
 * Carries a group's uptime and timers (`uptime.ts`) across elections and restarts. The leader keeps them in memory, on
 * its monotonic clock, and checkpoints them through the log.
 *
 * Guarantees: (1) no timer is older than the time that has really passed: only monotonic clocks advance the uptime, and
 * one leader at a time; (2) nothing is written while no timer runs or changes; (3) a restart of all servers loses five
 * seconds, or at most a tenth of the leader's tenure.
 */
import type { Term } from '../base/index.ts'
import type { Clock, Timer } from '../world/index.ts'
import { timersIn, UptimeTimers, type TimerTable, type Uptime } from './uptime.ts'

const CHECKPOINT_MS = { min: 5_000, max: 600_000 } as const
/** The interval of checkpoints, as a fraction of the leader's tenure and of the shortest running timer. */
const CHECKPOINT_FRACTION = 1 / 10
/** Changes within this time share a checkpoint. */
const BATCH_MS = 1_000
const MAX_CHANGES = 1_000

/** `dueMs` is an uptime. */
export type StoredTimer = { readonly dueMs: number; readonly durationMs: number; readonly note: string }
/** Without a timer, it stops one. */
export type TimerChange = { readonly task: string; readonly key: string; readonly timer: StoredTimer | undefined }
export type UptimeCheckpoint = { readonly uptimeMs: number; readonly changes: readonly TimerChange[] }

export type UptimeLog = {
  /** The sum of the applied checkpoints, and for how long this process has known the last one. */
  readonly read: () => UptimeCheckpoint & { readonly knownForMs: number }
  /** The checkpoint must take effect only in the given term. */
  readonly append: (checkpoint: UptimeCheckpoint, leaderTerm: Term, done: (isApplied: boolean) => void) => void
}

export interface StoredUptime extends Uptime {
  /** Takes this server's term as leader once all earlier terms are applied, and otherwise undefined. */
  turn(leaderTerm: Term | undefined): void
}

export function createStoredUptime(clock: Clock, log: UptimeLog): StoredUptime {
  let leading: { readonly term: Term; readonly tenure: Tenure } | undefined
  return {
    timers: (task) => leading?.tenure.timers(task),
    turn(term) {
      if (leading?.term === term) return
      leading?.tenure.end()
      leading = undefined
      if (term === undefined) return
      leading = { term, tenure: beginTenure(clock, log, term) }
    },
  }
}

type Tenure = Uptime & { end(): void }

function beginTenure(clock: Clock, log: UptimeLog, term: Term): Tenure {
  const stored = log.read()
  const beganMs = clock.monotonicMs()
  const table = tableOf(stored.changes)
  // A longer silence than the interval of checkpoints was an outage, which does not count.
  const firstUptimeMs = stored.uptimeMs + Math.min(stored.knownForMs, checkpointIntervalMs(table, stored.uptimeMs))
  const nowMs = (): number => firstUptimeMs + (clock.monotonicMs() - beganMs)
  const unsaved = new Map<string, Omit<TimerChange, 'timer'>>()
  let state: 'waiting' | 'batching' | 'appending' | 'ended' = 'waiting'
  let next: Timer | undefined

  const schedule = (nextState: 'waiting' | 'batching', delayMs: number): void => {
    next?.cancel()
    state = nextState
    next = Number.isFinite(delayMs) ? clock.setTimer(delayMs, checkpoint) : undefined
  }
  const onChange = (task: string, key: string): void => {
    unsaved.set(`${task}/${key}`, { task, key })
    if (state === 'waiting') schedule('batching', BATCH_MS)
  }
  const onStored = (uptimeMs: number): void => {
    if (unsaved.size > 0) return schedule('batching', BATCH_MS)
    return schedule('waiting', checkpointIntervalMs(table, uptimeMs, clock.monotonicMs() - beganMs))
  }
  const checkpoint = (): void => {
    state = 'appending'
    const uptimeMs = Math.floor(nowMs())
    const batch = Array.from(unsaved).slice(0, MAX_CHANGES)
    for (const [name] of batch) unsaved.delete(name)
    const changes = batch.map(([, { task, key }]) => changeOf(table, task, key))
    log.append({ uptimeMs, changes }, term, (isApplied) => {
      if (state === 'ended') return
      if (isApplied) return onStored(uptimeMs)
      for (const { task, key } of changes) onChange(task, key)
      return schedule('batching', CHECKPOINT_MS.min)
    })
  }

  onStored(stored.uptimeMs)
  return {
    timers: (task) => new UptimeTimers(nowMs, timersIn(table, task), (key) => onChange(task, key)),
    end() {
      state = 'ended'
      next?.cancel()
    },
  }
}

/** Infinity if no timer is still running at this uptime. */
function checkpointIntervalMs(table: TimerTable, uptimeMs: number, tenureMs: number = Infinity): number {
  let shortestMs = Infinity
  for (const timers of table.values())
    for (const { startMs, durationMs } of timers.values())
      if (durationMs > 0 && startMs + durationMs > uptimeMs) shortestMs = Math.min(shortestMs, durationMs)
  if (shortestMs === Infinity) return Infinity
  const intervalMs = Math.min(shortestMs, tenureMs) * CHECKPOINT_FRACTION
  return Math.min(CHECKPOINT_MS.max, Math.max(CHECKPOINT_MS.min, intervalMs))
}

function tableOf(changes: readonly TimerChange[]): TimerTable {
  const table: TimerTable = new Map()
  for (const { task, key, timer } of changes) {
    if (timer === undefined) continue
    const { dueMs, durationMs, note } = timer
    timersIn(table, task).set(key, { startMs: dueMs - durationMs, durationMs, note })
  }
  return table
}

function changeOf(table: TimerTable, task: string, key: string): TimerChange {
  const timer = table.get(task)?.get(key)
  if (timer === undefined) return { task, key, timer }
  const { startMs, durationMs, note } = timer
  return { task, key, timer: { dueMs: Math.max(0, Math.ceil(startMs + durationMs)), durationMs, note } }
}
