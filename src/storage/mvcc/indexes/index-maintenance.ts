/** The work on indexes that each replica does at its own pace, outside the log: merges, the removal of garbage, and purges. */
import type { SpaceId } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../engine/index.ts'
import type { Work } from '../time-slice.ts'
import type { FieldIndex } from './field-index.ts'
import { IndexGarbage } from './index-garbage.ts'
import type { SegmentHost } from '../index-segments/segment-set.ts'

export class IndexMaintenance {
  readonly garbage: IndexGarbage
  readonly #host: SegmentHost
  readonly #indexes: () => readonly FieldIndex[]
  readonly #revision: () => number
  #purge: Work<void> | undefined
  #purgedRevision = 0

  constructor(host: SegmentHost, space: SpaceId, indexes: () => readonly FieldIndex[], revision: () => number) {
    this.garbage = new IndexGarbage(host.reader, space, indexes)
    this.#host = host
    this.#indexes = indexes
    this.#revision = revision
  }

  hasWork(): boolean {
    return this.#purge !== undefined || this.#host.merges.hasWork() || this.garbage.hasWork()
  }

  /** Takes about a millisecond, in an engine batch. Returns true once nothing is left. */
  step(writer: EngineWriter): boolean {
    if (this.#purge?.next().done === true) this.#purge = undefined
    this.#host.merges.step(writer)
    this.garbage.step(writer)
    return !this.hasWork()
  }

  /** Rewrites every segment with a dead entry, which still has its record's key, fields and words. An erasure needs that. */
  beginPurge(): void {
    if (this.#hasSegments()) this.#purge = this.#purgeTo(this.#revision())
  }

  isPurging(): boolean {
    return this.#purge !== undefined
  }

  /** No segment has anything left of the versions that were superseded up to this revision. */
  purgedRevision(): number {
    return this.#hasSegments() ? this.#purgedRevision : this.#revision()
  }

  #hasSegments(): boolean {
    return this.#indexes().some(({ segments }) => segments !== undefined)
  }

  *#purgeTo(revision: number): Work<void> {
    for (const { segmentSet } of this.#indexes()) if (segmentSet !== undefined) yield* segmentSet.purge()
    while (this.garbage.hasWork()) yield
    this.#purgedRevision = revision
  }
}
