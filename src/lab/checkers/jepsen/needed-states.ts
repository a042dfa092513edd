/**
 * Prunes the linearizability search by tracking which states the remaining operations depend on. The search must not
 * leave a needed state that nothing can produce again, and treats indistinguishable states as one.
 */
import type { Model } from './model.ts'

export interface Needs<Call> {
  take(id: number): void
  giveBack(id: number): void
  takeUnanswered(call: Call): void
  giveBackUnanswered(call: Call): void
  /**
   * Whether a remaining operation needs this model state and none can produce it again, so the search must not leave
   * it.
   */
  isLost(state: string): boolean
  /**
   * Returns the model state itself, or a shared placeholder if no remaining operation distinguishes it from other
   * states.
   */
  nameOf(state: string): string
}

/** How many remaining operations need, can produce, and distinguish a state. */
type Count = { needed: number; makers: number; distinguishing: number }

/** The name for all indistinguishable states. It cannot collide: printed values contain no line feed. */
const ANY = '\n'

export function createNeeds<Call, Answer>(
  answered: readonly { readonly call: Call; readonly answer: Answer }[],
  unanswered: readonly Call[],
  model: Model<Call, Answer>,
): Needs<Call> {
  const counts = new Map<string, Count>()
  const countOf = (state: string | undefined): Count | undefined => {
    if (state === undefined) return undefined
    let count = counts.get(state)
    if (count === undefined) counts.set(state, (count = { needed: 0, makers: 0, distinguishing: 0 }))
    return count
  }
  /** True if a call, such as append, derives the next state from the current one, so that every state matters. */
  const isOpen = [...answered.map(({ call }) => call), ...unanswered].some(
    (call) => !model.isRead(call) && model.makes(call) === undefined,
  )
  const needed = answered.map(({ call, answer }) => countOf(model.needs(call, answer)))
  const made = answered.map(({ call, answer }) => (model.isPure(call, answer) ? undefined : countOf(model.makes(call))))
  const distinguished = answered.map(({ call, answer }) => countOf(model.distinguishes(call, answer)))
  const add = (id: number, by: 1 | -1): void => {
    const [need, maker, distinguishing] = [needed[id], made[id], distinguished[id]]
    if (need !== undefined) need.needed += by
    if (maker !== undefined) maker.makers += by
    if (distinguishing !== undefined) distinguishing.distinguishing += by
  }
  const addUnanswered = (call: Call, by: 1 | -1): void => {
    const [maker, distinguishing] = [countOf(model.makes(call)), countOf(model.distinguishes(call, undefined))]
    if (maker !== undefined) maker.makers += by
    if (distinguishing !== undefined) distinguishing.distinguishing += by
  }
  for (const id of answered.keys()) add(id, 1)
  for (const call of unanswered) addUnanswered(call, 1)
  return {
    take: (id) => add(id, -1),
    giveBack: (id) => add(id, 1),
    takeUnanswered: (call) => addUnanswered(call, -1),
    giveBackUnanswered: (call) => addUnanswered(call, 1),
    isLost(state) {
      const count = counts.get(state)
      return !isOpen && count !== undefined && count.needed > 0 && count.makers === 0
    },
    nameOf: (state) => (isOpen || (counts.get(state)?.distinguishing ?? 0) > 0 ? state : ANY),
  }
}

/**
 * Maps model states that no operation of the whole history distinguishes to one placeholder. Used to group equivalent
 * indeterminate calls.
 */
export function namesOf<Call, Answer>(
  operations: readonly { readonly call: Call; readonly answer: Answer | undefined }[],
  model: Model<Call, Answer>,
): (state: string) => string {
  if (operations.some(({ call }) => !model.isRead(call) && model.makes(call) === undefined)) return (state) => state
  const distinguished = new Set(operations.map(({ call, answer }) => model.distinguishes(call, answer)))
  return (state) => (distinguished.has(state) ? state : ANY)
}
