/** Reads what a handler has returned. Each operation in it commits, or the attempt fails: none is dropped. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { footprintOf } from '../../keys/footprint.ts'
import { isOperation, isUncommitted, type Operation, type Transaction } from '../../keys/transaction.ts'
import type { Completion, FailedEnding } from './attempt.ts'

/** More than any transaction may have. An iterator may be endless. */
const MAX_ITERATED = 2_049
const NOTHING: Completion = { type: 'complete', operations: [] }

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** Unlike `instanceof`, this also recognises the values of another realm. */
function tagOf(value: unknown): string {
  try {
    return Object.prototype.toString.call(value).slice('[object '.length, -1)
  } catch {
    return ''
  }
}

/** In a list with operations, the result is the first item that has none. Rejects if a promise in a list does. */
export async function endingOf(returned: unknown, onDropped: () => void): Promise<Completion | FailedEnding> {
  if (returned === undefined) return NOTHING
  if (typeof returned === 'function') {
    const message = 'the handler returned a function, which never runs: return job.transact(async (tx) => …)'
    return { type: 'fail', error: new SkeinError(failure('invalid-request', message)), isFinal: true }
  }
  const isList = Array.isArray(returned)
  const items = isList ? await resolved(returned) : [returned]
  const found: Flattened = { operations: [], others: [], lists: new Set([items]) }
  const results: unknown[] = []
  for (const item of items) {
    const before = found.operations.length
    if (isObject(item)) await flatten(item, found)
    if (found.operations.length === before) results.push(item)
  }
  const operations = operationsOf(found.operations)
  if (operations instanceof SkeinError) return { type: 'fail', error: operations, isFinal: true }
  const error = misplacedOperationIn(found.others, onDropped)
  if (error !== undefined) return { type: 'fail', error, isFinal: true }
  return { type: 'complete', operations, result: isList && operations.length === 0 ? items : results[0] }
}

/** Returns the error for a transaction that `commit` would refuse, such as one that spans spaces. */
function operationsOf(returned: Flattened['operations']): readonly Operation<unknown>[] | SkeinError {
  try {
    const operations = returned.map((item) => (isOperation(item) ? item : item.nested()))
    // The committer must be able to inspect them, but `txn().if(…)` accepts anything from JavaScript.
    footprintOf(operations.map(({ request }) => request))
    return operations
  } catch (cause) {
    if (cause instanceof SkeinError) return cause
    const message = 'the handler’s operations are invalid: build them with view.op, and conditions with view.when'
    return new SkeinError(failure('invalid-request', message), { cause })
  }
}

type Flattened = {
  readonly operations: (Operation<unknown> | Transaction)[]
  readonly others: object[]
  readonly lists: Set<object>
}

/** Other thenables are left alone: awaiting a query builder would run it. */
async function resolved(items: readonly unknown[]): Promise<readonly unknown[]> {
  const isPromise = (item: unknown): boolean => isObject(item) && tagOf(item) === 'Promise'
  if (!items.some(isPromise)) return items
  const values = await Promise.all(items.map(async (item) => (isPromise(item) ? item : undefined)))
  return items.map((item, i) => (isPromise(item) ? values[i] : item))
}

async function flatten(value: object, found: Flattened): Promise<void> {
  if (isOperation(value) || isUncommitted(value)) return void found.operations.push(value)
  if (found.lists.has(value)) return undefined
  const items = await itemsOf(value)
  if (items === undefined) return void found.others.push(value)
  found.lists.add(value)
  for (const item of await resolved(items)) if (isObject(item)) await flatten(item, found)
  return undefined
}

async function itemsOf(value: object): Promise<readonly unknown[] | undefined> {
  const tag = tagOf(value)
  if (tag === 'Array' || tag === 'Set') return [...(value as Iterable<unknown>)]
  if (!/Generator$|Iterator/.test(tag)) return undefined
  const items: unknown[] = []
  for await (const item of value as AsyncIterable<unknown>) if (items.push(item) === MAX_ITERATED) break
  return items
}

/**
 * The error for an operation inside a result, where it would not commit. Calls no getter. A promise there is not awaited,
 * so `onDropped` is called if it yields one.
 */
export function misplacedOperationIn(
  results: readonly unknown[],
  onDropped: () => void,
  promises: WeakSet<object> = new WeakSet(),
): SkeinError | undefined {
  const [outermost, values] = [new Set(results), new Set(results)]
  const checkLate = (late: unknown): void => misplacedOperationIn([late], onDropped, promises) && onDropped()
  for (const value of values) {
    if (!isObject(value)) continue
    if (isOperation(value) || isUncommitted(value)) {
      const message =
        'an operation is inside the job’s result, where it cannot commit: list both, as in [operation, result]'
      return new SkeinError(failure('invalid-request', message))
    }
    if (tagOf(value) === 'Promise' && !promises.has(value)) {
      promises.add(value)
      void Promise.resolve(value)
        .then(checkLate)
        .catch(() => undefined)
    }
    for (const inner of fieldsOf(value, outermost.has(value))) if (isObject(inner)) values.add(inner)
  }
  return undefined
}

/** An instance of a class is searched only if it is outermost: a socket leads to half of the process. */
function fieldsOf(value: object, isOutermost: boolean): Iterable<unknown> {
  const tag = tagOf(value)
  if (tag === 'Array' || tag === 'Set' || tag === 'Map') return (value as Set<unknown>).values()
  const isData =
    tag === 'Object' && (isOutermost || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null)
  return isData ? Object.keys(value).map((name): unknown => Object.getOwnPropertyDescriptor(value, name)?.value) : []
}
