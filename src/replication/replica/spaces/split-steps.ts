/**
 * The next steps of a shard split, as a pure function of the parent's and child's replicated state, so that any leader
 * can resume it.
 */
import { invariant, labChecksEnabled, type GroupId } from '../../../platform/base/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import type { SplitEntry, SplitPosition, ShardBounds, ShardSplits } from '../../../protocol/wire/index.ts'

export type SplitStep =
  | { readonly to: 'parent' | 'child'; readonly entry: SplitEntry }
  /** The split is over; record in the catalogue whether the child shard now serves clients or was abandoned. */
  | { readonly to: 'catalogue'; readonly isOpen: boolean }

type SplitTake = Extract<SplitEntry, { type: 'take' }>

export type SplitShards = {
  readonly parent: { readonly bounds: ShardBounds | undefined; readonly splits: ShardSplits; readonly store: MvccStore }
  /** Split state applied by this server's replica of the child shard. Undefined if there is no replica yet. */
  readonly child: ShardSplits | undefined
  /** The split requested in the catalogue. */
  readonly wanted: { readonly child: GroupId; readonly at: Uint8Array }
  /** Whether the child shard has stalled for so long that the split is aborted. */
  readonly isStuck: boolean
  /**
   * Whether the parent shard should cut over without waiting for the child shard to catch up, because writes keep
   * coming.
   */
  readonly isSlow: boolean
  /** How many entries may be pipelined before cutover. */
  readonly window: number
}

/** Maximum log entries proposed to the child shard at once during a split. */
export const MAX_PIPELINED_ENTRIES = 16

/**
 * Returns the split steps that can be taken now; none if they need a local replica of the child. No write may be in
 * progress on the parent.
 *
 * Entries for the child are pipelined: before cutover to outpace the clients' writes, and after it because clients wait
 * until the child opens. If one entry is lost, those after it have no effect.
 */
export function nextSplitSteps(shards: SplitShards): readonly SplitStep[] {
  const steps: SplitStep[] = []
  const isHandedOff = shards.parent.splits.handoffs.some(({ child }) => child === shards.wanted.child)
  const maxSteps = isHandedOff ? MAX_PIPELINED_ENTRIES : shards.window
  let { child } = shards
  for (;;) {
    const step = nextSplitStep({ ...shards, child })
    // The parent acts only on what the child has applied, never on what it is expected to apply.
    if (step === undefined || (steps.length > 0 && step.to !== 'child')) return steps
    steps.push(step)
    if (steps.length >= maxSteps || step.to !== 'child' || step.entry.type !== 'take') return steps
    child = { highest: 0, handoffs: [], receiving: step.entry.to }
  }
}

function nextSplitStep({ parent, child, wanted, isStuck, isSlow }: SplitShards): SplitStep | undefined {
  const { splits, store } = parent
  const number = wanted.child
  const handoff = splits.handoffs.find((handoff) => handoff.child === number)
  if (handoff !== undefined && handoff.phase !== 'closed') return { to: 'catalogue', isOpen: true }
  if (handoff !== undefined) {
    if (child === undefined) return undefined
    const { receiving } = child
    if (receiving === undefined) return { to: 'parent', entry: { type: 'given', child: number } }
    const hasAll = receiving.type === 'change' && receiving.main > handoff.revision
    return {
      to: 'child',
      entry: hasAll
        ? { type: 'open', revision: handoff.revision, ...indexesOf(store) }
        : nextTake(parent, receiving, handoff),
    }
  }
  const isRunning = splits.running?.child === number
  // The parent shard has seen this child shard's number but has no split in progress with it, so the split was aborted.
  if (!isRunning && splits.highest >= number) return { to: 'catalogue', isOpen: false }
  const drop = { to: 'parent', entry: { type: 'drop', child: number } } as const
  if (isStuck || child === undefined) return isStuck ? drop : undefined
  if (!isRunning) return { to: 'parent', entry: { type: 'begin', ...wanted } }
  const { receiving } = child
  if (receiving === undefined) return drop
  const take = nextTake(parent, receiving, { start: wanted.at, end: parent.bounds?.end ?? wanted.at })
  // Cut over when one log entry can bring the child shard up to date, so that clients barely wait.
  const isNearlyCaughtUp = receiving.type === 'change' && take.to.type === 'change' && take.to.main > store.revision
  if (isNearlyCaughtUp || (isSlow && receiving.type === 'change'))
    return { to: 'parent', entry: { type: 'give', child: number } }
  return { to: 'child', entry: take }
}

function nextTake({ splits, store }: SplitShards['parent'], from: SplitPosition, keys: ShardBounds): SplitTake {
  // The newest versions would include those of a write that may still be rolled back.
  if (labChecksEnabled()) invariant(store.isWhole(), 'gives-whole-writes')
  if (from.type === 'change') {
    const { pairs, next } = store.handover.changes(keys, from)
    return { type: 'take', from, to: { type: 'change', ...next }, pairs, ...indexesOf(store) }
  }
  const { pairs, next } = store.handover.page({ start: from.key, end: keys.end })
  // After the last page of keys is copied to the child shard, replay all changes since the split began, even for keys
  // already copied.
  const first = (splits.running?.since ?? 0) + 1
  return {
    type: 'take',
    from,
    to: next === undefined ? { type: 'change', main: first, sub: 0 } : { type: 'key', key: next },
    pairs,
    ...indexesOf(store),
  }
}

/** Every entry for the child has them, so that it cannot open without the parent's last definitions. */
function indexesOf(store: MvccStore): Pick<SplitTake, 'indexes'> {
  const indexes = store.handover.indexes()
  return indexes.length === 0 ? {} : { indexes }
}
