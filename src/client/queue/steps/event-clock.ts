/**
 * A run's event time: the time at which a prompt worker would be where this one is. Behind a backlog it lags. It advances at
 * the real rate while steps work, and jumps to each event and deadline that the run takes, as in a discrete-event simulation.
 * What has happened after it is held back for that work (STEP-21).
 */
import type { StepRecord } from './format.ts'

/** When a wait's outcome has happened. */
export type Occurrence = {
  /** Orders it against timers. It is 0 for an event that is in time for all of them. */
  readonly atMs: number
  /** Orders it against events. It is 0 for a timer. */
  readonly revision: number
  /** The event time from which its branch continues. */
  readonly eventMs: number
}

/** The servers date a revision to about a second, so a smaller lag means nothing. */
const MIN_LAG_MS = 1_000

export type WrittenStep = { readonly record: StepRecord; readonly revision: number }

export const eventTimeOf = ({ eventMs, endedMs, startedMs }: StepRecord): number => eventMs ?? endedMs ?? startedMs

/** The event time at which a run has stopped, and the real time of its last outcome. */
function resumptionOf(steps: readonly WrittenStep[], nowMs: number): { eventMs: number; outcomeMs: number } {
  const outcomes = steps.filter(({ record }) => record.order !== undefined)
  const last = outcomes.toSorted((a, b) => a.revision - b.revision).at(-1)
  const resets = steps.filter(({ record, revision }) => record.isReset === true && revision > (last?.revision ?? 0))
  const earliestOf = (some: readonly WrittenStep[]): number =>
    some.reduce((ms, { record }) => Math.min(ms, eventTimeOf(record)), nowMs)
  if (resets.length > 0) return { eventMs: earliestOf(resets), outcomeMs: nowMs }
  // The time that a job has spent in the dead-letter queue is no backlog.
  const hasDied = steps.some(({ record }) => record.state === 'failed' && record.order === undefined)
  if (hasDied) return { eventMs: nowMs, outcomeMs: nowMs }
  if (last === undefined) return { eventMs: earliestOf(steps), outcomeMs: 0 }
  // An undo or a restore writes the steps in another order.
  const latestOf = (timeOf: (record: StepRecord) => number): number =>
    outcomes.reduce((ms, { record }) => Math.max(ms, timeOf(record)), 0)
  return { eventMs: Math.min(nowMs, latestOf(eventTimeOf)), outcomeMs: latestOf(({ endedMs = 0 }) => endedMs) }
}

export class EventClock {
  readonly #wallMs: () => number
  readonly #resumedMs: number
  #lagMs: number
  /** The event time of the last event or deadline that the run has taken, and the real time at which it did. */
  #cause: { readonly eventMs: number; readonly outcomeMs: number }

  constructor(wallMs: () => number, steps: readonly WrittenStep[]) {
    this.#wallMs = wallMs
    this.#resumedMs = wallMs()
    this.#cause = resumptionOf(steps, this.#resumedMs)
    this.#lagMs = this.#resumedMs - this.#cause.eventMs
  }

  nowMs(): number {
    return this.#wallMs() - this.#lagMs
  }

  isLagging(): boolean {
    return this.#lagMs > MIN_LAG_MS
  }

  advanceTo(eventMs: number): void {
    const outcomeMs = this.#wallMs()
    this.#lagMs = Math.max(0, Math.min(this.#lagMs, outcomeMs - eventMs))
    this.#cause = { eventMs: outcomeMs - this.#lagMs, outcomeMs }
  }

  /** What to store with an outcome, so that the next attempt resumes in event time. */
  fieldFor(occurrence: Occurrence | undefined): Pick<StepRecord, 'eventMs'> {
    const eventMs = Math.floor(Math.max(this.nowMs(), occurrence?.eventMs ?? 0))
    return this.#wallMs() - eventMs > MIN_LAG_MS ? { eventMs } : {}
  }

  /** How much longer the outcome of a wait that began at `startedMs` yields to the steps that work. */
  holdMs({ eventMs }: Occurrence, startedMs: number): number {
    const cause = this.#cause
    const precedesWait = eventMs <= startedMs
    // A timer that has started together with a step limits that step in real time, whatever the lag.
    const hasCause = startedMs < cause.outcomeMs
    const wasMissed = startedMs <= cause.eventMs + MIN_LAG_MS || eventMs <= this.#resumedMs
    return precedesWait || (hasCause && wasMissed) ? Math.max(0, eventMs - this.nowMs()) : 0
  }
}
