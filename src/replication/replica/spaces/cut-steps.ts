/**
 * What the leader of a part does next in a cut, as a pure function of what the two parts have in their logs. So any
 * leader goes on where the last one stopped.
 */
import type { GroupId } from '../../../platform/base/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import type { CutEntry, CutPosition, PartBounds, PartCuts } from '../../../protocol/wire/index.ts'

export type CutStep =
  | { readonly to: 'giver' | 'heir'; readonly entry: CutEntry }
  /** The cut is over, and the catalogue has to know: the heir is open, or there will be none. */
  | { readonly to: 'catalogue'; readonly isOpen: boolean }

type CutTake = Extract<CutEntry, { type: 'take' }>

export type CutParts = {
  readonly giver: { readonly bounds: PartBounds | undefined; readonly cuts: PartCuts; readonly store: MvccStore }
  /** What the heir's copy on this server has applied. Undefined if there is none yet. */
  readonly heir: PartCuts | undefined
  /** The cut that the catalogue wants. */
  readonly wanted: { readonly heir: GroupId; readonly at: Uint8Array }
  /** Whether the heir has not got any further for so long that the cut is given up. */
  readonly isStuck: boolean
  /** Whether the giver should stop waiting until few changes are left, because there are always more. */
  readonly isSlow: boolean
}

/** So many entries go to the heir's log at once. */
const MOST_AT_ONCE = 16

/**
 * Returns the steps that can be taken at once, or none if the next one needs a copy of the heir on this server. The
 * store of the giver must be whole.
 *
 * Once the giver refuses the keys, clients wait until the heir is open. So the heir gets all that it lacks together
 * with the entry that opens it, instead of one entry after the other. If an entry is lost, those after it have no
 * effect.
 */
export function nextCutSteps(parts: CutParts): readonly CutStep[] {
  const steps: CutStep[] = []
  const isGiven = parts.giver.cuts.gifts.some(({ heir }) => heir === parts.wanted.heir)
  let { heir } = parts
  for (;;) {
    const step = nextCutStep({ ...parts, heir })
    if (step !== undefined) steps.push(step)
    if (!isGiven || steps.length === MOST_AT_ONCE || step?.to !== 'heir' || step.entry.type !== 'take') return steps
    heir = { highest: 0, gifts: [], receiving: step.entry.to }
  }
}

function nextCutStep({ giver, heir, wanted, isStuck, isSlow }: CutParts): CutStep | undefined {
  const { cuts, store } = giver
  const number = wanted.heir
  const gift = cuts.gifts.find((one) => one.heir === number)
  if (gift !== undefined && gift.phase !== 'closed') return { to: 'catalogue', isOpen: true }
  if (gift !== undefined) {
    if (heir === undefined) return undefined
    const { receiving } = heir
    if (receiving === undefined) return { to: 'giver', entry: { type: 'given', heir: number } }
    const hasAll = receiving.type === 'change' && receiving.main > gift.revision
    return { to: 'heir', entry: hasAll ? { type: 'open', revision: gift.revision } : nextTake(giver, receiving, gift) }
  }
  const isRunning = cuts.running?.heir === number
  // An heir that the giver knows without having a cut with it was dropped.
  if (!isRunning && cuts.highest >= number) return { to: 'catalogue', isOpen: false }
  const drop = { to: 'giver', entry: { type: 'drop', heir: number } } as const
  if (isStuck || heir === undefined) return isStuck ? drop : undefined
  if (!isRunning) return { to: 'giver', entry: { type: 'begin', ...wanted } }
  const { receiving } = heir
  if (receiving === undefined) return drop
  const take = nextTake(giver, receiving, { start: wanted.at, end: giver.bounds?.end ?? wanted.at })
  // One entry can bring the heir all that it lacks, so clients will hardly have to wait for that.
  const isNear = receiving.type === 'change' && take.to.type === 'change' && take.to.main > store.revision
  if (isNear || (isSlow && receiving.type === 'change')) return { to: 'giver', entry: { type: 'give', heir: number } }
  return { to: 'heir', entry: take }
}

function nextTake({ cuts, store }: CutParts['giver'], from: CutPosition, keys: PartBounds): CutTake {
  if (from.type === 'change') {
    const { pairs, next } = store.handover.changes(keys, from)
    return { type: 'take', from, to: { type: 'change', ...next }, pairs }
  }
  const { pairs, next } = store.handover.page({ start: from.key, end: keys.end })
  // What has changed since the cut began comes after the last page, also keys that a page has brought.
  const first = (cuts.running?.since ?? 0) + 1
  return {
    type: 'take',
    from,
    to: next === undefined ? { type: 'change', main: first, sub: 0 } : { type: 'key', key: next },
    pairs,
  }
}
