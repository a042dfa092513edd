/**
 * The linearizability search of Wing and Gong (1993) with Lowe's memoization (2017). A configuration is a set of
 * linearized operations and the resulting state. Sound pruning:
 *
 * - A matching read is linearized at once.
 * - States that no remaining operation distinguishes are merged.
 * - Indeterminate operations are optional; of equivalent ones, only the earliest is tried.
 * - A needed state is never left if nothing can produce it again.
 * - A configuration is skipped if one that used no more indeterminate operations already failed.
 *
 * Guarantees: (1) `yes` and `no` are certain; (2) exceeding `maxSteps` or `maxMemoryBytes` gives `unknown`; (3) a `no`
 * names the operation that no linearization got past.
 */
import type { Model } from './model.ts'
import { createNeeds, namesOf } from './needed-states.ts'
import { createLinearizedSet } from './linearized-set.ts'

/** An operation. Its times are positions in the common order of all invocations and completions. */
export type Timed<Call, Answer> = {
  readonly call: Call
  /**
   * The response; undefined if the outcome is unknown, so the operation may take effect at any time after its
   * invocation, or never.
   */
  readonly answer: Answer | undefined
  readonly invoked: number
  /** The completion's position in the history; Infinity if the outcome is unknown. */
  readonly completed: number
}

type Answered<Call, Answer> = Timed<Call, Answer> & { readonly answer: Answer }

export type SearchLimits = {
  /** The maximum number of configurations that the linearizability search visits. Default 10 million. */
  readonly maxSteps?: number
  /** Approximate limit of the search's memoization cache. Default 512 MiB. Entries grow with concurrency. */
  readonly maxMemoryBytes?: number
}

export type SearchResult<Call, Answer> =
  | { readonly verdict: 'yes' }
  | { readonly verdict: 'no'; readonly at: Timed<Call, Answer> }
  | { readonly verdict: 'unknown'; readonly why: string }

export const MAX_STEPS = 10_000_000
const MEBIBYTE = 1024 * 1024
const MAX_MEMORY = 512 * MEBIBYTE
/** Measured memory overhead of a memoization cache entry without its key, and of an empty typed array. */
const PLACE_BYTES = 200
const COUNTS_BYTES = 200

/** Equivalent indeterminate operations, with their invocation times in ascending order. */
type Class<Call> = { readonly call: Call; readonly begins: number[] }

/** A frame of the backtracking search. */
type SearchFrame = {
  readonly state: string
  /** Read-only operations that this search frame linearized without branching. */
  readonly forced: readonly number[]
  /**
   * The completed operation that this search frame linearized, or -1 if it chose an indeterminate one (`chosenClass`).
   */
  chosen: number
  chosenClass: number
  /** The index of the next operation that this search frame tries to linearize. */
  candidate: number
  readonly candidates: readonly number[]
}

