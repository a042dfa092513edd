/**
 * CRDT semantics of one entry: applying a change (operation-based) and joining two states (state-based). A property
 * test checks that both give the same result for the same writes.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { Change, Dot, DottedValue, CounterShare, VersionVector } from '../../protocol/wire/index.ts'
import { compareDots, includes, isSameDot } from './version-vector.ts'

/**
 * Applies a change to a CRDT entry's values. Requires causal delivery: the replica has all that the writer had
 * observed.
 */
export function applyChange(values: readonly DottedValue[], { dot, replaces, effect }: Change): readonly DottedValue[] {
  const remaining =
    replaces.length === 0
      ? values
      : values.filter((value) => !replaces.some((replaced) => isSameDot(replaced, value.dot)))
  switch (effect.type) {
    case 'put':
      return sortByDot([
        ...remaining,
        withExpiry({ dot, timeMs: effect.timeMs, bytes: effect.bytes, shares: [] }, effect),
      ])
    case 'add':
      return applyIncrement(remaining, dot, effect)
    case 'remove':
      return remaining
    default:
      return effect satisfies never
  }
}

function withExpiry(values: DottedValue, { endsMs }: { readonly endsMs?: number }): DottedValue {
  return endsMs === undefined ? values : { ...values, endsMs }
}

const NO_BYTES = new Uint8Array(0)

/** Applies a counter increment. It is dropped if the counter it targets was deleted concurrently. */
function applyIncrement(
  values: readonly DottedValue[],
  dot: Dot,
  effect: Extract<Change['effect'], { type: 'add' }>,
): readonly DottedValue[] {
  const { life, amount } = effect
  if (isSameDot(life, dot)) {
    const shares = [{ run: dot.run, upTo: dot.number, sum: amount }]
    return sortByDot([...values, withExpiry({ dot, timeMs: 0, bytes: NO_BYTES, shares }, effect)])
  }
  return values.map((value) => {
    if (!isSameDot(value.dot, life)) return value
    const before = value.shares.find(({ run }) => run === dot.run)?.sum ?? 0n
    const others = value.shares.filter(({ run }) => run !== dot.run)
    const sum = BigInt.asIntN(64, before + amount)
    return { ...value, shares: sortByActor([...others, { run: dot.run, upTo: dot.number, sum }]) }
  })
}

export type ReplicaEntry = { readonly held: readonly DottedValue[]; readonly vector: VersionVector }

/**
 * Joins two replicas' states of a CRDT entry. A value that one side lacks, although its version vector covers the dot,
 * was overwritten or removed there.
 */
export function joinValues(a: ReplicaEntry, b: ReplicaEntry): readonly DottedValue[] {
  const surviving = a.held.flatMap((value) => {
    const counterpart = b.held.find(({ dot }) => isSameDot(dot, value.dot))
    if (counterpart !== undefined)
      return value.shares.length === 0 ? value : { ...value, shares: joinShares(value.shares, counterpart.shares) }
    return includes(b.vector, value.dot) ? [] : value
  })
  const added = b.held.filter(
    (value) => !includes(a.vector, value.dot) && !a.held.some(({ dot }) => isSameDot(dot, value.dot)),
  )
  return sortByDot([...surviving, ...added])
}

/** Joins a counter's per-actor subtotals. An actor's increments arrive in order, so the later subtotal wins. */
function joinShares(a: readonly CounterShare[], b: readonly CounterShare[]): readonly CounterShare[] {
  const newest = new Map(a.map((share) => [share.run, share]))
  for (const share of b) {
    const previous = newest.get(share.run)
    if (previous === undefined || previous.upTo < share.upTo) newest.set(share.run, share)
  }
  return sortByActor(Array.from(newest.values()))
}

/** Sorts a CRDT entry's values by dot, so that replicas with the same writes store identical bytes. */
function sortByDot(values: readonly DottedValue[]): readonly DottedValue[] {
  return values.length < 2 ? values : [...values].sort((a, b) => compareDots(a.dot, b.dot))
}

function sortByActor(shares: readonly CounterShare[]): readonly CounterShare[] {
  return [...shares].sort((a, b) => (a.run < b.run ? -1 : 1))
}

/** Orders concurrent values by their origin's timestamp, latest first, so that every replica shows the same winner. */
export function latestFirst(values: readonly DottedValue[]): readonly DottedValue[] {
  return [...values].sort((a, b) => b.timeMs - a.timeMs || compareDots(b.dot, a.dot))
}

const MAX_INT64 = 2n ** 63n - 1n
const MIN_INT64 = -(2n ** 63n)

const fitsInt64 = (sum: bigint): boolean => sum <= MAX_INT64 && sum >= MIN_INT64
const exactSum = (values: readonly DottedValue[]): bigint => {
  let sum = 0n
  for (const { shares } of values) for (const share of shares) sum += share.sum
  return sum
}

/**
 * Returns a counter's value, clamped to int64. Each replica rejects overflow, but concurrent increments on partitioned
 * replicas can exceed the range together.
 */
export function sumOf(values: readonly DottedValue[]): bigint {
  const sum = exactSum(values)
  return fitsInt64(sum) ? sum : sum > 0n ? MAX_INT64 : MIN_INT64
}

/** Returns a failure if the increment would overflow int64. A total out of range may still move back towards zero. */
export function checkCounterOverflow(values: readonly DottedValue[], run: bigint, amount: bigint): Failure | undefined {
  const sum = exactSum(values)
  const movesTowardsZero = sum !== 0n && sum > 0n !== amount > 0n
  // Each actor's subtotal of the counter must fit an int64 too.
  const own = values.flatMap(({ shares }) => shares.filter((share) => share.run === run))
  if ((movesTowardsZero || fitsInt64(sum + amount)) && own.every((share) => fitsInt64(share.sum + amount)))
    return undefined
  return failure('invalid-request', `the counter is at ${sumOf(values)}: adding ${amount} would overflow 64 bits`)
}
