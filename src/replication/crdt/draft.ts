/**
 * An in-memory overlay of uncommitted changes on the replica's state. A draft is built before its changes are logged,
 * and stored once they are durable. Recovery rebuilds the same draft from the log.
 */
import { latin1, type Failure } from '../../platform/base/index.ts'
import type { CrdtEntry, Change, Dot, DottedValue, VersionVector } from '../../protocol/wire/index.ts'
import { applyChange, checkCounterOverflow } from './crdt-values.ts'
import { compareDots, includes, isSameDot } from './version-vector.ts'

/** A client's operation on one CRDT entry. */
export type Operation = {
  readonly cell: Uint8Array
  /**
   * Causal context: only these dots are overwritten or removed (default: all that the replica has). An increment is
   * dropped if all the counter generations it observed were deleted.
   */
  readonly seen?: readonly Dot[]
} &
  /** With `ttlMs`, the written value lives at least that long. */
  (
    | { readonly type: 'put'; readonly timeMs: number; readonly bytes: Uint8Array; readonly ttlMs?: number }
    /** With `ttlMs`, the increment expires after that TTL, or up to an eighth of it later. */
    | { readonly type: 'add'; readonly amount: bigint; readonly ttlMs?: number }
    | { readonly type: 'remove' }
    /** Removes the value with this dot because its TTL has expired. */
    | { readonly type: 'end'; readonly dot: Dot }
  )

/** A modified CRDT entry, with its stored values in `before`. */
export type DraftEntry = CrdtEntry & { readonly before: readonly DottedValue[] }

export interface Draft {
  readonly vector: VersionVector
  readonly cells: ReadonlyMap<string, DraftEntry>
  /** A CRDT entry's values, including uncommitted changes. */
  valuesOf(cell: Uint8Array): readonly DottedValue[]
  /**
   * Applies a local operation and returns its change, or undefined for a no-op. `nowMs` is on the replica's TTL clock.
   */
  write(run: bigint, operation: Operation, nowMs: number): Change | undefined
  /** Dry-runs the operations in order, and returns a failure if one would overflow an int64 counter. */
  refusal(run: bigint, operations: readonly Operation[], nowMs: number): Failure | undefined
  /**
   * Applies a change from a peer or the log. `gap`: a causal dependency, such as the same actor's previous write, is
   * missing. `known`: a duplicate.
   */
  take(change: Change): 'new' | 'known' | 'gap'
}

export function createDraft(stored: (cell: Uint8Array) => readonly DottedValue[], before: VersionVector): Draft {
  const vector = new Map(before)
  const entries = new Map<string, DraftEntry>()
  const valuesOf = (cell: Uint8Array): readonly DottedValue[] => entries.get(latin1(cell))?.held ?? stored(cell)

  const take = (change: Change): 'new' | 'known' | 'gap' => {
    const { run, number } = change.dot
    const next = (vector.get(run) ?? 0) + 1
    if (number !== next) return number < next ? 'known' : 'gap'
    // The change may be meant for an earlier replica on this server. The values it overwrites would then arrive after
    // it and survive.
    if (!dependenciesOf(change).every((dot) => includes(vector, dot))) return 'gap'
    vector.set(run, number)
    const name = latin1(change.cell)
    const entry = entries.get(name)
    const before = entry?.before ?? stored(change.cell)
    entries.set(name, { key: change.cell, before, held: applyChange(entry?.held ?? before, change) })
    return 'new'
  }

  return {
    vector,
    cells: entries,
    valuesOf,
    write(run, operation, nowMs) {
      const values = valuesOf(operation.cell).filter(affectedBy(operation))
      const isRemoval = operation.type === 'remove' || operation.type === 'end'
      const targetsObserved = operation.type === 'add' && operation.seen !== undefined && operation.seen.length > 0
      if ((isRemoval || targetsObserved) && values.length === 0) return undefined
      const dot = { run, number: (vector.get(run) ?? 0) + 1 }
      const change = { dot, cell: operation.cell, ...effectOf(operation, dot, values, nowMs) }
      take(change)
      return change
    },
    refusal(run, operations, nowMs) {
      if (!operations.some(({ type }) => type === 'add')) return undefined
      const trial = createDraft(valuesOf, vector)
      for (const operation of operations) {
        const values = trial.cells.get(latin1(operation.cell))?.held ?? valuesOf(operation.cell)
        const why = operation.type === 'add' ? checkCounterOverflow(values, run, operation.amount) : undefined
        if (why !== undefined) return why
        // Apply an operation to the trial overlay only if later operations of the request could depend on it.
        if (operations.length > 1) trial.write(run, operation, nowMs)
      }
      return undefined
    },
    take,
  }
}

