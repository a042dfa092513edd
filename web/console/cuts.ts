/** Describes the split that created each shard. */
import type { HistoryAnswer, PartOfPast } from '../../src/protocol/wire/index.ts'
import { moment } from './units.ts'

/** A description of the split by shard name, such as `users.7`. */
export type Cuts = ReadonlyMap<string, string>

const WHY: { readonly [Why in NonNullable<NonNullable<PartOfPast['cut']>['why']>]: string } = {
  size: 'because it was large',
  end: 'because new keys come at its end',
  load: 'because of many writes',
  asked: 'because somebody asked for it',
}

export function cutsIn(answers: readonly HistoryAnswer[]): Cuts {
  const cuts = new Map<string, string>()
  for (const { part, cut } of answers.flatMap(({ parts = [] }) => parts)) {
    if (cut === undefined) continue
    const { from, why, atMs } = cut
    const words = [`cut from ${from}`, why && WHY[why], atMs !== undefined && `at ${moment(atMs)}`]
    const told = words.filter((word) => typeof word === 'string').join(' ')
    // Servers may know different amounts about a split: keep the most detailed description.
    if (told.length > (cuts.get(part)?.length ?? 0)) cuts.set(part, told)
  }
  return cuts
}
