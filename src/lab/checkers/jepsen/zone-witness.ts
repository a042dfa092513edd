/**
 * Completes a witness from `zones.ts` with the operations behind its assumptions: that each value was written once, and
 * that indeterminate writes took effect.
 */
import type { ValueOperation } from './value-clusters.ts'
import type { Model, RegisterAnswer, RegisterCall } from './model.ts'

export function completeWitness(
  operations: readonly ValueOperation[],
  wrong: readonly ValueOperation[],
  { needs, makes, isPure, isRead }: Model<RegisterCall, RegisterAnswer>,
): readonly ValueOperation[] {
  const proof = new Set(wrong)
  for (const { call, answer } of wrong) {
    const value = makes(call)
    if (answer === undefined && value !== undefined) for (const one of seenBy(operations, value, needs)) proof.add(one)
  }
  const values = new Set(
    [...proof].flatMap(({ call, answer }) => [
      makes(call),
      call.type === 'cas' ? call.expected : answer && needs(call, answer),
    ]),
  )
  for (const one of operations) {
    const { call, answer } = one
    // Keep a failed conditional write in the witness: without its response, it could be another writer of the same
    // value.
    const isRefused = answer !== undefined && !isRead(call) && isPure(call, answer)
    if (isRefused && values.has(makes(call))) proof.add(one)
  }
  return [...proof]
}

/**
 * Operations that prove a value was written: a completed one that observed it, possibly through a chain of
 * indeterminate compare-and-sets.
 */
function seenBy(
  operations: readonly ValueOperation[],
  value: string,
  needs: Model<RegisterCall, RegisterAnswer>['needs'],
): readonly ValueOperation[] {
  const ways: { readonly value: string; readonly way: readonly ValueOperation[] }[] = [{ value, way: [] }]
  const known = new Set([value])
  for (const { value: seen, way } of ways) {
    const witness = operations.find(({ call, answer }) => answer !== undefined && needs(call, answer) === seen)
    if (witness !== undefined) return [...way, witness]
    for (const one of operations) {
      const { call, answer } = one
      if (answer !== undefined || call.type !== 'cas' || call.expected !== seen || known.has(call.value)) continue
      known.add(call.value)
      ways.push({ value: call.value, way: [...way, one] })
    }
  }
  return []
}
