/**
 * The operators of `where`. Their operands are kept under symbols, which parsed JSON cannot have, so a request's body is
 * never taken for one. The symbols are registered, so that a second copy of this package recognises them.
 */
import { refuse } from '../../../platform/base/index.ts'

/** What an indexed field can hold. A date is its ISO string, as in JSON. */
export type IndexScalar = string | number | boolean | Date | null

/** The type of a bound for values of this type. */
export type BoundValue<Value> = Value extends string
  ? string
  : Value extends number
    ? number
    : Value extends boolean
      ? boolean
      : Value extends Date
        ? Date
        : never

/** A range of one field, which matches only values of its bounds' type. Each method returns a narrower range. */
export interface FieldRange<Value> {
  /** Also greater than this. */
  gt(value: Value): FieldRange<Value>
  /** Also greater than or equal to this. */
  gte(value: Value): FieldRange<Value>
  /** Also less than this. */
  lt(value: Value): FieldRange<Value>
  /** Also less than or equal to this. */
  lte(value: Value): FieldRange<Value>
}

/** Several values for one field. */
export interface OneOf<Value> {
  /** The values, as given. */
  readonly values: readonly Value[]
}

export const BOUND_NAMES = ['gt', 'gte', 'lt', 'lte', 'startsWith'] as const
type BoundName = (typeof BOUND_NAMES)[number]

const ONE_OF: unique symbol = Symbol.for('skein.oneOf')
/** One symbol per bound, so that spreading two ranges into an object keeps both. */
const symbolOf = (name: BoundName): symbol => Symbol.for(`skein.${name}`)

class Bounds<Value> implements FieldRange<Value> {
  gt(value: Value): FieldRange<Value> {
    return withBound(this, 'gt', value)
  }

  gte(value: Value): FieldRange<Value> {
    return withBound(this, 'gte', value)
  }

  lt(value: Value): FieldRange<Value> {
    return withBound(this, 'lt', value)
  }

  lte(value: Value): FieldRange<Value> {
    return withBound(this, 'lte', value)
  }
}

export function withBound<Value>(range: object, name: BoundName, value: unknown): FieldRange<Value> {
  if (symbolOf(name) in range) refuse('invalid-request', `a range can have only one ${name}`)
  return Object.assign(new Bounds<Value>(), range, { [symbolOf(name)]: value })
}

/** The bounds that functions have put into a condition, by name. */
export function boundsIn(condition: object): Readonly<Record<string, unknown>> {
  const names = BOUND_NAMES.filter((name) => symbolOf(name) in condition)
  return Object.fromEntries(names.map((name) => [name, Reflect.get(condition, symbolOf(name)) as unknown]))
}

export const isOneOf = (condition: unknown): condition is OneOf<unknown> =>
  typeof condition === 'object' && condition !== null && ONE_OF in condition

/**
 * A condition of `where`: greater than a value.
 *
 * ```ts
 * const later = users.index(['name']).where({ name: gt('Ada') })
 * ```
 */
export function gt<Value extends NonNullable<IndexScalar>>(value: Value): FieldRange<BoundValue<Value>> {
  return withBound({}, 'gt', value)
}

/**
 * A condition of `where`: greater than or equal to a value. Bounds can be chained.
 *
 * ```ts
 * const firstHalf = users.index(['name']).where({ name: gte('A').lt('N') })
 * ```
 */
export function gte<Value extends NonNullable<IndexScalar>>(value: Value): FieldRange<BoundValue<Value>> {
  return withBound({}, 'gte', value)
}

/**
 * A condition of `where`: less than a value.
 *
 * ```ts
 * const earlier = users.index(['name']).where({ name: lt('Ada') })
 * ```
 */
export function lt<Value extends NonNullable<IndexScalar>>(value: Value): FieldRange<BoundValue<Value>> {
  return withBound({}, 'lt', value)
}

/**
 * A condition of `where`: less than or equal to a value.
 *
 * ```ts
 * const upToAda = users.index(['name']).where({ name: lte('Ada') })
 * ```
 */
export function lte<Value extends NonNullable<IndexScalar>>(value: Value): FieldRange<BoundValue<Value>> {
  return withBound({}, 'lte', value)
}

/**
 * A condition of `where`: a string with this prefix.
 *
 * ```ts
 * const withA = users.index(['name']).where({ name: startsWith('A') })
 * ```
 */
export function startsWith(prefix: string): FieldRange<string> {
  return withBound({}, 'startsWith', prefix)
}

/**
 * A condition of `where`: any of these values. The matches are merged in the order of the index's remaining fields.
 *
 * ```ts
 * const both = users.index(['name']).where({ name: oneOf('Ada', 'Grace') })
 * ```
 */
export function oneOf<const Value extends IndexScalar>(...values: readonly Value[]): OneOf<Value> {
  const condition = { values, [ONE_OF]: true }
  return condition
}
