/** Aggregates this server's blob metrics. */
import type { MemberId } from '../../platform/base/index.ts'
import { DEFAULT_COPIES } from '../../platform/base/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'
import type { Damage, Keeper } from './keeper.ts'
import type { ShardRecord } from './records.ts'
import { wholeCopies } from './records.ts'
import type { ShardMap } from './shard-map.ts'
import type { Tally } from './tally.ts'

/**
 * `thin` counts under-replicated local blobs. `uncheckedShards` counts local placement groups without an anti-entropy
 * pass yet.
 */
export type ShardsFigures = {
  readonly stored: Tally & { readonly thin: number; readonly uncheckedShards: number }
  readonly damage: Damage
  /** The placement group with the lowest failure margin. Undefined before the first large object. */
  readonly weakest: { readonly number: number; readonly margin: number } | undefined
}

export type FiguresContext = {
  readonly self: MemberId
  readonly places: () => readonly ServerPlace[]
  /** The expected number of blob servers, including those not started yet. */
  readonly expected: () => number
}

export function addUp(
  map: Pick<ShardMap, 'all'>,
  keeper: Pick<Keeper, 'tallies' | 'damage'> | undefined,
  { self, places, expected }: FiguresContext,
): ShardsFigures {
  const stored = { blobs: 0, bytes: 0, late: 0, lost: 0, thin: 0, uncheckedShards: 0 }
  const reached = new Set(places().flatMap(({ server, awayMs }) => (awayMs === 0 ? [server] : [])))
  const possible = Math.min(DEFAULT_COPIES, expected())
  let weakest: ShardsFigures['weakest']
  for (const shard of map.all()) {
    const replicas = wholeCopies(shard)
    const margin = failureMargin('one', replicas.length, replicas.filter(({ server }) => reached.has(server)).length)
    if (weakest === undefined || margin < weakest.margin) weakest = { number: shard.number, margin }
    const tally = keeper?.tallies.get(shard.number)
    if (tally === undefined) {
      if (shard.copies.some(({ server }) => server === self)) stored.uncheckedShards++
      continue
    }
    stored.blobs += tally.blobs
    stored.bytes += tally.bytes
    stored.late += tally.late
    stored.lost += tally.lost
    if (reachedCopies(shard, reached) < possible) stored.thin += tally.blobs
  }
  return { stored, weakest, damage: keeper?.damage ?? { found: 0, mended: 0 } }
}

const reachedCopies = ({ copies }: ShardRecord, reached: ReadonlySet<MemberId>): number =>
  copies.filter(({ state, server }) => state === 'stays' && reached.has(server)).length
