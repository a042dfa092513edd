/**
 * Applies the log entries of a shard split, in which the parent hands the tail of its key range to a new child. Each
 * has its own log, from which any leader can resume, so duplicate or late entries have no effect.
 */
import type { Result, SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, err, failure, invariant, labChecksEnabled, ok } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { HashScope, MvccStore } from '../../../storage/mvcc/index.ts'
import type { SplitEntry, SplitPosition, Handoff, ShardBounds, ShardSplits } from '../../../protocol/wire/index.ts'
import { covers, decodeShardSplits, encodeShardSplits, isValidSplitKey } from '../../../protocol/wire/index.ts'
import { recordKey } from '../metadata-records.ts'
import type { Answer, ReplicaOptions } from '../types.ts'
import { writeBounds } from './shard-bounds.ts'

const NO_SPLITS: ShardSplits = { highest: 0, handoffs: [] }

/** Loads the split state. A child shard rejects clients even before it has applied its first entries. */
export function loadSplits(
  engine: EngineReader,
  { space, bounds, isChild = false }: Pick<ReplicaOptions, 'space' | 'bounds' | 'isChild'>,
): ShardSplits {
  const stored = engine.get(recordKey(space, 'cuts', EMPTY))
  if (stored === undefined) return isChild && bounds !== undefined ? startReceiving(NO_SPLITS, bounds) : NO_SPLITS
  const splits = decodeShardSplits(stored)
  invariant(splits.ok, 'splits-record', () => (splits.ok ? '' : splits.error.message))
  return splits.value
}

/** After the store is reopened, tells it which key ranges were handed to child shards, and resumes removing them. */
export function resumeDiscards({ handoffs }: ShardSplits, { handover }: MvccStore): void {
  const last = handoffs.at(-1)
  if (last !== undefined) handover.resumeEnd(last.start)
  for (const handoff of handoffs) if (handoff.phase === 'discarded') handover.resumeDiscard(handoff)
}

/** Whether a split in progress needs old key versions kept; otherwise the child shard could miss a deletion. */
export function holdsOldVersions({ running, receiving, handoffs }: ShardSplits): boolean {
  return running !== undefined || receiving !== undefined || handoffs.some(({ phase }) => phase === 'closed')
}

/** The keys and revisions that a shard's replicas can compare by hash; undefined for all. */
export function hashScope({ bounds, splits }: Pick<SplitState, 'bounds' | 'splits'>): HashScope | undefined {
  // Hash nothing while a child shard is still receiving its keys: its revisions are incomplete.
  if (splits.receiving !== undefined) return { after: Number.POSITIVE_INFINITY, end: EMPTY }
  const last = splits.handoffs.at(-1)
  return last && { after: last.revision, end: bounds?.end ?? EMPTY }
}

/** The part of a shard's replicated state that a split changes. */
export type SplitState = { bounds: ShardBounds | undefined; splits: ShardSplits; readonly store: MvccStore }

/** Applies one log entry of a shard split. Call inside the engine's `applyBatch`. */
export function applySplit(state: SplitState, space: SpaceId, entry: SplitEntry, writer: EngineWriter): Result<Answer> {
  const { bounds, splits, store } = state
  if (bounds === undefined) return err(failure('space-kind', 'only shards of sharded spaces can be split'))
  const next = nextSplits(bounds, splits, store, entry)
  if (next !== undefined) {
    if (labChecksEnabled()) checkSplitEntry(entry, bounds, next, store)
    if ('indexes' in entry) store.handover.inherit(entry.indexes ?? [], writer)
    if (entry.type === 'take') store.handover.take(entry.pairs, writer)
    if (entry.type === 'open') store.handover.open(entry.revision, writer)
    if (entry.type === 'discard') {
      const handoff = next.handoffs.find(({ child }) => child === entry.child)
      invariant(handoff !== undefined, 'discards-a-handoff', () => `child ${entry.child}`)
      store.handover.discard(handoff, handoff.revision, writer)
    }
    if (entry.type === 'give') {
      state.bounds = { start: bounds.start, end: next.handoffs.at(-1)?.start ?? EMPTY }
      writeBounds(writer, space, state.bounds)
      store.handover.give(state.bounds.end, writer)
    }
    state.splits = next
    writer.put(recordKey(space, 'cuts', EMPTY), encodeShardSplits(next))
  }
  return ok({ body: EMPTY, revision: store.revision })
}