/** Whether a replica with this version vector could take all the changes, in order, without a gap. */
export function isCausallyReady(before: VersionVector, changes: readonly Change[]): boolean {
  const vector = new Map(before)
  for (const change of changes) {
    if (includes(vector, change.dot)) continue
    const { run, number } = change.dot
    if (![{ run, number: number - 1 }, ...dependenciesOf(change)].every((dot) => includes(vector, dot))) return false
    vector.set(run, number)
  }
  return true
}

/** Returns a predicate for the values that the operation overwrites, removes or increments. */
function affectedBy(operation: Operation): (values: DottedValue) => boolean {
  const { type, seen } = operation
  if (type === 'end') return ({ dot }) => isSameDot(dot, operation.dot)
  // An increment with an empty causal context applies to whichever counter exists.
  if (seen === undefined || (type === 'add' && seen.length === 0)) return () => true
  return ({ dot }) => seen.some((value) => isSameDot(value, dot))
}

/** A change's causal dependencies: the dots it overwrites, or the counter generation it increments. */
function dependenciesOf({ dot, replaces, effect }: Change): readonly Dot[] {
  return effect.type === 'add' && !isSameDot(effect.life, dot) ? [effect.life] : replaces
}

function effectOf(
  operation: Operation,
  dot: Dot,
  values: readonly DottedValue[],
  nowMs: number,
): Pick<Change, 'replaces' | 'effect'> {
  const replaces = values.map((value) => value.dot)
  switch (operation.type) {
    case 'put': {
      const { timeMs, bytes, ttlMs } = operation
      const effect = { type: 'put', timeMs, bytes } as const
      return { replaces, effect: ttlMs === undefined ? effect : { ...effect, endsMs: Math.ceil(nowMs + ttlMs) } }
    }
    case 'add':
      return { replaces: [], effect: incrementOf(operation, dot, values, nowMs) }
    case 'end':
    case 'remove':
      return { replaces, effect: { type: 'remove' } }
    default:
      return operation satisfies never
  }
}

/** Increments whose expiry times are within this fraction of the TTL share a counter generation. */
const TTL_SLACK_FRACTION = 1 / 8

/**
 * An increment with a TTL joins only a counter generation of the same actor. That actor expires it first, so even a
 * replica that missed the increment cannot expire it early.
 */
function incrementOf(
  { amount, ttlMs }: Extract<Operation, { type: 'add' }>,
  dot: Dot,
  values: readonly DottedValue[],
  nowMs: number,
): Change['effect'] {
  if (ttlMs === undefined) {
    const [generation = dot] = values
      .flatMap((value) => (value.endsMs === undefined ? [value.dot] : []))
      .sort(compareDots)
    return { type: 'add', life: generation, amount }
  }
  const latestMs = Math.ceil(nowMs + ttlMs * (1 + TTL_SLACK_FRACTION))
  const generation = values.find(
    ({ dot: { run }, endsMs = 0 }) => run === dot.run && endsMs >= nowMs + ttlMs && endsMs <= latestMs,
  )
  return generation === undefined
    ? { type: 'add', life: dot, amount, endsMs: latestMs }
    : { type: 'add', life: generation.dot, amount }
}
