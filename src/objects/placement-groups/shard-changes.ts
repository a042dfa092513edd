/**
 * Writes which servers have copies of a shard. Everything that this server changes at the same time becomes one
 * transaction, because a drained server has copies of up to 256 shards, and each write between regions takes a fifth of
 * a second.
 */
import type { AnyFailure, Done } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Shard, ShardRecord } from './records.ts'
import { encodeShard } from './records.ts'
import type { FilesSpace } from '../metadata/index.ts'
import { putting, shardKey, unchanged } from '../metadata/index.ts'

/** A transaction has at most 128 operations, and each change has one of its own in it. */
const AT_ONCE = 64
const PATIENCE_MS = 10_000

/**
 * Replaces the copies of a shard, unless the record has changed since. `done` gets an error if nobody says whether that
 * was so.
 */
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
    // No transaction may write a key twice. The later change is made for a state that is gone then, and has no effect.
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

/** Other servers change shards too, so each change has a condition of its own and holds up no other one. */
function changing({ shard: { number, revision }, copies }: Change): RequestOp {
  const key = shardKey(number)
  const txn = { compare: [unchanged(key, revision)], success: [putting(key, encodeShard({ copies }))], failure: [] }
  return { type: 'txn', txn }
}