/** Lab check of an entry that takes effect: a child gets only its own keys, and a parent discards none of its own. */
function checkSplitEntry(entry: SplitEntry, bounds: ShardBounds, next: ShardSplits, store: MvccStore): void {
  if (entry.type === 'take') for (const { key } of entry.pairs) invariant(covers(bounds, key, EMPTY), 'takes-own-keys')
  if (entry.type === 'open') {
    const isAfterKeys = store.revision <= Math.max(entry.revision, store.compactedRevision)
    invariant(isAfterKeys, 'opens-after-its-keys', `${entry.revision}`)
  }
  if (entry.type !== 'discard') return
  for (const { child, start } of next.handoffs)
    invariant(bounds.end.length > 0 && compareBytes(bounds.end, start) <= 0, 'keeps-own-keys', `child ${child}`)
}

/** The split state after the entry, or undefined if the entry has no effect. */
function nextSplits(
  bounds: ShardBounds,
  splits: ShardSplits,
  store: MvccStore,
  entry: SplitEntry,
): ShardSplits | undefined {
  const { highest, running, handoffs, receiving } = splits
  switch (entry.type) {
    case 'begin': {
      const { child, at } = entry
      const isNew = child > highest && running === undefined && receiving === undefined
      const isInside = isValidSplitKey(at) && compareBytes(at, bounds.start) > 0 && covers(bounds, at, EMPTY)
      return isNew && isInside ? { highest: child, running: { child, at, since: store.revision }, handoffs } : undefined
    }
    case 'drop': {
      // A split cannot be aborted after cutover: the child shard must start serving, because clients may already know
      // of it.
      if (running?.child === entry.child) return { highest, handoffs }
      return entry.child > highest ? { ...splits, highest: entry.child } : undefined
    }
    case 'give': {
      if (running?.child !== entry.child) return undefined
      const { child, at: start } = running
      return {
        highest,
        handoffs: [...handoffs, { child, start, end: bounds.end, revision: store.revision, phase: 'closed' }],
      }
    }
    case 'given':
      return withPhase(splits, entry, 'closed', 'given')
    case 'discard':
      return withPhase(splits, entry, 'given', 'discarded')
    case 'receive':
      return startReceiving(splits, bounds)
    case 'take':
      return receiving !== undefined && isSamePosition(receiving, entry.from)
        ? { ...splits, receiving: entry.to }
        : undefined
    case 'open':
      return receiving?.type === 'change' && receiving.main > entry.revision ? { highest, handoffs } : undefined
    default:
      return entry satisfies never
  }
}

function startReceiving({ highest, handoffs }: ShardSplits, { start }: ShardBounds): ShardSplits {
  return { highest, handoffs, receiving: { type: 'key', key: start } }
}

function withPhase(
  splits: ShardSplits,
  { child }: { readonly child: number },
  from: Handoff['phase'],
  to: Handoff['phase'],
): ShardSplits | undefined {
  const handoff = splits.handoffs.find((handoff) => handoff.child === child && handoff.phase === from)
  if (handoff === undefined) return undefined
  return { ...splits, handoffs: splits.handoffs.map((one) => (one === handoff ? { ...one, phase: to } : one)) }
}

function isSamePosition(a: SplitPosition, b: SplitPosition): boolean {
  if (a.type === 'key') return b.type === 'key' && compareBytes(a.key, b.key) === 0
  return b.type === 'change' && a.main === b.main && a.sub === b.sub
}
