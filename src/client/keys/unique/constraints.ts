/**
 * A view's unique constraints, and the values that a record claims under them. A put carries its view's constraints in a
 * symbol's property of its message, which survives nesting, write buffers and leases until `guarded-commit.ts` sends it.
 */
import { excerpt, latin1, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { PutRequest } from '../../../protocol/etcd/index.ts'
import type { IndexLayout } from '../../../protocol/wire/index.ts'
import {
  encodeField,
  fieldOf,
  indexedValue,
  layoutOfIndex,
  parseIndexedRecord,
  predecessorOf,
  scopedKeyOf,
  uniqueViolation,
  wordsOfIndex,
} from '../../../protocol/wire/index.ts'
import { codecs, type Codec } from '../../base/codec.ts'
import { withSchemaDefaults } from '../indexes/inferred-defaults.ts'
import type { SchemaAudit } from '../indexes/schema-audit.ts'
import { defineIndex, headOfView, nameOfView, type ViewDefinition } from '../indexes/scopes.ts'
import type { IndexOptions } from '../indexes/types.ts'

export type Constraint = {
  readonly name: string
  readonly definition: ViewDefinition
  readonly layout: IndexLayout
  /** That of the writing view's schema. */
  readonly audit?: SchemaAudit | undefined
  /** The same with the first edition of `lower`, which holds until this one's index is built. */
  readonly predecessor?: Constraint | undefined
}

/** Registered, so that a second copy of this package enforces it too. */
export const UNIQUE: unique symbol = Symbol.for('skein.unique')
export type Constrained = { readonly [UNIQUE]?: readonly Constraint[] }

/** Each element is one compare of its put's guard. */
const MAX_ELEMENTS = 100
/** The framing of one. */
const COMPARE_BYTES = 32

export const constraintsOf = (put: object): readonly Constraint[] | undefined => (put as Constrained)[UNIQUE]

/** The constraints of the enclosing view, whose index covers this view's keys too, and then its own. */
export function parseConstraints<T>(
  given: unknown,
  {
    prefix,
    codec,
    indexOptions,
  }: { readonly prefix: Uint8Array; readonly codec: Codec<T>; readonly indexOptions: IndexOptions },
  inherited: readonly Constraint[],
): readonly Constraint[] {
  if (given === undefined) return inherited
  if (!Array.isArray(given) || !given.every((fields) => Array.isArray(fields)))
    refuse('invalid-request', "unique takes a list of lists of fields, such as [['email'], ['tenant', 'name']]")
  if (given.length > 0 && codec.name !== codecs.json().name)
    refuse('invalid-request', `unique needs a view of JSON values, not one with the codec ${codec.name}`)
  const own = given.map((fields: readonly string[]): Constraint => {
    const declared = defineIndex(prefix, fields, indexOptions, 'unique: ')
    if (wordsOfIndex(layoutOfIndex(declared)) !== undefined) refuse('invalid-request', 'unique takes fields, not words')
    // An older release may still write records without the field, which the schema reads with its default.
    const definition = withSchemaDefaults(declared, codec, new WeakMap())
    return constraintOf(definition)
  })
  return [...new Map([...inherited, ...own].map((constraint) => [constraint.name, constraint])).values()]
}

function constraintOf(definition: ViewDefinition): Constraint {
  const older = predecessorOf(definition)
  const predecessor = older && constraintOf(older)
  return { name: nameOfView(definition), definition, layout: layoutOfIndex(definition), predecessor }
}

/**
 * The record's values, each encoded as the start of its entry: one, or one per element of an array. It has none if a field
 * is null or missing. An object has no value either, and `checkClaimable` refuses it.
 */
export function headsOf({ definition, layout }: Constraint, record: object | undefined): readonly string[] {
  let heads = record === undefined ? [] : [headOfView(definition)]
  for (const path of layout.paths) {
    const value = indexedValue(record, path)
    if (path.isArray) {
      const elements = new Set((Array.isArray(value) ? value : [value]).filter(isClaimable).map(encodeField))
      heads = heads.flatMap((head) => Array.from(elements, (element) => `${head}${element}`))
    } else heads = isClaimable(value) ? heads.map((head) => `${head}${encodeField(value)}`) : []
  }
  return heads
}

const isClaimable = (value: unknown): boolean => value !== undefined && typeof value !== 'object'

/** Refuses a record whose value the guard cannot compare, which would otherwise be written unchecked. */
export function checkClaimable({ layout }: Constraint, { key }: PutRequest, record: object | undefined): void {
  for (const path of layout.paths) {
    // In MongoDB such a path reaches into each element. Here it would count as missing.
    if (
      path.steps.some((_, at) => at > 0 && Array.isArray(fieldOf(record, { ...path, steps: path.steps.slice(0, at) })))
    )
      refuse('invalid-request', `cannot write ${excerpt(text(key))}: its unique field ${path.name} is inside an array`)
    const value = indexedValue(record, path) ?? null
    const isScalar = (one: unknown): boolean => one === null || isClaimable(one)
    const isList = Array.isArray(value) && value.length <= MAX_ELEMENTS && value.every(isScalar)
    if (value === null || (path.isArray ? isList : isScalar(value))) continue
    const scalar = 'a string, number, boolean or null'
    const wanted = path.isArray ? `an array of at most ${MAX_ELEMENTS} elements, each ${scalar}` : scalar
    refuse('invalid-request', `cannot write ${excerpt(text(key))}: its unique field ${path.name} must be ${wanted}`)
  }
}

/** Estimates what a put's guard adds to a request: two compares for each value, with two bounds and the definition each. */
export function sizeOfGuard(put: PutRequest): number {
  const constraints = constraintsOf(put) ?? []
  const record = constraints.length === 0 ? undefined : parseIndexedRecord(put.value)
  let sizeBytes = 0
  for (const constraint of constraints) {
    const fixedBytes = put.key.length + 2 * constraint.layout.prefix.length + constraint.name.length + COMPARE_BYTES
    for (const head of headsOf(constraint, record)) sizeBytes += 2 * (2 * head.length + fixedBytes)
  }
  return sizeBytes
}

/** The key as it ends an entry. */
export const keyInEntry = ({ layout }: Constraint, key: Uint8Array): string =>
  scopedKeyOf(layout, latin1(key))?.ownKey ?? ''

/** Whether the key is one of the records among which the values are unique. */
export function isConstrainedKey({ definition, layout }: Constraint, key: Uint8Array): boolean {
  return scopedKeyOf(layout, latin1(key))?.partition === (definition.partition ?? '')
}

export const fieldNamesOf = ({ layout }: Constraint): string => layout.paths.map(({ name }) => name).join(', ')

export const violation = (constraint: Constraint, key: Uint8Array, otherKey: Uint8Array): SkeinError =>
  new SkeinError(uniqueViolation(fieldNamesOf(constraint), text(key), text(otherKey)))
