/** What a transaction function needs of a table or its query. `tables/transact-source.ts` implements it. */
import type { Pair, ReadSet } from './read-set.ts'
import type { TxRange } from './types.ts'
import type { ViewParts } from './view-parts.ts'
import type { KeyWrite, Overlay } from './write-buffer.ts'

export type TableSource = {
  readonly parts: ViewParts<object>
  readonly checkedId: (id: unknown) => string
  readonly recordOf: (value: unknown, id: string) => unknown
  /** Whether its tenant is being deleted. The commit compares that. */
  readonly isHidden: (reads: ReadSet) => Promise<boolean>
  readonly rows: (
    reads: ReadSet,
    own: Overlay,
    range: { readonly limit: number; readonly after: TxRange['after'] },
  ) => Promise<readonly Pair[]>
  readonly count: (reads: ReadSet, own: Overlay, written: readonly KeyWrite[]) => Promise<number>
}

/** Enumerable, so that shallow copies of a table keep it. */
const TABLE_SOURCE: unique symbol = Symbol.for('skein.tableSource')

/** `open` throws if a transaction cannot read this query. */
export const withTableSource = <T extends object>(target: T, open: () => TableSource): T =>
  Object.assign(target, { [TABLE_SOURCE]: open })

export const tableSourceOf = (target: unknown): TableSource | undefined =>
  (target as { readonly [TABLE_SOURCE]?: () => TableSource } | undefined)?.[TABLE_SOURCE]?.()
