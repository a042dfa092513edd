/** The operations of flow control other than `take`: the guard of a grouped push, and the listing of groups. */
import { EMPTY, err, failure, ok, text, type Result } from '../../../platform/base/index.ts'
import { PACKED_ACTION, type PackedResponse, type TxnRequest } from '../../../protocol/etcd/index.ts'
import { decodeGroupRecord, unescapeGroup } from '../../../protocol/wire/index.ts'
import type { GroupCounts } from './group-index.ts'
import type { QueueIndex } from './queue-index.ts'
import { keyOf, queueNamed } from './queue-keys.ts'
import { nextStartMs } from './start-rate.ts'
import { QUEUE_RATE_NAME } from './take-plan.ts'
import type { Work } from '../time-slice.ts'
import { storedKey, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** How many keys under `groups/` are checked while the index does not have them yet. */
const MAX_CHECKED = 64
const MAX_LISTED_GROUPS = 100
/** Bounds the time of a listing, which is not sliced. */
const MAX_VISITED_GROUPS = 20_000
export const NOTHING = { isChanged: false, waiting: 0, held: 0, groups: [] } as const

/** The queues that a transaction's `control` operations name, in either branch. */
export function queuesToControl({ success, failure: otherwise }: TxnRequest): readonly Uint8Array[] {
  return [...success, ...otherwise].flatMap((op) => {
    if (op.type === 'txn') return queuesToControl(op.txn)
    return op.type === 'packed' && op.packed.action === PACKED_ACTION.control ? [op.packed.queue] : []
  })
}

/** Fails if the application has keys of its own under `groups/`. */
export function* checkGroupKeys(write: Write, queues: QueueIndex, name: Uint8Array): Work<Result<PackedResponse>> {
  const queue = queueNamed(name)
  const indexed = queues.find(name)
  const known = indexed && queues.groups.firstForeign(indexed)
  let foreign = known && keyOf(queue, 'groups', known)
  if (foreign === undefined && (indexed?.isControlled !== true || indexed.flowFrom !== undefined)) {
    let left = MAX_CHECKED
    const from = keyOf(queue, 'groups', EMPTY)
    const problem = yield* write.visitEarlier(from, Uint8Array.of(...from.subarray(0, -1), 0x30), (stored) => {
      if (decodeGroupRecord(storedValue(stored)) === undefined) foreign = storedKey(stored)
      return foreign === undefined && --left > 0
    })
    if (problem !== undefined) return err(problem)
  }
  if (foreign === undefined) return ok(NOTHING)
  const message = `the queue ${text(name)} needs the keys under ${text(name)}/groups/, but ${text(foreign)} has another value: move it to another key`
  return err(failure('invalid-request', message))
}

/** Lists the groups with the most jobs. */
export function listGroups(queues: QueueIndex, name: Uint8Array): PackedResponse {
  const queue = queues.find(name)
  if (queue?.isControlled !== true) return NOTHING
  const { flow } = queues.settings(queue)
  const all: { readonly name: Uint8Array; readonly counts: GroupCounts; readonly jobs: number }[] = []
  let left = MAX_VISITED_GROUPS
  queues.groups.visitGroups(queue, (group, counts) => {
    const jobs = counts.ready + counts.claimed + counts.delayed
    if (jobs > 0) all.push({ name: group, counts, jobs })
    return --left > 0
  })
  const startsOf = (group: Uint8Array) => queues.groups.keyOf(queue, group)?.record?.starts ?? []
  const largest = all.sort((a, b) => b.jobs - a.jobs).slice(0, MAX_LISTED_GROUPS)
  return {
    ...NOTHING,
    groups: largest.map(({ name: group, counts: { ready, readyWithSlot, claimed, delayed, slots } }) => ({
      ready,
      readyWithSlot,
      claimed,
      delayed,
      slots,
      name: unescapeGroup(text(group)),
      nextStartMs: nextStartMs(flow?.groups?.rate, startsOf(group)),
    })),
    groupCount: left > 0 ? all.length : queues.groups.totals(queue).groups,
    nextStartMs: nextStartMs(flow?.rate, startsOf(QUEUE_RATE_NAME)),
  }
}
