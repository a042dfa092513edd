/**
 * Cancels the packed jobs of a transaction. They share keys, each of which it may change only once, so the first
 * cancellation in a branch acts for all.
 */
import { equalBytes, refuse } from '../../../platform/base/index.ts'
import { decodeSegment, locateJob } from '../../../protocol/wire/index.ts'
import type { Entry } from '../../keys/entry.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { waitingIn } from '../inspection/packed-listing.ts'
import { CURSOR, type Records } from '../key-layout.ts'
import { cancelInSegment, cancelPacked } from '../state/segments.ts'
import { changeIn, type JobChange, type Plan, type Sibling } from './read-first.ts'

export type Cancellation = Extract<JobChange, { readonly type: 'cancel' }>

/** The result is the ids of the removed jobs. */
type SegmentPlan = Plan<readonly string[]>

/** A nested transaction may have only as many operations as its parent has left. */
const MAX_FAN_OUT = 4

const segmentNameOf = ({ id }: Cancellation): string | undefined => locateJob(id)?.segment

/** Reading the plan's result sets each `wasPacked`. Undefined if `own` is not the first, or no segment exists. */
export async function planPackedCancellations(
  client: StoreCalls,
  own: Cancellation,
  siblings: readonly Sibling[],
  options: CallOptions | undefined,
): Promise<Plan<void> | undefined> {
  const { records } = own
  own.wasPacked = false
  const peers = packableIn(records, siblings, true)
  if (peers[0] !== own) return undefined
  const elsewhere = new Set(packableIn(records, siblings, false).map(segmentNameOf))
  // The oldest segment goes last: emptying it deletes the cursor, after which servers cancel no other packed job.
  const names = [...new Set(peers.flatMap((peer) => segmentNameOf(peer) ?? []))].toSorted().toReversed()
  const plans: SegmentPlan[] = []
  for (const stored of await records.segments.getMany(names, options)) {
    if (stored === undefined) continue
    const ids = peers.filter((peer) => segmentNameOf(peer) === stored.key).map(({ id }) => id)
    if (ids.length > 1 && elsewhere.has(stored.key))
      refuse(
        'invalid-request',
        'a transaction cannot cancel jobs that were pushed together under different conditions',
        'Cancel them in one branch, or push them with ids.',
      )
    plans.push(planSegment(client, records, stored, ids))
  }
  if (plans.length === 0) return undefined
  const removals = combined(
    client,
    plans.map(({ operation }) => operation),
  )
  const read: Operation<void>['read'] = (response) => {
    const removed = new Set(removals.read(response))
    for (const peer of peers) peer.wasPacked = removed.delete(peer.id)
  }
  return { guards: plans.flatMap(({ guards }) => guards), operation: { ...removals, read } }
}

function packableIn(records: Records, siblings: readonly Sibling[], isInSameBranch: boolean): readonly Cancellation[] {
  const changes = siblings
    .filter((one) => one.isInSameBranch === isInSameBranch)
    .map(({ request }) => changeIn(request))
  return [...new Set(changes)]
    .filter((change) => change?.type === 'cancel')
    .filter((change) => segmentNameOf(change) !== undefined && equalBytes(change.records.nameBytes, records.nameBytes))
}

function planSegment(
  client: StoreCalls,
  records: Records,
  stored: Entry<Uint8Array>,
  ids: readonly string[],
): SegmentPlan {
  const segment = ids.length > 1 ? decodeSegment(stored.bytes) : undefined
  if (segment === undefined) {
    const { read, ...removal } = cancelPacked(records, ids[0] as string)
    return { guards: [], operation: { ...removal, read: (response) => (read(response) ? ids : []) } }
  }
  const { guards, writes } = cancelInSegment(records, stored, segment, ids)
  const rewrite = client
    .txn()
    .do(records.all.op.get(CURSOR), ...writes)
    .nested()
  const read: SegmentPlan['operation']['read'] = (response) => {
    const [cursor] = rewrite.read(response).results
    return waitingIn(stored, cursor).flatMap(({ id }) => (ids.includes(id) ? id : []))
  }
  return { guards, operation: { ...rewrite, read } }
}

/** Nests the operations as a tree, in their order. */
function combined(client: StoreCalls, operations: readonly SegmentPlan['operation'][]): SegmentPlan['operation'] {
  if (operations.length === 1) return operations[0] as SegmentPlan['operation']
  const size = Math.ceil(operations.length / MAX_FAN_OUT)
  const parts = Array.from({ length: Math.ceil(operations.length / size) }, (_, i) =>
    combined(client, operations.slice(i * size, (i + 1) * size)),
  )
  const { read, ...nested } = client
    .txn()
    .do(...parts)
    .nested()
  return { ...nested, read: (response) => read(response).results.flat() }
}
