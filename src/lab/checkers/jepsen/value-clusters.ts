/** Groups a register's operations into clusters by the value written or read, for the zone test in `zones.ts`. */
import type { Model, RegisterAnswer, RegisterCall } from './model.ts'
import type { Timed } from './search.ts'

export type ValueOperation = Timed<RegisterCall, RegisterAnswer>

/** Thrown if the witness's operations are not linearizable, regardless of the rest of the history. */
export class NotLinearizable extends Error {
  readonly witness: readonly ValueOperation[]
  constructor(witness: Iterable<ValueOperation | undefined>) {
    super('no order explains these operations')
    this.witness = [...new Set(witness)].filter((one) => one !== undefined)
  }
}

/** The operations that wrote, read or replaced one value of the register. */
export type Cluster = {
  /** The write that produced this register value; undefined for the initial value. */
  readonly writer: ValueOperation | undefined
  /** Whether the register certainly held the value: it was read, or its write was acknowledged. */
  isReal: boolean
  /** Whether the value was written more than once, which makes its reads ambiguous. */
  isAmbiguous: boolean
  /** Of the reads that returned this value, the first to complete and the last to be invoked. */
  firstRead: ValueOperation | undefined
  lastRead: ValueOperation | undefined
  /** The compare-and-set that replaced the value. */
  replacedBy: ValueOperation | undefined
  /**
   * The operations on the value that replaced this one by compare-and-set; undefined if that value was written more
   * than once.
   */
  next: Cluster | undefined
  /** True if this register value was written by a compare-and-set. */
  hasPrevious: boolean
}

export type Clusters = {
  readonly byValue: ReadonlyMap<string, Cluster>
  /** Operations on ambiguous values (written more than once). */
  readonly loose: readonly ValueOperation[]
  /** Compare-and-sets whose comparison failed. */
  readonly failed: readonly ValueOperation[]
  /** True if the zone test alone can decide linearizability, so that no search is needed. */
  readonly isWhole: boolean
}

/**
 * Groups a register's operations by value. Throws `NotLinearizable` if one saw an unwritten value, or a unique value
 * was replaced twice.
 */
export function clustersOf(
  operations: readonly ValueOperation[],
  { initial, needs, makes, isPure }: Model<RegisterCall, RegisterAnswer>,
): Clusters {
  const byValue = new Map<string, Cluster>([[initial, { ...newCluster(undefined), isReal: true }]])
  for (const one of operations) {
    const value = one.answer !== undefined && isPure(one.call, one.answer) ? undefined : makes(one.call)
    if (value === undefined) continue
    const known = byValue.get(value)
    if (known === undefined) byValue.set(value, newCluster(one))
    else known.isAmbiguous = true
  }
  for (const one of operations) {
    if (one.answer === undefined) continue
    markReal(byValue, needs(one.call, one.answer), one)
    if (!isPure(one.call, one.answer)) markReal(byValue, makes(one.call), one)
  }
  const loose: ValueOperation[] = []
  const failed: ValueOperation[] = []
  let isWhole = true
  for (const one of operations) {
    const { call, answer } = one
    if (answer !== undefined && isPure(call, answer)) {
      const seen = needs(call, answer)
      const cluster = seen === undefined ? undefined : byValue.get(seen)
      if (cluster === undefined) failed.push(one)
      else if (cluster.isAmbiguous) loose.push(one)
      else addRead(cluster, one)
      continue
    }
    const made = byValue.get(makes(call) ?? '')
    // An indeterminate write whose value was never read may not have happened.
    if (made === undefined || (answer === undefined && (made.isAmbiguous || !made.isReal))) continue
    if (made.isAmbiguous) loose.push(one)
    if (call.type !== 'cas') continue
    const from = byValue.get(call.expected) as Cluster
    if (from.isAmbiguous) isWhole = false
    else markReplaced(from, one, made)
  }
  return { byValue, loose, failed, isWhole: isWhole && loose.length === 0 && failed.length === 0 }
}

function newCluster(writer: ValueOperation | undefined): Cluster {
  return {
    writer,
    isReal: false,
    isAmbiguous: false,
    firstRead: undefined,
    lastRead: undefined,
    replacedBy: undefined,
    next: undefined,
    hasPrevious: false,
  }
}

/**
 * Marks an observed value as certainly written, and transitively the values that compare-and-sets replaced to reach it.
 */
function markReal(byValue: ReadonlyMap<string, Cluster>, seen: string | undefined, by: ValueOperation): void {
  const way = [by]
  for (let value = seen; value !== undefined;) {
    const cluster = byValue.get(value)
    if (cluster === undefined) throw new NotLinearizable(way)
    if (cluster.isReal || cluster.isAmbiguous) return
    cluster.isReal = true
    const { writer } = cluster
    if (writer?.call.type !== 'cas') return
    way.push(writer)
    value = writer.call.expected
  }
}

function addRead(cluster: Cluster, one: ValueOperation): void {
  if (cluster.firstRead === undefined || one.completed < cluster.firstRead.completed) cluster.firstRead = one
  if (cluster.lastRead === undefined || one.invoked > cluster.lastRead.invoked) cluster.lastRead = one
}

function markReplaced(from: Cluster, one: ValueOperation, to: Cluster): void {
  // Two compare-and-sets replaced this value, which was written only once.
  if (from.replacedBy !== undefined) throw new NotLinearizable([from.writer, from.replacedBy, one])
  from.replacedBy = one
  if (to.isAmbiguous) return
  from.next = to
  to.hasPrevious = true
}
