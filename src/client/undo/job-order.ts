/**
 * Returns the jobs of a packed queue in the order of their ids. Steps come in key order, in which the cursor and the
 * batches precede `jobs/`, and the segments follow it. So the jobs of the former wait, and the segments are read early.
 */
import { fromLatin1, latin1 } from '../../platform/base/index.ts'
import type { KeyName, Snapshots, Versions } from './snapshots.ts'
import type { UndoStep } from './step.ts'

type StepsOf = (difference: Versions) => Promise<readonly UndoStep[]>

/** A queue whose keys the plan is passing. */
type Merge = {
  readonly prefix: KeyName
  /** The steps that wait for jobs with smaller ids, by id. */
  readonly pending: { readonly id: string; readonly step: UndoStep }[]
  /** The second scan of the segments that differ, and the first that it has not planned. */
  segments?: { readonly scan: AsyncIterator<Versions, undefined>; next: Versions | undefined }
  /** The last key that it has planned. */
  plannedThrough: KeyName
}

/** Bounds the cache of keys while many segments precede one job. */
const MAX_CACHED_SEGMENTS = 64
/** Sorts after the position that follows a segment's name in an id. */
const AFTER_POSITIONS = 'g'

export class JobOrder {
  readonly #snapshots: Snapshots
  readonly #stepsOf: StepsOf
  readonly #merges = new Map<KeyName, Merge>()

  constructor(snapshots: Snapshots, stepsOf: StepsOf) {
    this.#snapshots = snapshots
    this.#stepsOf = stepsOf
  }

  /** Takes the differences in key order, and yields the steps that are due. */
  async *add(difference: Versions): AsyncGenerator<UndoStep> {
    const name = latin1(difference.key)
    for (const merge of this.#merges.values()) {
      if (name >= `${merge.prefix}segments0`) yield* this.#close(merge)
      else if (name.startsWith(`${merge.prefix}segments/`) && name <= merge.plannedThrough) return
    }
    yield* this.#defer(await this.#stepsOf(difference))
    for (const merge of this.#merges.values()) {
      const [id, segment] = [restOf(name, `${merge.prefix}jobs/`), restOf(name, `${merge.prefix}segments/`)]
      if (id !== undefined) yield* this.#planThrough(merge, id)
      if (segment !== undefined) yield* release(merge, segment + AFTER_POSITIONS)
    }
  }

  /** Yields the steps that still wait after the last difference. */
  *finish(): Generator<UndoStep> {
    for (const merge of this.#merges.values()) yield* this.#close(merge)
  }

  #close({ prefix, pending }: Merge): readonly UndoStep[] {
    this.#merges.delete(prefix)
    return pending.map(({ step }) => step)
  }

  /** Keeps the steps that make a job of a packed queue ready, and returns the others. */
  #defer(steps: readonly UndoStep[]): readonly UndoStep[] {
    const others: UndoStep[] = []
    for (const step of steps) {
      const job = readyJobOf(step)
      if (job === undefined) {
        others.push(step)
        continue
      }
      const { prefix, id } = job
      const merge = this.#merges.get(prefix) ?? { prefix, pending: [], plannedThrough: '' }
      this.#merges.set(prefix, merge)
      merge.pending.splice(merge.pending.findLastIndex((other) => other.id <= id) + 1, 0, { id, step })
    }
    return others
  }

  async *#planThrough(merge: Merge, id: string): AsyncGenerator<UndoStep> {
    const prefix = `${merge.prefix}segments/`
    if (merge.segments === undefined) {
      const scan = this.#snapshots.differences(fromLatin1(prefix))[Symbol.asyncIterator]()
      merge.segments = { scan, next: ((await scan.next()) as IteratorResult<Versions, undefined>).value }
    }
    const { segments } = merge
    for (let count = 1; segments.next !== undefined; count++) {
      const name = latin1(segments.next.key)
      const segment = name.slice(prefix.length)
      if (segment > id) break
      if (count % MAX_CACHED_SEGMENTS === 0) this.#snapshots.clearCache()
      yield* this.#defer(await this.#stepsOf(segments.next))
      merge.plannedThrough = name
      segments.next = (await segments.scan.next()).value
      if (!id.startsWith(segment)) yield* release(merge, segment + AFTER_POSITIONS)
    }
    yield* release(merge, id)
  }
}

const restOf = (name: KeyName, prefix: KeyName): string | undefined =>
  name.startsWith(prefix) ? name.slice(prefix.length) : undefined

function release({ pending }: Merge, throughId: string): readonly UndoStep[] {
  const end = pending.findIndex(({ id }) => id > throughId)
  return pending.splice(0, end < 0 ? pending.length : end).map(({ step }) => step)
}

function readyJobOf(step: UndoStep): { readonly prefix: KeyName; readonly id: string } | undefined {
  if (step.type === 'skip' || step.queue?.isPacked !== true) return undefined
  const { prefix } = step.queue
  const [id] = step.changes.flatMap(({ key, old }) => (old && restOf(latin1(key), `${prefix}jobs/`)) ?? [])
  return id === undefined ? undefined : { prefix, id }
}
