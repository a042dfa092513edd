/**
 * Asks the servers' index of the native queue. A scan of the keys also walks over the tombstones of all finished jobs, so
 * it is only the fallback: for narrow roles, and for a queue that no worker has indexed yet.
 */
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { JOB_LIST, KEY_VALUE, PACKED_ACTION } from '../../protocol/etcd/index.ts'
import type { JobPage, KeyValue, QueueSummary, RequestOp, ResponseOp } from '../../protocol/etcd/index.ts'
import { expected, lacksIndex, prefixEnd } from '../index.ts'
import type { QueueKeys } from './keys.ts'
import type { BoundQueue } from './session.ts'

export type JobList = keyof typeof JOB_LIST
type Answer = { readonly responses: readonly ResponseOp[]; readonly revision: number }

export const MAX_PAGE = 256
/** Counting this many keys costs more than it does to keep an index. */
const MIN_INDEXED_KEYS = 1_000

/** `counters` are prefixes under the queue's `bullmq/`, or those of priorities. */
export function summaryAction(queue: QueueKeys, counters: readonly string[] = []): RequestOp {
  const query = { list: 0, after: EMPTY, limit: 0, revisions: [], counters: counters.map((name) => utf8(name)) }
  return {
    type: 'packed',
    packed: { queue: queue.nameBytes(), action: PACKED_ACTION.summary, batch: '', ids: [], query },
  }
}

/** It must be a transaction's first operation. */
export function listAction(queue: QueueKeys, list: JobList, limit: number, after: Uint8Array = EMPTY): RequestOp {
  const query = { list: JOB_LIST[list], after, limit: Math.min(Math.ceil(limit), MAX_PAGE), revisions: [] }
  return { type: 'packed', packed: { queue: queue.nameBytes(), action: PACKED_ACTION.list, batch: '', ids: [], query } }
}

/** Resolves with undefined if the user may not make one of the actions, or the queue cannot have an index. */
export async function ask({ session }: BoundQueue, success: readonly RequestOp[]): Promise<Answer | undefined> {
  return session.client.txn({ compare: [], success, failure: [] }).catch((error: unknown) => {
    if (!lacksIndex(error)) throw error
    return undefined
  })
}

export function summaryIn(answer: Answer | undefined, at: number = 0): QueueSummary | undefined {
  return answer && expected(answer.responses[at], 'packed').packed.summary
}

export function pageIn(answer: Answer | undefined): JobPage | undefined {
  const page = answer && expected(answer.responses[0], 'packed').packed.page
  return page?.isIndexed === true ? page : undefined
}

export async function readTotals(bound: BoundQueue): Promise<QueueSummary | undefined> {
  return summaryIn(await ask(bound, [summaryAction(bound.queue)]))
}

/** Builds more of the index. Resolves with false if this user cannot. */
export async function extendIndex(bound: BoundQueue): Promise<boolean> {
  const packed = { queue: bound.queue.nameBytes(), action: PACKED_ACTION.index, batch: '', ids: [] }
  return (await ask(bound, [{ type: 'packed', packed }])) !== undefined
}

/** Builds the index of a queue that has no worker, after a scan has found this many keys. */
export async function indexIfLarge(bound: BoundQueue, counts: readonly number[]): Promise<void> {
  if (counts.every((count) => count < MIN_INDEXED_KEYS)) return
  for (;;) {
    const answer = await ask(bound, [summaryAction(bound.queue)])
    if (answer === undefined || summaryIn(answer) !== undefined || !(await extendIndex(bound))) return
  }
}

export function kvsIn({ kvs }: JobPage): readonly KeyValue[] {
  return kvs.flatMap((bytes) => {
    const kv = KEY_VALUE.decode(bytes)
    return kv.ok ? kv.value : []
  })
}

/** The live keys of a section whose names sort after `after`. Pages are of different revisions. */
export async function liveKeys(
  bound: BoundQueue,
  section: 'claims' | 'due',
  { after = '', limit = Infinity }: { readonly after?: string; readonly limit?: number } = {},
): Promise<readonly KeyValue[]> {
  const { session, queue } = bound
  const found: KeyValue[] = []
  for (let last = utf8(after); found.length < limit;) {
    const page = pageIn(await ask(bound, [listAction(queue, section, limit - found.length, last)]))
    if (page === undefined) {
      const prefix = queue.native(section)
      const range = { key: prefix + after, rangeEnd: prefixEnd(utf8(prefix)), ...(limit !== Infinity && { limit }) }
      return session.client.scan(range).all()
    }
    found.push(...kvsIn(page))
    if (page.next.length === 0) break
    last = page.next
  }
  return found
}
