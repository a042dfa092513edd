/**
 * Tables in transaction functions. A query sees the run's own writes, and guards the ranges that the server has examined:
 * the commit fails if a record there has been added, changed or removed.
 */
import { fromLatin1, latin1, refuse, SkeinError } from '../../platform/base/index.ts'
import { COMPARE_RESULT } from '../../protocol/etcd/index.ts'
import type { EntryInterval, RowPosition, Select, SelectGoal } from '../../protocol/wire/index.ts'
import {
  deletionMarkOf,
  INDEX_COMPARE,
  INDEX_COUNT_GUARD,
  INDEX_SEARCH_COMPARE,
  matcherOf,
  MAX_COMPARED_ENTRIES,
  parseIndexedRecord,
  sortKeyOf,
  tenantPrefixOf,
} from '../../protocol/wire/index.ts'
import { keyAfter } from '../base/bytes.ts'
import { NO_READ, type SelectResult } from '../keys/indexes/index-requests.ts'
import { guardIndex } from '../keys/indexes/transact-queries.ts'
import { compareOf } from '../keys/messages.ts'
import { forEachConcurrently } from '../keys/ordered-merge.ts'
import type { Pair, ReadSet } from '../keys/transact/read-set.ts'
import type { TableSource } from '../keys/transact/table-sources.ts'
import type { Overlay } from '../keys/transact/write-buffer.ts'
import { scopeOf } from '../watches/view-scope.ts'
import { selectOfLagging } from './backfill.ts'
import { indexOfTable } from './definition.ts'
import { conditionsBeside, miscountOf, neededVersion, NONE_LAGGING, resultOfLagging, type Lagging } from './lagging.ts'
import { stillMigrating } from './migrations.ts'
import { filterOf, orderOf, positionIn, type QuerySpec } from './query-spec.ts'
import { audit, checkReach, checkResult } from './reading.ts'
import { checkedId, withId } from './records.ts'
import { inOrder, positionOf } from './rows.ts'
import { STAMP_FIELD } from './stamps.ts'

const NO_WRITES: Overlay = { puts: [], hides: () => false }
/** The commit guards each, and without their index each record that the search for them has examined. */
const MAX_LAGGING = 100
const COUNT: SelectGoal = { type: 'count' }

export function txSourceOf(spec: QuerySpec): TableSource {
  const { of, tenant, keys } = spec
  if (tenant === undefined) refuse('invalid-request', 'a transaction reads the records of a tenant, not acrossTenants')
  if (spec.includes.size > 0)
    refuse('invalid-request', 'a transaction takes no include: read those records with tx.getMany')
  const { version } = of
  const { codec, writeBack } = version
  const { naming } = scopeOf({ prefix: keys.key })
  const matcher = matcherOf(filterOf(spec))
  const matches = ({ key, value }: Pair): boolean => {
    const record = parseIndexedRecord(value)
    return record !== undefined && matcher({ key: latin1(key), record })
  }
  const upgraded = (pairs: readonly Pair[], { needed }: Lagging): readonly Pair[] =>
    needed === 0 ? pairs : version.allUpgraded(pairs)
  return {
    parts: { space: of.host.space, codec, naming, writeBack },
    checkedId,
    recordOf: withId,
    async isHidden(reads) {
      const declaring = of.stored.forRead(tenant)
      if (declaring !== undefined) await declaring
      const mark = deletionMarkOf(tenant)
      return tenant !== '' && (await reads.get(fromLatin1(mark), mark)).value !== undefined
    },
    async rows(reads, own, { limit, after }) {
      const [order, start] = [orderOf(spec), positionIn(spec, after)]
      const isAfterStart = (put: Pair): boolean =>
        start === undefined || sortKeyOf(order, positionOf(order, put)) > sortKeyOf(order, start)
      const goal = { type: 'rows', order, after: start, limit, sortedLimit: limit } as const
      const lagging = await laggingIn(spec, reads, goal)
      const stored = await storedRows(spec, reads, own, { limit, start, lagging })
      const evaluatedHere = [
        ...lagging.kvs.filter(({ key }) => !own.hides(latin1(key))),
        ...upgraded(own.puts, lagging),
      ]
      checkReach(spec, goal, evaluatedHere)
      const puts = evaluatedHere.filter((put) => matches(put) && isAfterStart(put))
      const rows = puts.length === 0 ? stored : inOrder<Pair>(order, [...stored, ...puts]).slice(0, limit)
      for (const { modRevision = 0 } of rows) reads.newestQueried = Math.max(reads.newestQueried, modRevision)
      return rows
    },
    async count(reads, own, written) {
      const lagging = await laggingIn(spec, reads, COUNT)
      const { count } = await selectGuarded(spec, reads, COUNT, lagging)
      checkReach(spec, COUNT, upgraded(own.puts, lagging))
      const states = await Promise.all(written.map(async ({ key }) => reads.get(key, latin1(key))))
      const replaced = states.flatMap(({ key, value }) => (value === undefined ? [] : { key, value }))
      const countOf = (pairs: readonly Pair[]): number => upgraded(pairs, lagging).filter(matches).length
      return count - miscountOf(spec, lagging) + countOf(lagging.kvs) - countOf(replaced) + countOf(own.puts)
    },
  }
}

