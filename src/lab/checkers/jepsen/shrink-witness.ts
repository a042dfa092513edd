/**
 * Shrinks a non-linearizable history to a small witness, delta-debugging style, by making ever smaller groups of
 * operations indeterminate.
 */
import type { Model } from './model.ts'
import type { Timed } from './search.ts'

/** The maximum number of operations examined, in total, while shrinking a counterexample. */
const MAX_SHRINK_WORK = 3_000_000

/**
 * Returns a small non-linearizable subset with the writes it observed, sorted by invocation. `at` is the operation that
 * no linearization got past. `isWrong` says whether operations are certainly non-linearizable.
 */
export function shrinkWitness<Call, Answer, One extends Timed<Call, Answer>>(
  operations: readonly One[],
  at: One,
  model: Model<Call, Answer>,
  isWrong: (operations: readonly Timed<Call, Answer>[]) => boolean,
): readonly One[] {
  let looks = MAX_SHRINK_WORK
  let kept = new Set(operations.filter(({ answer }) => answer !== undefined))
  const leave = (left: ReadonlySet<One>): boolean => {
    looks -= operations.length
    if (looks < 0 || !isWrong(operations.flatMap((one) => (left.has(one) ? [one] : unanswered(one, model)))))
      return false
    kept = new Set(left)
    return true
  }
  leave(new Set([...kept].filter((one) => one.completed <= at.completed)))
  for (let size = Math.ceil(kept.size / 2); size > 0; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    const all = [...kept]
    for (let from = 0; from < all.length; from += size) {
      const gone = new Set(all.slice(from, from + size))
      if (gone.size < kept.size) leave(new Set([...kept].filter((one) => !gone.has(one))))
    }
  }
  const seen = new Set([...kept].map(({ call, answer }) => model.needs(call, answer as Answer)))
  return operations
    .filter((one) => kept.has(one) || (changes(one, model) && seen.has(model.makes(one.call))))
    .sort((a, b) => a.invoked - b.invoked)
}

function changes<Call, Answer>({ call, answer }: Timed<Call, Answer>, model: Model<Call, Answer>): boolean {
  return model.makes(call) !== undefined && (answer === undefined || !model.isPure(call, answer))
}

/** Removes an operation's constraints from a history: a write becomes indeterminate, and a read is dropped. */
function unanswered<Call, Answer>(
  one: Timed<Call, Answer>,
  model: Model<Call, Answer>,
): readonly Timed<Call, Answer>[] {
  const { call, invoked } = one
  if (model.isRead(call)) return []
  return [{ call, answer: undefined, invoked, completed: Number.POSITIVE_INFINITY }]
}
