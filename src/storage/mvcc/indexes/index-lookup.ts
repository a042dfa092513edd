/** Finds the indexes that may cover a key. Those of tables, which are most, are found by the key's second segment. */
import { groupBy } from '../../../platform/base/index.ts'
import { endOfSegments, type IndexLayout } from '../../../protocol/wire/index.ts'

const ONE_SEGMENT = /^[^/]+\/$/
const OTHERS = ''

export class IndexLookup<Index extends IndexLayout & { readonly id: number }> {
  readonly #bySegment: ReadonlyMap<string, readonly Index[]>
  /** Each with the indexes that have no segment. */
  readonly #nearSegment = new Map<string, readonly Index[]>()

  constructor(indexes: readonly Index[]) {
    this.#bySegment = groupBy(indexes, ({ scope }) =>
      scope?.isPerPartition === true && scope.depth === 1 && ONE_SEGMENT.test(scope.under) ? scope.under : OTHERS,
    )
  }

  ofSegment(segment: string): readonly Index[] {
    return this.#bySegment.get(segment) ?? []
  }

  near(key: string): readonly Index[] {
    const start = endOfSegments(key, 0, 1) ?? key.length
    const segment = key.slice(start, key.indexOf('/', start) + 1)
    if (segment === OTHERS || !this.#bySegment.has(segment)) return this.ofSegment(OTHERS)
    const known = this.#nearSegment.get(segment)
    if (known !== undefined) return known
    const near = [...this.ofSegment(OTHERS), ...this.ofSegment(segment)].toSorted((a, b) => a.id - b.id)
    this.#nearSegment.set(segment, near)
    return near
  }
}
