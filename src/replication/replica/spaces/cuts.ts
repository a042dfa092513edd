/**
 * Carries out the entries of a cut. A part of a wide space (the giver) hands the end of its keys to a new part (the
 * heir). Each of the two has its own log, and every leader goes on from what these say. So an entry that comes twice,
 * or too late, has no effect.
 */
import type { Result, SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, err, failure, invariant, ok } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { HashScope, MvccStore } from '../../../storage/mvcc/index.ts'
import type { CutEntry, CutPosition, Gift, PartBounds, PartCuts } from '../../../protocol/wire/index.ts'
import { covers, decodePartCuts, encodePartCuts, isCut } from '../../../protocol/wire/index.ts'
import { recordKey } from '../records.ts'
import type { Answer, ReplicaOptions } from '../types.ts'
import { writeBounds } from './bounds.ts'

const NO_CUTS: PartCuts = { highest: 0, gifts: [] }

/** An heir refuses clients already before it has applied its first entries. */
export function loadCuts(
  engine: EngineReader,
  { space, bounds, isHeir = false }: Pick<ReplicaOptions, 'space' | 'bounds' | 'isHeir'>,
): PartCuts {
  const stored = engine.get(recordKey(space, 'cuts', EMPTY))
  if (stored === undefined) return isHeir && bounds !== undefined ? begun(NO_CUTS, bounds) : NO_CUTS
  const cuts = decodePartCuts(stored)
  invariant(cuts.ok, 'cuts-record', () => (cuts.ok ? '' : cuts.error.message))
  return cuts.value
}

/** Lets a store that was just opened go on with the removal of pairs that the part gave away. */
export function resumeDiscards({ gifts }: PartCuts, { handover }: MvccStore): void {
  for (const gift of gifts) if (gift.phase === 'discarded') handover.resumeDiscard(gift)
}

/**
 * Whether old versions must stay. Otherwise the heir might miss a deletion, because it gets the newest version of what
 * has changed since the cut began.
 */
export function holdsOldVersions({ running, gifts }: PartCuts): boolean {
  return running !== undefined || gifts.some(({ phase }) => phase === 'closed')
}

/** Returns what can be compared between the copies of a part, or undefined if that is everything. */
export function hashScope({ bounds, cuts }: Pick<CutState, 'bounds' | 'cuts'>): HashScope | undefined {
  // An heir that is not open yet has revisions that are still being filled.
  if (cuts.receiving !== undefined) return { after: Number.POSITIVE_INFINITY, end: EMPTY }
  const last = cuts.gifts.at(-1)
  return last && { after: last.revision, end: bounds?.end ?? EMPTY }
}

/** The replicated state that an entry changes. */
export type CutState = { bounds: PartBounds | undefined; cuts: PartCuts; readonly store: MvccStore }

/** Carries an entry out. Must be called inside the engine's `applyBatch`. */
export function applyCut(state: CutState, space: SpaceId, entry: CutEntry, writer: EngineWriter): Result<Answer> {
  const { bounds, cuts, store } = state
  if (bounds === undefined) return err(failure('space-kind', 'only parts of wide spaces are cut'))
  const next = nextCuts(bounds, cuts, store, entry)
  if (next !== undefined) {
    if (entry.type === 'take') store.handover.take(entry.pairs, writer)
    if (entry.type === 'open') store.handover.open(entry.revision, writer)
    if (entry.type === 'discard') {
      const gift = next.gifts.find(({ heir }) => heir === entry.heir) as Gift
      store.handover.discard(gift, gift.revision, writer)
    }
    if (entry.type === 'give') {
      state.bounds = { start: bounds.start, end: next.gifts.at(-1)?.start ?? EMPTY }
      writeBounds(writer, space, state.bounds)
    }
    state.cuts = next
    writer.put(recordKey(space, 'cuts', EMPTY), encodePartCuts(next))
  }
  return ok({ body: EMPTY, revision: store.revision })
}

/** Returns what the part knows of its cuts after the entry, or undefined if the entry has no effect. */
function nextCuts(bounds: PartBounds, cuts: PartCuts, store: MvccStore, entry: CutEntry): PartCuts | undefined {
  const { highest, running, gifts, receiving } = cuts
  switch (entry.type) {
    case 'begin': {
      const { heir, at } = entry
      const isNew = heir > highest && running === undefined && receiving === undefined
      const isInside = isCut(at) && compareBytes(at, bounds.start) > 0 && covers(bounds, at, EMPTY)
      return isNew && isInside ? { highest: heir, running: { heir, at, since: store.revision }, gifts } : undefined
    }
    case 'drop': {
      // If `give` came first, this has no effect. The heir has to open, because clients may know of it.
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

function begun({ highest, gifts }: PartCuts, { start }: PartBounds): PartCuts {
  return { highest, gifts, receiving: { type: 'key', key: start } }
}

function withPhase(
  cuts: PartCuts,
  { heir }: { readonly heir: number },
  from: Gift['phase'],
  to: Gift['phase'],
): PartCuts | undefined {
  const gift = cuts.gifts.find((one) => one.heir === heir && one.phase === from)
  if (gift === undefined) return undefined
  return { ...cuts, gifts: cuts.gifts.map((one) => (one === gift ? { ...one, phase: to } : one)) }
}

function isSame(a: CutPosition, b: CutPosition): boolean {
  if (a.type === 'key') return b.type === 'key' && compareBytes(a.key, b.key) === 0
  return b.type === 'change' && a.main === b.main && a.sub === b.sub
}
