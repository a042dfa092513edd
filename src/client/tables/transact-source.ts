/**
 * Tables in transaction functions. A query sees the run's own writes, and guards the ranges that the server has examined:
 * the commit fails if a record there has been added, changed or removed.
 */
import { fromLatin1, latin1, refuse } from '../../platform/base/index.ts'
import { COMPARE_RESULT } from '../../protocol/etcd/index.ts'
import type { ExaminedRange, RowPosition, SelectGoal } from '../../protocol/wire/index.ts'
import {
  deletionMarkOf,
  INDEX_COMPARE,
  INDEX_COUNT_GUARD,
  INDEX_SEARCH_COMPARE,
  matcherOf,
  MAX_COMPARED_ENTRIES,
  parseIndexedRecord,
  sortKeyOf,
} from '../../protocol/wire/index.ts'
import { keyAfter } from '../base/bytes.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import { guardIndex } from '../keys/indexes/transact-queries.ts'
import { compareOf } from '../keys/messages.ts'
import { forEachConcurrently } from '../keys/ordered-merge.ts'
import type { Pair, ReadSet } from '../keys/transact/read-set.ts'
import type { TableSource } from '../keys/transact/table-sources.ts'
import { writeBackOf } from '../keys/transact/write-back.ts'
import type { Overlay } from '../keys/transact/write-buffer.ts'
import { scopeOf } from '../watches/view-scope.ts'
import { filterOf, orderOf, positionIn, type QuerySpec } from './query-spec.ts'
import { checkResult, inOrder, positionOf } from './reading.ts'
import { checkedId, withId } from './records.ts'

const NO_WRITES: Overlay = { puts: [], hides: () => false }

export function txSourceOf(spec: QuerySpec): TableSource {
  const { of, tenant, keys } = spec
  if (tenant === undefined) refuse('invalid-request', 'a transaction reads the records of a tenant, not acrossTenants')
  if (spec.includes.size > 0)
    refuse('invalid-request', 'a transaction takes no include: read those records with tx.getMany')
  const { codec } = of
  const { naming } = scopeOf({ prefix: keys.key })
  const matcher = matcherOf(filterOf(spec))
  const matches = ({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array | undefined }): boolean => {
    const record = value && parseIndexedRecord(value)
    return record !== undefined && matcher({ key: latin1(key), record })
  }
  return {
    parts: { space: of.host.space, codec, naming, writeBack: writeBackOf({ codec, keepsUnknownFields: true }) },
    checkedId,
    recordOf: withId,
    async isHidden(reads) {
      const declaring = of.declared(tenant)
      if (declaring !== undefined) await declaring
      const mark = deletionMarkOf(tenant)
      return tenant !== '' && (await reads.get(fromLatin1(mark), mark)).value !== undefined
    },
    async rows(reads, own, { limit, after }) {
      const [order, start] = [orderOf(spec), positionIn(spec, after)]
      const isAfterStart = (put: Pair): boolean =>
        start === undefined || sortKeyOf(order, positionOf(order, put)) > sortKeyOf(order, start)
      const stored = await storedRows(spec, reads, own, { limit, start })
      const puts = own.puts.filter((put) => matches(put) && isAfterStart(put))
      const rows = puts.length === 0 ? stored : inOrder<Pair>(order, [...stored, ...puts]).slice(0, limit)
      for (const { modRevision = 0 } of rows) reads.newestQueried = Math.max(reads.newestQueried, modRevision)
      return rows
    },
    async count(reads, own, written) {
      const { count } = await selectGuarded(spec, reads, { type: 'count' })
      const replaced = await Promise.all(written.map(async ({ key }) => reads.get(key, latin1(key))))
      return count - replaced.filter(matches).length + own.puts.filter(matches).length
    },
  }
}

/** The first matches that the run has neither replaced nor deleted. */
async function storedRows(
  spec: QuerySpec,
  reads: ReadSet,
  own: Overlay,
  { limit, start }: { readonly limit: number; readonly start: RowPosition | undefined },
): Promise<readonly Pair[]> {
  const order = orderOf(spec)
  const rows: Pair[] = []
  let hiddenCount = 0
  for (let after = start; ;) {
    const wanted = Math.min(limit - rows.length + hiddenCount, MAX_COMPARED_ENTRIES)
    const { kvs, more } = await selectGuarded(spec, reads, {
      type: 'rows',
      order,
      after,
      limit: wanted,
      sortedLimit: wanted,
    })
    const visible = kvs.filter(({ key }) => !own.hides(latin1(key)))
    rows.push(...visible)
    hiddenCount += kvs.length - visible.length
    const last = kvs.at(-1)
    if (!more || last === undefined || rows.length >= limit) return rows.slice(0, limit)
    after = positionOf(order, last)
  }
}

async function selectGuarded(spec: QuerySpec, reads: ReadSet, goal: SelectGoal): Promise<SelectResult> {
  const { of, keys } = spec
  const select = { ...filterOf(spec), table: of.table, goal, isGuarded: true }
  const result = await reads.query(keys, async (revision, limits) => {
    const [only] = await of.host.indexes.requests.select(keys, select, revision, limits)
    return only ?? refuse('internal', 'no shard has the keys of a tenant')
  })
  const { revision, summary } = result
  const { ranges = [], isCounted = false } = summary.guards ?? {}
  const terms = summary.index?.[1] === select.search?.field ? select.search?.terms : undefined
  await forEachConcurrently(ranges, async (range) => {
    if (summary.index === undefined) return guardKeys(spec, reads, range, revision)
    const compare = { ...range, definition: { prefix: new Uint8Array(0), fields: summary.index }, revision }
    const index = terms
      ? INDEX_SEARCH_COMPARE.encode({ ...compare, terms, isCount: isCounted })
      : (isCounted ? INDEX_COUNT_GUARD : INDEX_COMPARE).encode(compare)
    return guardIndex(reads, keys, index, latin1(keys.key))
  })
  checkResult(spec, goal, result)
  return result
}

/** The revisions find an insertion or an update, and the count a deletion. */
async function guardKeys(
  { keys }: QuerySpec,
  reads: ReadSet,
  { from, to }: ExaminedRange,
  revision: number,
): Promise<void> {
  const key = fromLatin1(from)
  if (to === latin1(keyAfter(key))) return void (await reads.get(key, from))
  const covered = { key, rangeEnd: fromLatin1(to) }
  // A shard compares no counts, but each key.
  if ((await reads.count(covered)) === undefined) return void (await reads.range(covered, NO_WRITES, Infinity, false))
  const compare = compareOf(key, covered.rangeEnd, 'mod', COMPARE_RESULT.less, revision + 1)
  return void reads.ranges.push({ requested: keys, covered, found: [], compare })
}
