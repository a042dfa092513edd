/**
 * Resume tokens for watches on a sharded space. A token lists each key range with its shard and next revision. If the
 * shard has split since, it redirects the resumed watch.
 */
import type { Failure } from '../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  failure,
  fromBase64,
  refuse,
  SkeinError,
  toBase64,
} from '../../platform/base/index.ts'
import { covers, intersectBounds, type ShardBounds } from '../../protocol/wire/index.ts'
import type { Interval } from '../base/bytes.ts'
import type { Shard } from './shard-map.ts'

/** The keys to watch in one shard, and the start revision. Without one, the watch begins with the next change. */
export type Start = { readonly shard: Shard; readonly keys: Interval; readonly start: number | undefined }

/** Where a watch resumes: a shard, and the revision after the last consumed batch, once that is known. */
export type ResumePoint = { readonly shardId: bigint; readonly next: number | undefined }

type WatchedShard = ResumePoint & { readonly keys: Interval }

/** One entry of a watch's resume token: a shard's id, key range and next revision. */
export type ShardPosition = ShardBounds & { readonly id: string; readonly next: number }

/** Encodes a resume token; undefined until every shard's next revision is known. */
export function tokenOf(watches: Iterable<WatchedShard>): string | undefined {
  const all = Array.from(watches).toSorted((a, b) => compareBytes(a.keys.key, b.keys.key))
  const [first] = all
  if (first === undefined || all.some(({ next }) => next === undefined)) return undefined
  const items = all.map(({ shardId, keys, next }) => `${shardId.toString(16)}:${next}:${toBase64(endOf(keys))}`)
  return [toBase64(first.keys.key), ...items].join(',')
}

/** The interval's exclusive end, or empty if it is unbounded. */
function endOf({ key, rangeEnd }: Interval): Uint8Array {
  if (rangeEnd.length === 0) return concatBytes([key, Uint8Array.of(0)])
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? EMPTY : rangeEnd
}

/** Whether the shard map has every shard named in a watch's resume token. */
export function areListed(shards: readonly Shard[], positions: readonly ShardPosition[] | undefined): boolean {
  const ids = new Set(shards.map(idOf))
  return positions?.every(({ id }) => ids.has(id)) ?? true
}

/** The per-shard starting points of a watch, from its resume token if it has one. */
export function startsIn(
  shards: readonly Shard[],
  keys: Interval,
  positions: readonly ShardPosition[] | undefined,
): readonly Start[] {
  if (positions === undefined)
    return shards.flatMap((shard) => {
      const overlap = intersectBounds(shard, keys)
      return overlap === undefined ? [] : [{ shard, keys: overlap, start: undefined }]
    })
  const all = { start: positions[0]?.start ?? EMPTY, end: positions.at(-1)?.end ?? EMPTY }
  if (!covers(all, keys.key, keys.rangeEnd)) throw new SkeinError(TOKEN_MISMATCH)
  return positions.flatMap((position) => {
    const overlap = intersectBounds(position, keys)
    if (overlap === undefined) return []
    const shard = shards.find((candidate) => idOf(candidate) === position.id)
    if (shard === undefined) throw new SkeinError(TOKEN_MISMATCH)
    return [{ shard, keys: overlap, start: position.next }]
  })
}

/**
 * Resume tokens use shard ids, not names: a cluster restored from a backup reuses the names but restarts revisions, so
 * a watch resumed from an old token would silently miss changes.
 */
const idOf = ({ clusterId }: Shard): string => clusterId.toString(16)

/** Parses a resume token. Throws `invalid-request` if it is malformed. */
export function readToken(token: string): readonly ShardPosition[] {
  const [first = '', ...items] = token.split(',')
  let start = fromBase64(first)
  const positions: ShardPosition[] = []
  for (const item of items) {
    const [, id, next, text = ''] = /^([0-9a-f]{1,16}):(\d{1,16}):([\w+/=]*)$/.exec(item) ?? []
    const end = fromBase64(text)
    if (start === undefined || end === undefined || id === undefined || !Number.isSafeInteger(Number(next))) break
    positions.push({ id, next: Number(next), start, end })
    start = end
  }
  if (positions.length > 0 && positions.length === items.length) return positions
  return refuse('invalid-request', 'the option after is not a resume token of a watch on a sharded space')
}

const TOKEN_MISMATCH: Failure = {
  ...failure('wrong-cluster', 'the resume token belongs to another key range, a deleted space or another cluster'),
  hint: 'Read the keys again, and watch from there without a token.',
}
