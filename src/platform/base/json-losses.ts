/**
 * Detects application values that `JSON.stringify` silently turns into `{}`: promises (a forgotten `await`), Maps,
 * Sets, errors and other objects whose content is not in enumerable fields. NaN, the infinities and invalid dates
 * become `null`.
 */
import { refuse } from './failure.ts'
import { handleRejection, isAwaitable } from './thenables.ts'

export type JsonLoss = {
  /** The class of the object that JSON would lose: `Promise`, `Map`, `Error` and so on. */
  readonly name: string
  /** The field holding the object that JSON would lose, or undefined for the top-level value. */
  readonly field: string | undefined
  readonly found: object | number
  /** The fields of the object that `JSON.stringify` does keep. */
  readonly keptFields: readonly string[]
}

/** Object kinds that JSON serializes without loss. */
const LOSSLESS_KINDS: ReadonlySet<string> = new Set(['Object', 'Array', 'Arguments', 'String', 'Number', 'Boolean'])

/**
 * Returns the first promise in `value`, or else another object that JSON would lose. Call after a successful
 * `JSON.stringify`, which rules out cycles. Objects with `toJSON` are not inspected.
 */
export function jsonLossIn(value: unknown): JsonLoss | undefined {
  const pending: object[] = []
  let lost = lossAt(value, undefined, pending)
  while (pending.length > 0 && lost?.name !== 'Promise') {
    const next = pending.pop() as Readonly<Record<string, unknown>>
    // Avoid `Object.keys` on arrays: creating the index strings would dominate the cost.
    const fields = Array.isArray(next) ? next.keys() : Object.keys(next)
    for (const field of fields) {
      const found = lossAt(next[field], field, pending)
      if (found !== undefined && (lost === undefined || found.name === 'Promise')) lost = found
    }
  }
  return lost
}

function becomesNull(found: unknown): found is number | Date {
  return typeof found === 'number' ? !Number.isFinite(found) : found instanceof Date && Number.isNaN(found.getTime())
}

/** Reports `found` if `JSON.stringify` would drop its content. Otherwise queues it in `open` for traversal. */
function lossAt(found: unknown, field: string | number | undefined, pending: object[]): JsonLoss | undefined {
  if (becomesNull(found)) return { name: String(found), field: field?.toString(), found, keptFields: [] }
  if (typeof found !== 'object' || found === null) return undefined
  const at = field === undefined ? undefined : String(field)
  if (isAwaitable(found)) return { name: 'Promise', field: at, found, keptFields: [] }
  if (ArrayBuffer.isView(found) || typeof (found as { readonly toJSON?: unknown }).toJSON === 'function')
    return undefined
  const name = Object.prototype.toString.call(found).slice('[object '.length, -1)
  const keptFields = LOSSLESS_KINDS.has(name) ? undefined : Object.keys(found)
  if (keptFields !== undefined && (keptFields.length === 0 || name === 'Error'))
    return { name, field: at, found, keptFields }
  pending.push(found)
  return undefined
}

/** Builds the message about a value that JSON loses: what gets stored, and what to store instead. */
export function describeLoss({ name, field, found, keptFields }: JsonLoss): string {
  const where = field === undefined ? 'a value is' : `the field ${field} of a value is`
  if (becomesNull(found))
    return `${where} ${name}, which JSON stores as null: check the values from which it is computed`
  const stored = keptFields.length === 0 ? '{}' : `an object with only ${keptFields.join(', ')}`
  const instead = name === 'Map' || name === 'Set' ? `Array.from(the ${name})` : 'what you need of it'
  return `${where} of the type ${name}, which JSON stores as ${stored}: store ${instead} instead`
}

/** Throws `invalid-request` if `value` is a promise. `what` names it in the message. */
export function assertNotPromise(what: string, value: unknown): void {
  if (!isAwaitable(value)) return
  // Avoid an unhandled rejection; the caller gets an error anyway.
  handleRejection(value)
  refuse('invalid-request', `${what} is a promise: await it first`)
}
