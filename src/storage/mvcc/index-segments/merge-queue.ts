/**
 * The merges that a space's segments await, and when they run. Writers pay for them, as in SQLite's FTS5, so that segments cannot
 * pile up under load, and idle time finishes them. Nothing here is stored or replicated: a crash only forgets a merge.
 */
import type { EngineWriter } from '../../engine/index.ts'
import type { SegmentLimits } from './limits.ts'
import type { Steps } from './merge.ts'
import type { Segment } from './segment.ts'

export type Merge = {
  readonly tier: number
  /** It returns the function that swaps its inputs for its output. */
  readonly steps: Steps<(writer: EngineWriter) => void>
}

/** So many segments of one tier merge into one of the next. */
const FAN_IN = 4
/** A byte is merged about once in each tier. */
const WORK_PER_WRITTEN_BYTE = 10
/** Of one engine batch, which other calls wait for. */
const MAX_PAID_STEPS = 16

export class MergeQueue {
  /** By tier, and oldest first. Small merges overtake a large one, and only one of each tier holds memory. */
  readonly #tiers: Set<Merge>[] = []
  readonly #stepWork: number
  #owedWork = 0

  constructor({ stepWork }: SegmentLimits) {
    this.#stepWork = stepWork
  }

  hasWork(): boolean {
    return this.#next() !== undefined
  }

  add(merge: Merge): void {
    while (this.#tiers.length <= merge.tier) this.#tiers.push(new Set())
    this.#tiers[merge.tier]?.add(merge)
  }

  remove(merge: Merge): void {
    this.#tiers[merge.tier]?.delete(merge)
  }

  onWritten(sizeBytes: number): void {
    this.#owedWork += WORK_PER_WRITTEN_BYTE * sizeBytes
  }

  /** Call at the end of an engine batch. */
  pay(writer: EngineWriter): void {
    if (this.#owedWork <= 0) return
    this.#work(writer, Math.min(this.#owedWork, MAX_PAID_STEPS * this.#stepWork))
  }

  step(writer: EngineWriter): void {
    this.#work(writer, this.#stepWork)
  }

  #work(writer: EngineWriter, wanted: number): void {
    let done = 0
    for (let merge = this.#next(); merge !== undefined && done < wanted; merge = this.#next()) {
      const step = merge.steps.next()
      if (step.done !== true) {
        done += step.value
        continue
      }
      this.remove(merge)
      step.value(writer)
    }
    this.#owedWork = this.hasWork() ? Math.max(0, this.#owedWork - done) : 0
  }

  #next(): Merge | undefined {
    for (const merges of this.#tiers) for (const merge of merges) return merge
    return undefined
  }
}

export type MergePlan = { readonly tier: number; readonly inputs: readonly Segment[] }

/** Tiered merging of the segments that no merge has taken. One whose entries are mostly dead is rewritten even alone. */
export function planMerges(
  idle: readonly Segment[],
  { inlineBytes, mergedBytes }: SegmentLimits,
): readonly MergePlan[] {
  const isMostlyDead = ({ deadCount, shape }: Segment): boolean => 2 * deadCount > shape.entryCount
  if (idle.length < FAN_IN && !idle.some(isMostlyDead)) return []
  const liveBytesOf = ({ deadCount, shape }: Segment): number => shape.sizeBytes * (1 - deadCount / shape.entryCount)
  const tierOf = (segment: Segment): number =>
    Math.max(0, Math.floor(Math.log(liveBytesOf(segment) / inlineBytes) / Math.log(FAN_IN)))
  const plans: MergePlan[] = []
  const waiting = new Map<number, Segment[]>()
  for (const segment of idle) {
    if (liveBytesOf(segment) * FAN_IN > mergedBytes) continue
    const tier = tierOf(segment)
    const inputs = [...(waiting.get(tier) ?? []), segment]
    if (inputs.length === FAN_IN) plans.push({ tier, inputs })
    waiting.set(tier, inputs.length === FAN_IN ? [] : inputs)
  }
  const alone = idle.filter((segment) => isMostlyDead(segment) && !plans.some(({ inputs }) => inputs.includes(segment)))
  return [...plans, ...alone.map((segment) => ({ tier: tierOf(segment), inputs: [segment] }))]
}