/** The first matches that the run has neither replaced nor deleted. */
async function storedRows(
  spec: QuerySpec,
  reads: ReadSet,
  own: Overlay,
  {
    limit,
    start,
    lagging,
  }: { readonly limit: number; readonly start: RowPosition | undefined; readonly lagging: Lagging },
): Promise<readonly Pair[]> {
  const order = orderOf(spec)
  const rows: Pair[] = []
  let hiddenCount = 0
  for (let after = start; ;) {
    const wanted = Math.min(limit - rows.length + hiddenCount, MAX_COMPARED_ENTRIES)
    const goal = { type: 'rows', order, after, limit: wanted, sortedLimit: wanted } as const
    const { kvs, more } = await selectGuarded(spec, reads, goal, lagging)
    const visible = kvs.filter(({ key }) => !own.hides(latin1(key)))
    rows.push(...visible)
    hiddenCount += kvs.length - visible.length
    const last = kvs.at(-1)
    if (!more || last === undefined || rows.length >= limit) return rows.slice(0, limit)
    after = positionOf(order, last)
  }
}

/** If too many lag, it migrates them beside the transaction, and voids the run, whose revision would not show that. */
async function laggingIn(spec: QuerySpec, reads: ReadSet, goal: SelectGoal): Promise<Lagging> {
  const needed = neededVersion(spec, goal)
  if (needed === 0) return NONE_LAGGING
  const { of, tenant = '', keys } = spec
  const { version } = of
  const select = { ...selectOfLagging(of.table, needed, MAX_LAGGING), isGuarded: true }
  const result = await send(spec, reads, select).catch((error: unknown) => {
    // It has examined too many records, because the index of the stamps is still being built.
    if (error instanceof SkeinError && error.code === 'invalid-request') return undefined
    throw error
  })
  if (result !== undefined && !result.more && result.summary.examined <= MAX_LAGGING) {
    await guard(spec, reads, result)
    const lagging = { needed, kvs: version.allUpgraded(result.kvs), stored: result.kvs }
    checkResult(spec, goal, resultOfLagging(spec, COUNT, lagging))
    return lagging
  }
  const report = await of.backfills.catchUp(tenant, () => reads.limits())
  // Another pass would skip the same records.
  if (report?.storedCount === 0) report.throwIfIncomplete()
  const stamps = { ...indexOfTable(of.table, [STAMP_FIELD]), partition: tenantPrefixOf(tenant), keys }
  await of.host.indexes.requests.query(stamps, NO_READ, reads.limits())
  reads.outage ??= stillMigrating(version.migrations[needed - 1]?.name ?? '')
  throw reads.outage
}

async function selectGuarded(
  spec: QuerySpec,
  reads: ReadSet,
  goal: SelectGoal,
  lagging: Lagging,
): Promise<SelectResult> {
  const auditing = audit(spec, goal, () => reads.limits())
  if (auditing !== undefined) await auditing
  const filter = { ...filterOf(spec), conditions: conditionsBeside(spec, goal, lagging) }
  const select = { ...filter, table: spec.of.table, goal, isGuarded: true }
  const result = await send(spec, reads, select)
  await guard(spec, reads, result)
  checkResult(spec, goal, result)
  return result
}

async function send({ of, keys }: QuerySpec, reads: ReadSet, select: Select): Promise<SelectResult> {
  return reads.query(keys, async (revision, limits) => {
    const [only] = await of.host.indexes.requests.select(keys, select, revision, limits)
    return only ?? refuse('internal', 'no shard has the keys of a tenant')
  })
}

async function guard(spec: QuerySpec, reads: ReadSet, result: SelectResult): Promise<void> {
  const { keys } = spec
  const { revision, summary } = result
  const { ranges = [], isCounted = false } = summary.guards ?? {}
  await forEachConcurrently(ranges, async ({ terms, ...range }) => {
    if (summary.index === undefined) return guardKeys(spec, reads, range, revision)
    const compare = { ...range, definition: { prefix: new Uint8Array(0), fields: summary.index }, revision }
    const index =
      terms.length > 0
        ? INDEX_SEARCH_COMPARE.encode({ ...compare, terms, isCount: isCounted })
        : (isCounted ? INDEX_COUNT_GUARD : INDEX_COMPARE).encode(compare)
    return guardIndex(reads, keys, index, latin1(keys.key))
  })
}

/** The revisions find an insertion or an update, and the count a deletion. */
async function guardKeys(
  { keys }: QuerySpec,
  reads: ReadSet,
  { from, to }: EntryInterval,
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