/** Searches for a linearization. It tries writes in ascending order of `rankOf`, by default in order of completion. */
export function searchLinearization<Call, Answer>(
  operations: readonly Timed<Call, Answer>[],
  model: Model<Call, Answer>,
  limits: SearchLimits = {},
  rankOf?: ReadonlyMap<Timed<Call, Answer>, number>,
): SearchResult<Call, Answer> {
  const { maxSteps = MAX_STEPS, maxMemoryBytes = MAX_MEMORY } = limits
  const answered = operations
    .filter((one): one is Answered<Call, Answer> => one.answer !== undefined)
    .sort((a, b) => a.invoked - b.invoked)
  const ranks = Float64Array.from(answered, (one) => rankOf?.get(one) ?? one.completed)
  const classes = classesOf(operations, model)
  const used = new Uint32Array(classes.length)
  const progress = createLinearizedSet(answered)
  const needs = createNeeds(
    answered,
    classes.flatMap(({ call, begins }) => begins.map(() => call)),
    model,
  )
  const dead = createFailureCache()
  const path: SearchFrame[] = []
  let state = model.initial
  let steps = 0
  let furthest: Answered<Call, Answer> | undefined

  const take = (id: number): void => {
    progress.take(id)
    needs.take(id)
  }
  const giveBack = (id: number): void => {
    progress.giveBack(id)
    needs.giveBack(id)
  }

  /**
   * Opens a search frame: linearizes matching reads and lists the writes that may come next. Undefined once all
   * completed operations are linearized.
   */
  const arrive = (): SearchFrame | undefined => {
    const forced: number[] = []
    let candidates: number[] = []
    for (let again = true; again;) {
      again = false
      candidates = []
      const limit = progress.limit()
      if (limit === Number.POSITIVE_INFINITY) return undefined
      for (const id of progress.open(limit)) {
        const { call, answer } = answered[id] as Answered<Call, Answer>
        if (!model.isPure(call, answer)) candidates.push(id)
        else if (model.step(state, call, answer) !== undefined) {
          take(id)
          forced.push(id)
          again = true
        }
      }
    }
    if (candidates.length > 1) candidates.sort((a, b) => (ranks[a] as number) - (ranks[b] as number))
    const first = progress.first()
    if (first !== undefined && (furthest === undefined || first.completed > furthest.completed)) furthest = first
    return { state, forced, chosen: -1, chosenClass: -1, candidate: 0, candidates }
  }

  const undo = (place: SearchFrame): void => {
    if (place.chosen >= 0) giveBack(place.chosen)
    if (place.chosenClass >= 0) {
      used[place.chosenClass] = (used[place.chosenClass] as number) - 1
      needs.giveBackUnanswered((classes[place.chosenClass] as Class<Call>).call)
    }
    place.chosen = -1
    place.chosenClass = -1
    ;({ state } = place)
  }

  /** Tries to linearize the search frame's current candidate operation. */
  const choose = (place: SearchFrame, limit: number): boolean => {
    const id = place.candidates[place.candidate]
    if (id !== undefined) {
      const { call, answer } = answered[id] as Answered<Call, Answer>
      const next = model.step(state, call, answer)
      if (next === undefined) return false
      place.chosen = id
      take(id)
      state = next
      return true
    }
    const at = place.candidate - place.candidates.length
    const { call, begins } = classes[at] as Class<Call>
    const begin = begins[used[at] as number]
    if (begin === undefined || begin > limit) return false
    const next = model.step(state, call, undefined)
    if (next === undefined || next === state) return false
    place.chosenClass = at
    used[at] = (used[at] as number) + 1
    needs.takeUnanswered(call)
    state = next
    return true
  }

  /** Linearizes the search frame's next feasible candidate operation. Returns false if there is none. */
  const advance = (place: SearchFrame): boolean => {
    const limit = progress.limit()
    while (place.candidate < place.candidates.length + classes.length) {
      const isChosen = choose(place, limit)
      place.candidate++
      if (!isChosen) continue
      if (state === place.state || !needs.isLost(place.state)) return true
      undo(place)
    }
    return false
  }

  for (;;) {
    const place = arrive()
    if (place === undefined) return { verdict: 'yes' }
    if (++steps > maxSteps) return { verdict: 'unknown', why: `no answer within ${maxSteps} steps` }
    if (dead.bytes > maxMemoryBytes) {
      const mebibytes = Math.ceil(maxMemoryBytes / MEBIBYTE)
      return { verdict: 'unknown', why: `no answer within ${mebibytes} MiB of cached search states` }
    }
    if (dead.bytes === 0 || !dead.has(`${progress.text()}=${needs.nameOf(place.state)}`, used)) path.push(place)
    else for (const id of place.forced) giveBack(id)
    for (;;) {
      const last = path.at(-1)
      if (last === undefined) return { verdict: 'no', at: furthest as Timed<Call, Answer> }
      undo(last)
      if (advance(last)) break
      dead.add(`${progress.text()}=${needs.nameOf(last.state)}`, used)
      for (const id of last.forced) giveBack(id)
      path.pop()
    }
  }
}

function classesOf<Call, Answer>(
  operations: readonly Timed<Call, Answer>[],
  model: Model<Call, Answer>,
): readonly Class<Call>[] {
  const classes = new Map<string, Class<Call>>()
  const nameOf = namesOf(operations, model)
  for (const { call, answer, invoked } of operations) {
    if (answer !== undefined || model.isRead(call)) continue
    const name = model.classOf(call, nameOf)
    const found = classes.get(name)
    if (found === undefined) classes.set(name, { call, begins: [invoked] })
    else found.begins.push(invoked)
  }
  for (const { begins } of classes.values()) begins.sort((a, b) => a - b)
  return [...classes.values()]
}

/**
 * Caches dead-end search configurations, with how many indeterminate operations of each equivalence class they used.
 * Lower counts subsume higher ones.
 */
function createFailureCache(): {
  readonly bytes: number
  has(place: string, used: Uint32Array): boolean
  add(place: string, used: Uint32Array): void
} {
  const seen = new Map<string, Uint32Array[]>()
  let bytes = 0
  return {
    get bytes() {
      return bytes
    },
    has: (place, used) => seen.get(place)?.some((counts) => isBelow(counts, used)) === true,
    add(place, used) {
      const known = seen.get(place)
      const kept = (known ?? []).filter((counts) => !isBelow(used, counts))
      // Without indeterminate operations `used` is empty, so all cache entries can share it.
      kept.push(used.length === 0 ? used : used.slice())
      if (known === undefined) bytes += PLACE_BYTES + 2 * place.length
      if (used.length > 0) bytes += (kept.length - (known?.length ?? 0)) * (COUNTS_BYTES + 4 * used.length)
      seen.set(place, kept)
    },
  }
}

function isBelow(a: Uint32Array, b: Uint32Array): boolean {
  for (let i = 0; i < a.length; i++) if ((a[i] as number) > (b[i] as number)) return false
  return true
}
