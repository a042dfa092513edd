/**
 * The clock of maintenance. A wall clock may be wrong and delete data early, and a process may never run for as long as
 * a retention. So tasks set named timers on a group's uptime, which `stored-uptime.ts` carries across restarts.
 */
import type { Clock } from '../world/index.ts'

/** Keeps an infinite duration encodable. About 9,000 years. */
const MAX_DURATION_MS = 2 ** 48

export interface Uptime {
  /**
   * The timers of one task, or undefined if another server keeps them. Ask again at each step. The name is stored, so
   * keep it stable.
   */
  timers(task: string): UptimeTimers | undefined
}

export type UptimeTimer = {
  readonly startMs: number
  /** How long its task waits. Beyond that, its age may stand still across restarts. */
  readonly durationMs: number
  /** What the task needs to resume, such as a scan's cursor. */
  readonly note: string
}

/** Timers by key. They are polled, and stay until they are stopped. A crash may undo the latest changes. */
export class UptimeTimers {
  readonly #nowMs: () => number
  readonly #onChange: (key: string) => void
  readonly #timers: Map<string, UptimeTimer>

  constructor(nowMs: () => number, timers: Map<string, UptimeTimer>, onChange: (key: string) => void) {
    this.#nowMs = nowMs
    this.#timers = timers
    this.#onChange = onChange
  }

  keys(): string[] {
    return Array.from(this.#timers.keys())
  }

  /** At most the time that has really passed since its start. */
  ageMs(key: string): number | undefined {
    const timer = this.#timers.get(key)
    return timer && this.#nowMs() - timer.startMs
  }

  note(key: string): string | undefined {
    return this.#timers.get(key)?.note
  }

  /** Starts or restarts a timer. `ageMs` is the part of the duration that has already passed. */
  start(key: string, durationMs: number, ageMs: number = 0): void {
    const boundedMs = Math.min(Math.ceil(durationMs), MAX_DURATION_MS)
    this.#set(key, { startMs: this.#nowMs() - Math.min(ageMs, boundedMs), durationMs: boundedMs, note: '' })
  }

  /** Returns a timer's age, and first starts it if it is missing. */
  wait(key: string, durationMs: number): number {
    const ageMs = this.ageMs(key) ?? 0
    // An operator may have lengthened the period since.
    const isLongEnough = (this.#timers.get(key)?.durationMs ?? -1) >= Math.min(durationMs, MAX_DURATION_MS)
    if (!isLongEnough) this.start(key, durationMs, ageMs)
    return ageMs
  }

  /** Keeps a note, in a timer that waits for nothing. */
  save(key: string, note: string): void {
    if (this.note(key) !== note) this.#set(key, { startMs: this.#nowMs(), durationMs: 0, note })
  }

  stop(key: string): void {
    if (this.#timers.delete(key)) this.#onChange(key)
  }

  /** Stops all other timers. */
  keepOnly(keys: Iterable<string>): void {
    if (this.#timers.size === 0) return
    const kept = new Set(keys)
    for (const key of this.#timers.keys()) if (!kept.has(key)) this.stop(key)
  }

  #set(key: string, timer: UptimeTimer): void {
    this.#timers.set(key, timer)
    this.#onChange(key)
  }
}

/** Timers by task and key. */
export type TimerTable = Map<string, Map<string, UptimeTimer>>

export function timersIn(table: TimerTable, task: string): Map<string, UptimeTimer> {
  const timers = table.get(task) ?? new Map<string, UptimeTimer>()
  table.set(task, timers)
  return timers
}

/** An uptime whose timers end with the process. */
export function processUptime(clock: Pick<Clock, 'monotonicMs'>, table: TimerTable = new Map()): Uptime {
  const nowMs = (): number => clock.monotonicMs()
  return { timers: (task) => new UptimeTimers(nowMs, timersIn(table, task), () => undefined) }
}
