/** Lab check: a query that columns have served has the same answer as a scan of the records. */
import { invariant, latin1, text, type Result } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import type { PartialSum, SelectSummary } from '../../../protocol/wire/index.ts'
import { ExactSum, SELECT_RESPONSE } from '../../../protocol/wire/index.ts'

function totalOf(partial: PartialSum): number | undefined {
  const sum = new ExactSum()
  sum.merge(partial)
  return sum.total()
}

const versionsOf = (kvs: readonly KeyValue[]): readonly string[] =>
  kvs.map(({ key, modRevision }) => `${latin1(key)} ${modRevision}`)

/** An encoded response, without what depends on the order of evaluation. `withPlan` adds what depends on the plan. */
export function canonicalAnswer(outcome: Result<Uint8Array>, withPlan: boolean): string {
  const response = outcome.ok ? SELECT_RESPONSE.decode(outcome.value) : outcome
  if (!response.ok) return withPlan ? response.error.message : response.error.code
  const { kvs, more, count, incomplete, summary } = response.value
  const { groups, ...ofPlan } = JSON.parse(text(summary)) as SelectSummary
  const totals = groups.map(([by, size, sums, min, max]) => JSON.stringify([by, size, sums.map(totalOf), min, max]))
  const answer = { rows: versionsOf(kvs), more, count, groups: totals.toSorted() }
  return JSON.stringify(withPlan ? { ...answer, ...ofPlan, incomplete: versionsOf(incomplete) } : answer)
}

export function checkSameAnswer(ofColumns: Result<Uint8Array>, ofRecords: Result<Uint8Array>, withPlan: boolean): void {
  const [found, expected] = [canonicalAnswer(ofColumns, withPlan), canonicalAnswer(ofRecords, withPlan)]
  invariant(found === expected, 'columns-equal-records', () => `${found} instead of ${expected}`)
}
