/**
 * Applies the log entries of a shard split, in which the parent hands the tail of its key range to a new child. Each
 * has its own log, from which any leader can resume, so duplicate or late entries have no effect.
 */
import type { Result, SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, err, failure, invariant, ok } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { HashScope, MvccStore } from '../../../storage/mvcc/index.ts'
import type { SplitEntry, SplitPosition, Handoff, ShardBounds, ShardSplits } from '../../../protocol/wire/index.ts'
import { covers, decodeShardSplits, encodeShardSplits, isValidSplitKey } from '../../../protocol/wire/index.ts'
import { recordKey } from '../metadata-records.ts'
import type { Answer, ReplicaOptions } from '../types.ts'
import { writeBounds } from './shard-bounds.ts'

const NO_SPLITS: ShardSplits = { highest: 0, gifts: [] }

/** Loads the split state. A child shard rejects clients even before it has applied its first entries. */
export function loadSplits(
  engine: EngineReader,
  { space, bounds, isHeir = false }: Pick<ReplicaOptions, 'space' | 'bounds' | 'isHeir'>,
): ShardSplits {
  const stored = engine.get(recordKey(space, 'cuts', EMPTY))
  if (stored === undefined) return isHeir && bounds !== undefined ? begun(NO_SPLITS, bounds) : NO_SPLITS
  const cuts = decodeShardSplits(stored)
  invariant(cuts.ok, 'cuts-record', () => (cuts.ok ? '' : cuts.error.message))
  return cuts.value
}

/** After the store is reopened, resumes removing the key ranges handed to child shards. */
export function resumeDiscards({ gifts }: ShardSplits, { handover }: MvccStore): void {
  for (const handoff of gifts) if (handoff.phase === 'discarded') handover.resumeDiscard(handoff)
}

/** Whether a split in progress needs old key versions kept; otherwise the child shard could miss a deletion. */
export function holdsOldVersions({ running, gifts }: ShardSplits): boolean {
  return running !== undefined || gifts.some(({ phase }) => phase === 'closed')
}

/** The keys and revisions that a shard's replicas can compare by hash; undefined for all. */
export function hashScope({ bounds, cuts }: Pick<SplitState, 'bounds' | 'cuts'>): HashScope | undefined {
  // Hash nothing while a child shard is still receiving its keys: its revisions are incomplete.
  if (cuts.receiving !== undefined) return { after: Number.POSITIVE_INFINITY, end: EMPTY }
  const last = cuts.gifts.at(-1)
  return last && { after: last.revision, end: bounds?.end ?? EMPTY }
}

/** The part of a shard's replicated state that a split changes. */
export type SplitState = { bounds: ShardBounds | undefined; cuts: ShardSplits; readonly store: MvccStore }

/** Applies one log entry of a shard split. Call inside the engine's `applyBatch`. */
export function applySplit(state: SplitState, space: SpaceId, entry: SplitEntry, writer: EngineWriter): Result<Answer> {
  const { bounds, cuts, store } = state
  if (bounds === undefined) return err(failure('space-kind', 'only shards of sharded spaces can be split'))
  const next = nextSplits(bounds, cuts, store, entry)
  if (next !== undefined) {
    if (entry.type === 'take') store.handover.take(entry.pairs, writer)
    if (entry.type === 'open') store.handover.open(entry.revision, writer)
    if (entry.type === 'discard') {
      const handoff = next.gifts.find(({ heir }) => heir === entry.heir) as Handoff
      store.handover.discard(handoff, handoff.revision, writer)
    }
    if (entry.type === 'give') {
      state.bounds = { start: bounds.start, end: next.gifts.at(-1)?.start ?? EMPTY }
      writeBounds(writer, space, state.bounds)
    }
    state.cuts = next
    writer.put(recordKey(space, 'cuts', EMPTY), encodeShardSplits(next))
  }
  return ok({ body: EMPTY, revision: store.revision })
}

/** The split state after the entry, or undefined if the entry has no effect. */
function nextSplits(
  bounds: ShardBounds,
  cuts: ShardSplits,
  store: MvccStore,
  entry: SplitEntry,
): ShardSplits | undefined {
  const { highest, running, gifts, receiving } = cuts
  switch (entry.type) {
    case 'begin': {
      const { heir, at } = entry
      const isNew = heir > highest && running === undefined && receiving === undefined
      const isInside = isValidSplitKey(at) && compareBytes(at, bounds.start) > 0 && covers(bounds, at, EMPTY)
      return isNew && isInside ? { highest: heir, running: { heir, at, since: store.revision }, gifts } : undefined
    }
    case 'drop': {
      // A split cannot be aborted after cutover: the child shard must start serving, because clients may already know
      // of it.
      if (running?.heir === entry.heir) return { highest, gifts }
      return entry.heir > highest ? { ...cuts, highest: entry.heir } : undefined
    }
    case 'give': {
      if (running?.heir !== entry.heir) return undefined
      const { heir, at: start } = running
      return { highest, gifts: [...gifts, { heir, start, end: bounds.end, revision: store.revision, phase: 'closed' }] }
    }
    case 'given':
      return withPhase(cuts, entry, 'closed', 'given')
    case 'discard':
      return withPhase(cuts, entry, 'given', 'discarded')
    case 'receive':
      return begun(cuts, bounds)
    case 'take':
      return receiving !== undefined && isSame(receiving, entry.from) ? { ...cuts, receiving: entry.to } : undefined
    case 'open':
      return receiving?.type === 'change' && receiving.main > entry.revision ? { highest, gifts } : undefined
    default:
      return entry satisfies never
  }
}

function begun({ highest, gifts }: ShardSplits, { start }: ShardBounds): ShardSplits {
  return { highest, gifts, receiving: { type: 'key', key: start } }
}

function withPhase(
  cuts: ShardSplits,
  { heir }: { readonly heir: number },
  from: Handoff['phase'],
  to: Handoff['phase'],
): ShardSplits | undefined {
  const handoff = cuts.gifts.find((one) => one.heir === heir && one.phase === from)
  if (handoff === undefined) return undefined
  return { ...cuts, gifts: cuts.gifts.map((one) => (one === handoff ? { ...one, phase: to } : one)) }
}

function isSame(a: SplitPosition, b: SplitPosition): boolean {
  if (a.type === 'key') return b.type === 'key' && compareBytes(a.key, b.key) === 0
  return b.type === 'change' && a.main === b.main && a.sub === b.sub
}
