/**
 * Finds one revision for each shard, which together are the space's state at one instant.
 *
 * It reads every shard's revision, and then again. If none has changed, each shard had its revision between the two
 * rounds. A status waits for the shard's intents, so no transaction that committed by then is missing. Holds pause the
 * writes of a busy space, but may lapse at any time: only the second round gives safety.
 */
import { SHARD_PATHS, SHARD_QUERY, STATUS_RESPONSE, type ShardStatus } from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { allSettled, retryConflicts, sendCleanup, sendStep, unlessMoved } from './cross-shard-calls.ts'
import type { ShardedCalls, TimeLeft } from './cross-shard-calls.ts'
import type { Shard } from './shard-map.ts'
import type { Pins } from './snapshot-pins.ts'

/** A shard with the keys that it owned at `revision`. */
export type ShardAtRevision = Shard & Pick<ShardStatus, 'revision'>

/** The transactions that began before the holds still complete, which can take further rounds. */
const MAX_HELD_ROUNDS = 5
/** Writers get time to catch up between two holds. */
const BACKOFF_STEPS = 20

type Attempt =
  | { readonly type: 'agreed'; readonly shards: readonly ShardAtRevision[] }
  /** Only this is a reason to hold the shards. */
  | { readonly type: 'changed' }
  /** A shard has split, or has an intent whose client is gone. */
  | { readonly type: 'blocked' }

/** Resolves with the shards in key order, each pinned. */
export async function findRevisions(
  context: ShardedCalls,
  pins: Pins,
  options: CallOptions | undefined,
): Promise<readonly ShardAtRevision[]> {
  return retryConflicts(context, { what: 'the snapshot', backoffSteps: BACKOFF_STEPS }, options, async (left) => {
    const shards = await context.map.all(left())
    // Before any hold, so that a shard without a leader does not stall the others.
    if (!(await pins.cover(shards, left()))) return undefined
    const unheld = await readUntilAgreed(context, shards, 2, left)
    const attempt = unheld.type === 'changed' ? await readWhileHeld(context, shards, left) : unheld
    return attempt.type === 'agreed' ? attempt.shards : undefined
  })
}

async function readWhileHeld(context: ShardedCalls, shards: readonly Shard[], left: TimeLeft): Promise<Attempt> {
  const releases: (() => Promise<void>)[] = []
  const hold = async (shard: Shard): Promise<void> => {
    const { outcome } = await sendStep(context, shard, { type: 'hold' }, left())
    if (outcome.type !== 'locked') return
    releases.push(async () => sendCleanup(context, shard, { type: 'release', hold: outcome.id.index }))
  }
  try {
    await allSettled(shards.map(hold))
    return await readUntilAgreed(context, shards, MAX_HELD_ROUNDS, left)
  } finally {
    await Promise.all(releases.map(async (release) => release()))
  }
}

async function readUntilAgreed(
  context: ShardedCalls,
  shards: readonly Shard[],
  maxRounds: number,
  left: TimeLeft,
): Promise<Attempt> {
  let previous: readonly ShardAtRevision[] = []
  for (let round = 0; round < maxRounds; round++) {
    const found = await Promise.all(shards.map(async (shard) => readRevision(context, shard, left())))
    const current = found.filter((shard) => shard !== undefined)
    if (current.length < shards.length) return { type: 'blocked' }
    const isUnchanged = current.every(({ revision }, at) => revision === previous[at]?.revision)
    if (isUnchanged) return { type: 'agreed', shards: current }
    previous = current
  }
  return { type: 'changed' }
}

/** The shard map covers all keys, and each shard confirms its part of it. */
async function readRevision(
  context: ShardedCalls,
  shard: Shard,
  options: CallOptions,
): Promise<ShardAtRevision | undefined> {
  const message = SHARD_QUERY.encode({ type: 'status', bounds: shard })
  const rpc = { path: SHARD_PATHS.query, message, writes: false, decode: STATUS_RESPONSE.decode }
  const status = await unlessMoved(context, shard, context.routing.open(shard).calls.call(rpc, options))
  if (status === undefined || status.hasIntents) return undefined
  return { ...shard, clusterId: status.clusterId, revision: status.revision }
}
