/**
 * Writes replica set changes in batches: draining a server touches up to 256 placement groups, and each cross-region
 * write takes about 200 ms.
 */
import type { AnyFailure, Done } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Shard, ShardRecord } from './records.ts'
import { encodeShard } from './records.ts'
import type { FilesSpace } from '../metadata/index.ts'
import { putting, shardKey, unchanged } from '../metadata/index.ts'

/** Changes per transaction: the limit is 128 operations, and each change is a nested txn with a put. */
const AT_ONCE = 64
const PATIENCE_MS = 10_000

/** Compare-and-swaps a placement group's replica set. `done` gets an error only if the request itself failed. */
export type ChangeShard = (shard: Shard, copies: ShardRecord['copies'], done: Done<unknown, AnyFailure>) => void

type Change = {
  readonly shard: Shard
  readonly copies: ShardRecord['copies']
  readonly done: Done<unknown, AnyFailure>
}

export function createChanges(
  { clock, endOfTurn }: Pick<World, 'clock' | 'endOfTurn'>,
  files: Pick<FilesSpace, 'commit'>,
): ChangeShard {
  let waiting: readonly Change[] = []

  const send = (): void => {
    // A transaction cannot write a key twice, so a second change to a group is deferred. Its compare will then fail.
    const first = new Map<number, Change>()
    for (const change of waiting)
      if (first.size < AT_ONCE && !first.has(change.shard.number)) first.set(change.shard.number, change)
    const now = new Set(first.values())
    waiting = waiting.filter((change) => !now.has(change))
    if (waiting.length > 0) endOfTurn(send)
    const request = { compare: [], success: Array.from(now, changing), failure: [] }
    files.commit(request, { untilMs: clock.monotonicMs() + PATIENCE_MS, frees: true }, (answered) => {
      for (const { done } of now) done(answered)
    })
  }

  return (shard, copies, done) => {
    waiting = [...waiting, { shard, copies, done }]
    if (waiting.length === 1) endOfTurn(send)
  }
}

/** Each change is a nested txn, so that a conflict on one placement group does not fail the batch. */
function changing({ shard: { number, revision }, copies }: Change): RequestOp {
  const key = shardKey(number)
  const txn = { compare: [unchanged(key, revision)], success: [putting(key, encodeShard({ copies }))], failure: [] }
  return { type: 'txn', txn }
}
