/** The cuts that are not archived yet (pure). Each holds its difference from the one before, so none can just be left out. */
import type { GroupId } from '../../platform/base/index.ts'
import type { ArchivedLog } from '../../protocol/wire/index.ts'

/** About 17 minutes of writes. Later moments of an outage become a hole. */
export const MAX_PENDING_CUTS = 10_000

export type Cut = {
  /** Counts the cuts of this process. */
  readonly serial: number
  /** Its wall time, and the monotonic time of the oldest write that it adds. */
  readonly atMs: number
  readonly sinceMs: number
  /** The wall time of the first cut that was merged into this one. */
  readonly holeFromMs: number | undefined
  /** The logs that have changed. Undefined stands for a replica that has left. */
  readonly logs: Map<GroupId, ArchivedLog | undefined>
  /** The chunks that have changed, by path, and whether each exists. */
  readonly chunks: Map<string, boolean>
  readonly isAlone: boolean
  /** What this process had appended to the WAL. */
  readonly appendedBytes: number
}

/** What can no longer be uploaded. */
export type Losses = {
  readonly isChunkLost: (path: string) => boolean
  readonly isLogLost: (log: ArchivedLog) => boolean
}

/** Gives up the moment of `earlier`, whose maps it reuses. */
function merge(earlier: Cut | undefined, later: Cut): Cut {
  if (earlier === undefined) return later
  const { logs, chunks, sinceMs, atMs, holeFromMs = atMs } = earlier
  for (const [group, log] of later.logs) logs.set(group, log)
  for (const [path, exists] of later.chunks) chunks.set(path, exists)
  return { ...later, logs, chunks, sinceMs, holeFromMs }
}

export class PendingCuts {
  readonly #maxCuts: number
  #cuts: Cut[] = []
  /** Dropped cuts that had no successor. The next one takes over their changes. */
  #dropped: Cut | undefined

  constructor(maxCuts: number = MAX_PENDING_CUTS) {
    this.#maxCuts = maxCuts
  }

  get cuts(): readonly Cut[] {
    return this.#cuts
  }

  get needsCut(): boolean {
    return this.#dropped !== undefined
  }

  get sinceMs(): number | undefined {
    return (this.#cuts[0] ?? this.#dropped)?.sinceMs
  }

  push(cut: Cut): void {
    const whole = merge(this.#dropped, cut)
    this.#dropped = undefined
    this.#cuts.push(this.#cuts.length >= this.#maxCuts ? merge(this.#cuts.pop(), whole) : whole)
  }

  /** Removes the oldest cuts, to archive them. */
  take(count: number): readonly Cut[] {
    return this.#cuts.splice(0, count)
  }

  putBack(cuts: readonly Cut[]): void {
    this.#cuts = [...cuts, ...this.#cuts]
  }

  /** Keeps only the newest moment. */
  collapse(): void {
    const [first, ...later] = this.#cuts
    if (first !== undefined) this.#cuts = [later.reduce(merge, first)]
  }

  /** Drops each cut whose state needs something that is lost. */
  dropNeeding({ isChunkLost, isLogLost }: Losses): void {
    const missing = new Set<string | GroupId>()
    const note = (what: string | GroupId, isMissing: boolean): unknown =>
      isMissing ? missing.add(what) : missing.delete(what)
    const kept: Cut[] = []
    let dropped: Cut | undefined
    for (const cut of this.#cuts) {
      for (const [path, exists] of cut.chunks) note(path, exists && isChunkLost(path))
      for (const [group, log] of cut.logs) note(group, log !== undefined && isLogLost(log))
      dropped = merge(dropped, cut)
      if (missing.size > 0) continue
      kept.push(dropped)
      dropped = undefined
    }
    this.#cuts = kept
    this.#dropped = this.#dropped === undefined ? dropped : merge(dropped, this.#dropped)
  }

  /** Whether any cut adds this chunk. */
  adds(path: string): boolean {
    return this.#cuts.some(({ chunks }) => chunks.get(path) === true)
  }
}
