/**
 * The linearizability checker for one object: tries the zone test, then a search.
 *
 * Guarantees: (1) `yes` and `no` are certain; (2) a search that exceeds its limits is `unknown`; (3) a `no` has a small
 * witness that is non-linearizable regardless of the other operations.
 */
import {
  type Model,
  register,
  type RegisterAnswer,
  type RegisterCall,
  type TextAnswer,
  type TextCall,
  textValue,
} from './model.ts'
import { searchLinearization, type SearchLimits, type Timed } from './search.ts'
import { shrinkWitness } from './shrink-witness.ts'
import { checkZones } from './zones.ts'

export type LinearizabilityResult<One> =
  | { readonly verdict: 'yes' }
  /** `witness` is a non-linearizable subset of the operations, sorted by invocation. */
  | { readonly verdict: 'no'; readonly witness: readonly One[] }
  | { readonly verdict: 'unknown'; readonly why: string }

/** The limits of each linearizability search made while shrinking a counterexample. */
const WITNESS_LIMITS: SearchLimits = { maxSteps: 10_000 }

export function linearizeRegister<One extends Timed<RegisterCall, RegisterAnswer>>(
  operations: readonly One[],
  initial: string,
  limits: SearchLimits = {},
): LinearizabilityResult<One> {
  const model = register(initial)
  const decide = (list: readonly Timed<RegisterCall, RegisterAnswer>[], within: SearchLimits) => {
    const zoned = checkZones(list, initial)
    return zoned.verdict === 'open' ? searchLinearization(list, model, within, zoned.rankOf) : zoned
  }
  return conclude(operations, model, limits, decide)
}

/** Checks get, put and append operations on one string, initially empty, for linearizability. */
export function linearizeText<One extends Timed<TextCall, TextAnswer>>(
  operations: readonly One[],
  limits: SearchLimits = {},
): LinearizabilityResult<One> {
  return conclude(operations, textValue, limits, (list, within) => searchLinearization(list, textValue, within))
}

type Decided<One> =
  | { readonly verdict: 'yes' }
  | { readonly verdict: 'no'; readonly at: One }
  | { readonly verdict: 'no'; readonly witness: readonly One[] }
  | { readonly verdict: 'unknown'; readonly why: string }

function conclude<Call, Answer, One extends Timed<Call, Answer>>(
  operations: readonly One[],
  model: Model<Call, Answer>,
  limits: SearchLimits,
  decide: (list: readonly Timed<Call, Answer>[], within: SearchLimits) => Decided<Timed<Call, Answer>>,
): LinearizabilityResult<One> {
  const found = decide(operations, limits)
  if (found.verdict !== 'no') return found
  if ('witness' in found)
    return { verdict: 'no', witness: (found.witness as readonly One[]).toSorted((a, b) => a.invoked - b.invoked) }
  const isWrong = (list: readonly Timed<Call, Answer>[]): boolean => decide(list, WITNESS_LIMITS).verdict === 'no'
  return { verdict: 'no', witness: shrinkWitness(operations, found.at as One, model, isWrong) }
}

/** The verdict on a multi-key history. Unless it is yes, `key` names the key that failed or was undecided. */
export type ObjectsResult<One> =
  | Extract<LinearizabilityResult<One>, { verdict: 'yes' }>
  | (Exclude<LinearizabilityResult<One>, { verdict: 'yes' }> & { readonly key: string })

/** Checks each object separately: linearizability is a local property (Herlihy and Wing 1990, theorem 1). */
export function linearizeObjects<One>(
  objects: ReadonlyMap<string, readonly One[]>,
  decide: (operations: readonly One[]) => LinearizabilityResult<One>,
): ObjectsResult<One> {
  let undecided: ObjectsResult<One> | undefined
  for (const [key, operations] of objects) {
    const found = decide(operations)
    if (found.verdict === 'no') return { ...found, key }
    if (found.verdict === 'unknown')
      undecided ??= { ...found, why: `${found.why} (${operations.length} operations)`, key }
  }
  return undecided ?? { verdict: 'yes' }
}
