/**
 * An attempt's position among the stored outcomes. It tells a call that an earlier attempt has made from one that a deploy
 * has added, and numbers new outcomes so that the next replay delivers them in the same order.
 */
import { isDecision, type StepRecord } from './format.ts'

/** How long a replay waits for the call of the next stored outcome: for other I/O, or if the step seems to be removed. */
const GAP_MS = { delayed: 10_000, removed: 1_000 } as const

type GapCause = keyof typeof GAP_MS
type ReplayNotes = Pick<StepRecord, 'concurrent' | 'passed'>

export class Replay {
  readonly #records: ReadonlyMap<string, StepRecord>
  /** The orders of the stored outcomes that the handler has yet to get, lowest first. */
  readonly #ahead: Map<string, number>
  readonly #listed: ReadonlySet<string>
  readonly #unlisted = new Set<string>()
  #passed: readonly string[] = []
  #lastOrder = -1
  #endOrder: number
  #insertions = 0
  readonly #gapMs: Record<GapCause, number> = { ...GAP_MS }

  constructor(records: ReadonlyMap<string, StepRecord>) {
    const all = [...records.values()]
    const passed = new Set(all.flatMap((record) => record.passed ?? []))
    const outcomes = [...records].flatMap(([name, { order }]) => (order === undefined ? [] : [[name, order] as const]))
    outcomes.sort(([, a], [, b]) => a - b)
    this.#records = records
    this.#ahead = new Map(outcomes.filter(([name]) => !passed.has(name)))
    this.#listed = new Set(all.flatMap((record) => record.concurrent ?? []))
    this.#endOrder = Math.floor(outcomes.at(-1)?.[1] ?? -1) + 1
  }

  /** The order of the next stored outcome. Undefined once the replay has ended. */
  expected(): number | undefined {
    return this.#ahead.values().next().value
  }

  /** The step that has this outcome. */
  expectedName(): string | undefined {
    return this.#ahead.keys().next().value
  }

  /** Whether an earlier attempt has made this call at the end of its replay. */
  isResumed(name: string): boolean {
    const record = this.#records.get(name)
    return this.#listed.has(name) || (record !== undefined && record.isInserted !== true)
  }

  onCalled(name: string): void {
    if (!this.#listed.has(name)) this.#unlisted.add(name)
  }

  onDelivered(name: string, order: number): void {
    this.#unlisted.delete(name)
    this.#lastOrder = Math.max(this.#lastOrder, order)
    if (this.#ahead.delete(name)) this.#insertions = 0
  }

  onInterrupted(name: string): void {
    this.#unlisted.delete(name)
    if (this.#ahead.delete(name)) this.#passed = [...this.#passed, name]
  }

  nextOrder(): number {
    const expected = this.expected()
    if (expected === undefined) return this.#endOrder++
    // Halving the distance each time would use up a number's precision after forty insertions.
    return this.#lastOrder + (expected - this.#lastOrder) / (2 + this.#insertions++)
  }

  /** What to store with the outcome of `name`. */
  notesFor(name: string): ReplayNotes {
    const concurrent = this.#ahead.size > 0 ? [] : [...this.#unlisted].filter((other) => other !== name)
    return { ...(concurrent.length > 0 && { concurrent }), ...(this.#passed.length > 0 && { passed: this.#passed }) }
  }

  onStored({ concurrent = [], passed = [] }: ReplayNotes): void {
    for (const name of concurrent) this.#unlisted.delete(name)
    this.#passed = this.#passed.slice(passed.length)
  }

  /** How long to wait for the expected call, while the `pending` ones are held back. */
  gapMs(pending: readonly string[]): number {
    return this.#gapMs[this.#causeOfGap(pending)]
  }

  /** Gives up on the stored outcomes before the first pending one, and returns their names. */
  passGap(pending: readonly string[]): readonly string[] {
    // A step that was removed from a loop leaves a gap in each turn.
    this.#gapMs[this.#causeOfGap(pending)] /= 2
    const missing: string[] = []
    for (const name of this.#ahead.keys()) {
      if (pending.includes(name)) break
      missing.push(name)
      this.#ahead.delete(name)
    }
    this.#passed = [...this.#passed, ...missing]
    return missing
  }

  /** A call that first came after the missing outcome shows that the handler has moved beyond it. */
  #causeOfGap(pending: readonly string[]): GapCause {
    const [missing = ''] = this.#ahead.keys()
    const { endedMs = Infinity, concurrent = [] } = this.#records.get(missing) ?? {}
    const cameLater = (name: string): boolean => {
      const record = this.#records.get(name)
      return record !== undefined && !isDecision(record) && !concurrent.includes(name) && record.startedMs >= endedMs
    }
    return pending.some(cameLater) ? 'removed' : 'delayed'
  }
}
