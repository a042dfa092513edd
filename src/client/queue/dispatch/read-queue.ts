/** Reads a queue's free jobs in processing order, its claims, and its next delayed jobs. */
import { text } from '../../../platform/base/index.ts'
import { SORT_ORDER, SORT_TARGET, type KeyValue, type RangeRequest } from '../../../protocol/etcd/index.ts'
import type { ViewRange } from '../../keys/operations.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import type { StoreCalls } from '../../store-calls.ts'
import type { View } from '../../watches/view-types.ts'
import { DUE_PER_PAGE, type Due } from '../delayed-jobs.ts'
import { isUnclaimable, keyIn, priorityOf, readDueKey, SETTINGS, type Records } from '../key-layout.ts'
import { isNested, nestedIn } from '../nested-queues.ts'
import { batchingIn, hasFlowSettings, settingsOf, type QueueSettings } from '../settings.ts'

type SeenClaim = {
  readonly id: string
  readonly lease: bigint
  readonly createRevision: number
}

export type QueueSnapshot = {
  readonly revision: number
  /** The smallest generated job id, claimed or not. */
  readonly first: string | undefined
  /** Ids of some unclaimed jobs; non-empty if any job is free. */
  readonly free: readonly string[]
  readonly claims: readonly SeenClaim[]
  readonly due: readonly Due[]
  readonly settings: QueueSettings
  readonly batching: ReturnType<typeof batchingIn>
  /** The mod revision of the queue's settings key, or 0 if it does not exist. */
  readonly setAt: number
}

const BY_CREATION = { sortOrder: SORT_ORDER.ascend, sortTarget: SORT_TARGET.create } as const

/**
 * Reads the keys of about `want` jobs (none if paused), ordered by priority and then by create revision, which is when
 * they became ready.
 *
 * `from` skips smaller ids. Until compaction, etcd and servers before 0.10.0 step over the tombstones of completed jobs, which
 * precede the first live one.
 */
export async function readQueue(
  client: StoreCalls,
  records: Records,
  want: number,
  from: string,
): Promise<QueueSnapshot> {
  const { all, jobs, claims, due } = records
  for (let limit = want; ; limit *= 4) {
    const reads = [
      listing(claims, { from }, {}, claimOf),
      listing(due, {}, { limit: DUE_PER_PAGE, keysOnly: true }, (id) => readDueKey(id)),
      // Generated ids start with `!`, `0` or `~`, and sort roughly in processing order.
      listing(jobs, { from, to: '1' }, { limit, keysOnly: true }, jobOf),
      listing(jobs, { from: '~' }, { limit, keysOnly: true }, jobOf),
      // Caller-chosen ids have no useful order, so the server sorts them by create revision.
      listing(jobs, { from: '1', to: '~' }, { limit, keysOnly: true, ...BY_CREATION }, jobOf),
      all.op.get(SETTINGS),
    ] as const
    const { revision, results } = await commitUnconditionally(client, reads)
    const [claimed, dues, first, last, own, set] = results
    const settings = settingsOf(set?.bytes)
    const known = {
      revision,
      claims: claimed.found,
      settings,
      batching: batchingIn(set?.bytes),
      setAt: set?.modRevision ?? 0,
    }
    // A client that claimed jobs itself would bypass the queue's defaults and limits.
    if (settings.paused || hasFlowSettings(settings)) return { ...known, first: first.found[0]?.id, free: [], due: [] }
    const pages = [first, last, own]
    const taken = new Set(claimed.found.map(({ id }) => id))
    const found = pages.flatMap((page) => page.found)
    const nested = found.find(({ id }) => isNested(id))
    if (nested !== undefined) throw nestedIn(records, nested.id)
    const free = found
      .filter(({ id }) => !taken.has(id))
      // Jobs never have a lease. A leased key here is a lock whose name looks like a job's key.
      .filter(({ lease }) => lease === 0n)
      // Older producers push such jobs. One would fail every transaction that also claims other jobs.
      .filter(({ id }) => !isUnclaimable(records, id))
      .toSorted((a, b) => b.priority - a.priority || a.created - b.created)
      .map(({ id }) => id)
    // Every job read is claimed, but free ones may follow: retry with a larger limit.
    if (free.length === 0 && pages.some(({ more }) => more)) continue
    return { ...known, first: first.found[0]?.id, free, due: dues.found }
  }
}

type Listed<T> = { readonly found: readonly T[]; readonly more: boolean }

function claimOf(id: string, { lease, createRevision }: KeyValue): SeenClaim {
  return { id, lease, createRevision }
}

type ListedJob = { readonly id: string; readonly priority: number; readonly created: number; readonly lease: bigint }

function jobOf(id: string, { createRevision, lease }: KeyValue): ListedJob {
  return { id, priority: priorityOf(id), created: createRevision, lease }
}

/** Builds a lean range read: no total count, which would scan the whole range, and no `Entry` objects. */
function listing<Value, T>(
  view: View<Value>,
  range: ViewRange,
  request: Partial<RangeRequest>,
  itemOf: (id: string, kv: KeyValue) => T,
): Operation<Listed<T>> {
  const { request: all, space } = view.op.list(range)
  const prefixBytes = keyIn(view, '').length
  return {
    space,
    request: all.type === 'range' ? { type: 'range', range: { ...all.range, ...request, withoutCount: true } } : all,
    read(response) {
      const { kvs, more } = expected(response, 'range').range
      return { found: kvs.map((kv) => itemOf(text(kv.key.subarray(prefixBytes)), kv)), more }
    },
  }
}
