/** Reads the queries that the client evaluates: it merges the branches of `oneOf`, and applies `filter`. */
import { failure, latin1, SkeinError } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { entriesThrough, MAX_PAGE_RECORDS, type EntryInterval } from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { Deadline, type DeadlineHost } from '../deadline.ts'
import { forEachConcurrently, mergeOrdered, type PagedSource } from '../ordered-merge.ts'
import type { Pair } from '../transact/read-set.ts'
import { returnedEntry, type QueryPlan } from './conditions.ts'
import { intervalAfter } from './cursors.ts'
import type { IndexRead, IndexResult } from './index-requests.ts'

export type BranchRead = Omit<IndexRead, 'withIncomplete'>

/** One interval of a query. */
export type QueryBranch = {
  readonly plan: QueryPlan
  readonly read: (read: BranchRead, limits: CallOptions | undefined) => Promise<IndexResult>
}

/** What a query matches: the records of its branches that its filters accept. */
export type Selection = {
  readonly branches: readonly QueryBranch[]
  readonly mayOverlap: boolean
  readonly accepts: ((record: Pair) => boolean) | undefined
}

export type Row<Record = KeyValue> = { readonly position: string; readonly kv: Record }

/** Sends a branch's read. All those of one call have one revision. */
export type SendRead = (branch: QueryBranch, read: Omit<BranchRead, 'revision'>) => Promise<IndexResult>

export type RowRange = { readonly after: string | undefined; readonly limit: number; readonly reverse: boolean }

export type SelectedRows = {
  readonly rows: readonly Row[]
  /** The position after which the next page starts. */
  readonly next: string | undefined
  /** The position of the last record on which the page depends. Undefined if that is every record. */
  readonly through: string | undefined
}

const MAX_PAGE_BYTES = 4 * 1_048_576
/** What one page of a scan may examine, so that a scan of any length meets the timeout of each page. */
const SCAN_PAGE = { records: 10_000, bytes: 32 * 1_048_576 } as const

export const plansOf = ({ branches }: Selection): readonly QueryPlan[] => branches.map(({ plan }) => plan)

export const sourceOf =
  (branch: QueryBranch, reverse: boolean, send: SendRead): PagedSource<Row> =>
  async (after, limit) => {
    const { plan } = branch
    const { kvs, more } = await send(branch, {
      ...intervalAfter(plan, after, reverse),
      limit,
      reverse,
      withCount: false,
    })
    return { items: kvs.map((kv) => ({ position: returnedEntry(plan, kv).slice(plan.head.length), kv })), more }
  }

/** The entries of a branch from the start of a page up to a position. */
export function coveredBy(plan: QueryPlan, { after, reverse }: RowRange, through: string | undefined): EntryInterval {
  const interval = intervalAfter(plan, after, reverse)
  return through === undefined ? interval : entriesThrough(interval, plan.head + through, reverse)
}

function merge(
  { branches }: Selection,
  { after, limit, reverse }: RowRange,
  send: SendRead,
): AsyncIterable<readonly Row[]> {
  const sources = branches.map((branch) => sourceOf(branch, reverse, send))
  return mergeOrdered(sources, { after, reverse, expected: limit, maxPageItems: MAX_PAGE_RECORDS })
}

/**
 * Reads up to the first record that does not fit the page, so that the last page has no `next`. Only a scan's page may
 * be short: its `next` can name a record that the filter has rejected, and must not reach the application.
 */
export async function selectPage(
  selection: Selection,
  range: RowRange & { readonly isOfScan?: boolean },
  send: SendRead,
): Promise<SelectedRows> {
  const rows: Row[] = []
  const taken = new Set<string>()
  let pageBytes = 0
  const examined = { records: 0, bytes: 0, last: range.after }
  for await (const run of merge(selection, { ...range, limit: range.limit + 1 }, send)) {
    for (const row of run) {
      const isFull = rows.length === range.limit || pageBytes >= MAX_PAGE_BYTES
      const isExhausted =
        range.isOfScan === true && (examined.records >= SCAN_PAGE.records || examined.bytes >= SCAN_PAGE.bytes)
      // Across shards the reads have no one revision, so a record that moves can come twice.
      const isMatch = !isExhausted && !taken.has(latin1(row.kv.key)) && selection.accepts?.(row.kv) !== false
      if (isExhausted || (isMatch && isFull))
        return { rows, next: isFull ? rows.at(-1)?.position : examined.last, through: row.position }
      const sizeBytes = row.kv.key.length + row.kv.value.length
      examined.records++
      examined.bytes += sizeBytes
      examined.last = row.position
      if (!isMatch) continue
      rows.push(row)
      taken.add(latin1(row.kv.key))
      pageBytes += sizeBytes
    }
  }
  return { rows, next: undefined, through: undefined }
}

export async function selectFirst(selection: Selection, reverse: boolean, send: SendRead): Promise<Row | undefined> {
  for await (const run of merge(selection, { after: undefined, limit: 1, reverse }, send)) {
    const found = run.find(({ kv }) => selection.accepts?.(kv) !== false)
    if (found !== undefined) return found
  }
  return undefined
}

/** Whether the sum of the branches' counts is the query's. */
export const isCountedByServers = ({ accepts, mayOverlap }: Selection): boolean => accepts === undefined && !mayOverlap

export async function countSelected(selection: Selection, send: SendRead): Promise<number> {
  let count = 0
  const countEntries = async (branch: QueryBranch): Promise<void> => {
    const result = await send(branch, { ...branch.plan.interval, limit: 0, reverse: false, withCount: true })
    count += result.count
  }
  const seen = selection.mayOverlap ? new Set<string>() : undefined
  const countRecords = async (branch: QueryBranch): Promise<void> => {
    const range = { after: undefined, limit: Infinity, reverse: false }
    for await (const run of merge({ ...selection, branches: [branch] }, range, send)) {
      for (const { kv } of run) {
        if (seen?.has(latin1(kv.key)) === true) continue
        seen?.add(latin1(kv.key))
        if (selection.accepts?.(kv) !== false) count++
      }
    }
  }
  await forEachConcurrently(selection.branches, isCountedByServers(selection) ? countEntries : countRecords)
  return count
}

/** Runs `read` at the revision of its first response, within one timeout. After a compaction it starts again. */
export async function atOneRevision<T>(
  host: DeadlineHost,
  options: CallOptions | undefined,
  read: (send: SendRead) => Promise<T>,
): Promise<{ readonly result: T; readonly revision: number }> {
  const deadline = new Deadline(host, options)
  for (;;) {
    let first: Promise<IndexResult> | undefined
    const send: SendRead = async (branch, request) => {
      if (first === undefined) return (first = branch.read({ ...request, revision: 0 }, deadline.limits()))
      const { revision } = await first
      if (deadline.leftMs() <= 0) throw tooSlow()
      return branch.read({ ...request, revision }, deadline.limits())
    }
    try {
      return { result: await read(send), revision: (await first)?.revision ?? 0 }
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted' || deadline.isNear()) throw error
    }
  }
}

function tooSlow(): SkeinError {
  const timedOut = failure('timed-out', 'the query had more records to examine than its timeout allows')
  return new SkeinError({ ...timedOut, hint: 'Index the fields that its filter tests, narrow it, or raise timeoutMs.' })
}
