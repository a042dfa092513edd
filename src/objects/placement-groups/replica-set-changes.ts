/**
 * Writes replica set changes in batches: draining a server touches up to 256 placement groups, and each cross-region
 * write takes about 200 ms.
 */
import type { AnyFailure, Done } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import { encodePlacementGroup, type PlacementGroup, type PlacementGroupRecord } from './records.ts'
import { FENCE_KEY, putOp, placementGroupKey, unchanged, type MetadataSpace } from '../metadata/index.ts'

/** Replica set changes per transaction: the limit is 128 operations, and each change is a nested txn with a put. */
const MAX_BATCH = 64
const TIMEOUT_MS = 10_000

/**
 * Compare-and-swaps a placement group's replica set. A change that may add a replica names the revision from `passFence`.
 * `done` gets an error only if the request itself failed.
 */
export type ChangeReplicas = (
  group: PlacementGroup,
  copies: PlacementGroupRecord['copies'],
  done: Done<unknown, AnyFailure>,
  fence?: number,
) => void

type Change = {
  readonly group: PlacementGroup
  readonly copies: PlacementGroupRecord['copies']
  readonly done: Done<unknown, AnyFailure>
  readonly fence: number | undefined
}

export function createChanges(
  { clock, endOfTurn }: Pick<World, 'clock' | 'endOfTurn'>,
  metadata: Pick<MetadataSpace, 'commit'>,
): ChangeReplicas {
  let waiting: readonly Change[] = []

  const send = (): void => {
    // A transaction cannot write a key twice, so a second change to the same placement group is deferred. Its
    // compare-and-swap will then fail.
    const first = new Map<number, Change>()
    for (const change of waiting)
      if (first.size < MAX_BATCH && !first.has(change.group.number)) first.set(change.group.number, change)
    const now = new Set(first.values())
    waiting = waiting.filter((change) => !now.has(change))
    if (waiting.length > 0) endOfTurn(send)
    const request = { compare: [], success: Array.from(now, changeOp), failure: [] }
    metadata.commit(request, { untilMs: clock.monotonicMs() + TIMEOUT_MS, frees: true }, (answered) => {
      for (const { done } of now) done(answered)
    })
  }

  return (group, copies, done, fence) => {
    waiting = [...waiting, { group, copies, done, fence }]
    if (waiting.length === 1) endOfTurn(send)
  }
}

/** Each replica set change is a nested txn, so that a conflict on one placement group does not fail the batch. */
function changeOp({ group: { number, revision }, copies, fence }: Change): RequestOp {
  const key = placementGroupKey(number)
  const txn = {
    compare: [unchanged(key, revision), ...(fence === undefined ? [] : [unchanged(FENCE_KEY, fence)])],
    success: [putOp(key, encodePlacementGroup({ copies }))],
    failure: [],
  }
  return { type: 'txn', txn }
}
