/** Describes the split that created each shard. */
import type { EventHistoryResponse, HistoryShard } from '../../src/protocol/wire/index.ts'
import { formatTimestamp } from './units.ts'

/** A description of the split by shard name, such as `users.7`. */
export type ShardSplits = ReadonlyMap<string, string>

const WHY: { readonly [Why in NonNullable<NonNullable<HistoryShard['cut']>['why']>]: string } = {
  size: 'because it was large',
  end: 'because new keys come at its end',
  load: 'because of its load',
  asked: 'at an operator’s request',
}

export function describeSplits(responses: readonly EventHistoryResponse[]): ShardSplits {
  const splits = new Map<string, string>()
  for (const { part, cut } of responses.flatMap(({ parts = [] }) => parts)) {
    if (cut === undefined) continue
    const { from, why, atMs } = cut
    const words = [`split from ${from}`, why && WHY[why], atMs !== undefined && `at ${formatTimestamp(atMs)}`]
    const description = words.filter((word) => typeof word === 'string').join(' ')
    // Servers may know different amounts about a split: keep the most detailed description.
    if (description.length > (splits.get(part)?.length ?? 0)) splits.set(part, description)
  }
  return splits
}
