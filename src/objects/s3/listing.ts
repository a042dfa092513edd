/**
 * Lists a bucket's objects in byte order. With a delimiter, keys roll up into common prefixes, and the scan seeks past
 * each. A page that needs too many reads is truncated early.
 */
import { fromLatin1, latin1, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { OPERATION_TIMEOUT_MS, type S3Request } from './request.ts'
import { guardRanges, headOf, checkGuards } from './guard.ts'
import type { S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import { latin1PrefixEnd, headPrefix, range, readAt, type ObjectHead } from '../metadata/index.ts'

const MAX_READS = 1_000
/**
 * A listing page is truncated when this much of the request's timeout is left: reads may be slow, and after a timeout
 * the client starts over.
 */
const DEADLINE_MARGIN_MS = OPERATION_TIMEOUT_MS / 2
export const MIN_SPAN = 2

export type ListingRequest = {
  readonly prefix: string
  readonly delimiter: string
  /** The object key or common prefix that ended the previous page. */
  readonly after: string
  readonly limit: number
}

export type Entry = { readonly key: string; readonly head: ObjectHead } | { readonly group: string }

export type Page = {
  readonly entries: readonly Entry[]
  /** The marker for the next page. Undefined on the last page. */
  readonly next: string | undefined
}

export type ListingContext = Pick<OperationContext, 'store' | 'clock'>

export function listObjects(
  context: ListingContext,
  req: S3Request,
  listing: ListingRequest,
  done: Done<Page, S3Error>,
): void {
  const { prefix, after } = listing
  const groupBefore = commonPrefixOf(after, listing)
  const next = after === '' ? '' : groupBefore === after ? latin1PrefixEnd(after) : `${after}\0`
  const from = next > prefix ? next : prefix
  scan(context, req, { listing, entries: [], from, reads: 0, span: listing.limit + 1, revision: 0 }, done)
}

type State = {
  readonly listing: ListingRequest
  readonly entries: Entry[]
  readonly from: string
  readonly reads: number
  /** The maximum number of keys in the listing's next range read. */
  readonly span: number
  /**
   * The revision at which the listing's follow-up reads are served by any replica. 0 forces a linearizable read: the
   * first one, or when the replica lacks the revision.
   */
  readonly revision: number
}

/** Returns the `CommonPrefixes` entry that an object key rolls up into, or undefined if it is listed individually. */
export function commonPrefixOf(
  key: string,
  { prefix, delimiter }: Pick<ListingRequest, 'prefix' | 'delimiter'>,
): string | undefined {
  if (delimiter === '') return undefined
  const at = key.indexOf(delimiter, prefix.length)
  return at === -1 ? undefined : key.slice(0, at + delimiter.length)
}

function scan(context: ListingContext, req: S3Request, state: State, done: Done<Page, S3Error>): void {
  const { store } = context
  const { listing, entries, from, reads, span, revision } = state
  const base = headPrefix(req.bucket)
  const end = latin1PrefixEnd(`${base}${listing.prefix}`)
  const start = `${base}${from}`
  const listedCount = entries.length
  // Read one extra key to learn whether the listing is truncated.
  const limit = Math.min(span, listing.limit - listedCount + 1)
  const objects = start < end ? [range(fromLatin1(start), fromLatin1(end), limit)] : []
  const ranges = [...guardRanges(req), ...objects]
  store.read(revision === 0 ? ranges : ranges.map((read) => readAt(read, revision)), req.untilMs, (responses) => {
    if (!responses.ok && revision > 0) return scan(context, req, { ...state, revision: 0 }, done)
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return done(rest)
    const [found] = rest.value
    const taken = take(found?.kvs ?? [], base.length, state)
    if (!taken.ok) return done(taken)
    const { isFull, next } = taken.value
    if (isFull || (found?.more === true && isOverBudget(context, req, reads)))
      return done(ok({ entries, next: lastOf(entries) }))
    if (found?.more !== true) return done(ok({ entries, next: undefined }))
    // Size the next range read by the entries that the last one yielded: under large common prefixes, most keys read
    // are skipped.
    const wider = Math.max(MIN_SPAN, 2 * (entries.length - listedCount))
    const further = { from: next, reads: reads + 1, span: wider, revision: store.revision() }
    return scan(context, req, { ...state, ...further }, done)
  })
}

/** Whether a listing page has used up its budget of metadata reads or time, and must be truncated early. */
export const isOverBudget = (
  { clock }: Pick<ListingContext, 'clock'>,
  { untilMs }: S3Request,
  reads: number,
): boolean => reads >= MAX_READS || clock.monotonicMs() > untilMs - DEADLINE_MARGIN_MS

function lastOf(entries: readonly Entry[]): string {
  const last = entries.at(-1)
  return last === undefined ? '' : 'group' in last ? last.group : last.key
}

/** Appends listing entries for the keys read, and returns where to resume. */
function take(
  kvs: readonly KeyValue[],
  skip: number,
  { listing, entries, from }: State,
): Result<{ readonly isFull: boolean; readonly next: string }, S3Error> {
  let next = from
  for (const stored of kvs) {
    const key = latin1(stored.key, stored.key.length, skip)
    const group = commonPrefixOf(key, listing)
    const last = entries.at(-1)
    next = group === undefined ? `${key}\0` : latin1PrefixEnd(group)
    if (group !== undefined && last !== undefined && 'group' in last && last.group === group) continue
    if (entries.length >= listing.limit) return ok({ isFull: true, next })
    if (group !== undefined) {
      entries.push({ group })
      continue
    }
    const head = headOf(stored)
    if (!head.ok) return head
    entries.push({ key, head: head.value })
  }
  return ok({ isFull: false, next })
}
