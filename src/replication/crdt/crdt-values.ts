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
export function applyChange(held: readonly DottedValue[], { dot, replaces, effect }: Change): readonly DottedValue[] {
  const rest = replaces.length === 0 ? held : held.filter((one) => !replaces.some((gone) => isSameDot(gone, one.dot)))
  switch (effect.type) {
    case 'put':
      return inOrder([...rest, withExpiry({ dot, timeMs: effect.timeMs, bytes: effect.bytes, shares: [] }, effect)])
    case 'add':
      return applyIncrement(rest, dot, effect)
    case 'remove':
      return rest
    default:
      return effect satisfies never
  }
}

function withExpiry(held: DottedValue, { endsMs }: { readonly endsMs?: number }): DottedValue {
  return endsMs === undefined ? held : { ...held, endsMs }
}

const NO_BYTES = new Uint8Array(0)

/** Applies a counter increment. It is dropped if the counter it targets was deleted concurrently. */
function applyIncrement(
  held: readonly DottedValue[],
  dot: Dot,
  effect: Extract<Change['effect'], { type: 'add' }>,
): readonly DottedValue[] {
  const { life, amount } = effect
  if (isSameDot(life, dot)) {
    const shares = [{ run: dot.run, upTo: dot.number, sum: amount }]
    return inOrder([...held, withExpiry({ dot, timeMs: 0, bytes: NO_BYTES, shares }, effect)])
  }
  return held.map((one) => {
    if (!isSameDot(one.dot, life)) return one
    const before = one.shares.find(({ run }) => run === dot.run)?.sum ?? 0n
    const others = one.shares.filter(({ run }) => run !== dot.run)
    const sum = BigInt.asIntN(64, before + amount)
    return { ...one, shares: sharesInOrder([...others, { run: dot.run, upTo: dot.number, sum }]) }
  })
}

export type Side = { readonly held: readonly DottedValue[]; readonly vector: VersionVector }

/**
 * Joins two replicas' states of a CRDT entry. A value that one side lacks, although its version vector covers the dot,
 * was overwritten or removed there.
 */
export function joinValues(a: Side, b: Side): readonly DottedValue[] {
  const kept = a.held.flatMap((one) => {
    const same = b.held.find(({ dot }) => isSameDot(dot, one.dot))
    if (same !== undefined)
      return one.shares.length === 0 ? one : { ...one, shares: joinShares(one.shares, same.shares) }
    return includes(b.vector, one.dot) ? [] : one
  })
  const news = b.held.filter(
    (one) => !includes(a.vector, one.dot) && !a.held.some(({ dot }) => isSameDot(dot, one.dot)),
  )
  return inOrder([...kept, ...news])
}

/** Joins a counter's per-actor subtotals. An actor's increments arrive in order, so the later subtotal wins. */
function joinShares(a: readonly CounterShare[], b: readonly CounterShare[]): readonly CounterShare[] {
  const newest = new Map(a.map((share) => [share.run, share]))
  for (const share of b) {
    const known = newest.get(share.run)
    if (known === undefined || known.upTo < share.upTo) newest.set(share.run, share)
  }
  return sharesInOrder(Array.from(newest.values()))
}

/** Sorts a CRDT entry's values by dot, so that replicas with the same writes store identical bytes. */
function inOrder(held: readonly DottedValue[]): readonly DottedValue[] {
  return held.length < 2 ? held : [...held].sort((a, b) => compareDots(a.dot, b.dot))
}

function sharesInOrder(shares: readonly CounterShare[]): readonly CounterShare[] {
  return [...shares].sort((a, b) => (a.run < b.run ? -1 : 1))
}

/** Orders concurrent values by their origin's timestamp, latest first, so that every replica shows the same winner. */
export function latestFirst(held: readonly DottedValue[]): readonly DottedValue[] {
  return [...held].sort((a, b) => b.timeMs - a.timeMs || compareDots(b.dot, a.dot))
}

const MAX_INT64 = 2n ** 63n - 1n
const MIN_INT64 = -(2n ** 63n)

const fitsInt64 = (sum: bigint): boolean => sum <= MAX_INT64 && sum >= MIN_INT64
const exactSum = (held: readonly DottedValue[]): bigint => {
  let sum = 0n
  for (const { shares } of held) for (const share of shares) sum += share.sum
  return sum
}

/**
 * Returns a counter's value, clamped to int64. Each replica rejects overflow, but concurrent increments on partitioned
 * replicas can exceed the range together.
 */
export function sumOf(held: readonly DottedValue[]): bigint {
  const sum = exactSum(held)
  return fitsInt64(sum) ? sum : sum > 0n ? MAX_INT64 : MIN_INT64
}

/** Returns a failure if the increment would overflow int64. A total out of range may still move back towards zero. */
export function checkCounterOverflow(held: readonly DottedValue[], run: bigint, amount: bigint): Failure | undefined {
  const sum = exactSum(held)
  const leadsBack = sum !== 0n && sum > 0n !== amount > 0n
  // Each actor's subtotal of the counter must fit an int64 too.
  const own = held.flatMap(({ shares }) => shares.filter((share) => share.run === run))
  if ((leadsBack || fitsInt64(sum + amount)) && own.every((share) => fitsInt64(share.sum + amount))) return undefined
  return failure('invalid-request', `the counter is at ${sumOf(held)}: adding ${amount} would overflow 64 bits`)
}
