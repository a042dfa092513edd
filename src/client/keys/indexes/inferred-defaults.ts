/**
 * Finds the constant defaults of a view's schema, and adds them to an index's definition. Standard Schema cannot describe
 * a schema, so this looks for the field's own schema where the libraries keep it, and asks that for a missing value.
 * Whatever it does not find is left to the audit.
 */
import type { FieldDefault, FieldPath, IndexDefinition } from '../../../protocol/wire/index.ts'
import { isFieldDefault, layoutOfIndex, parseField, spellField } from '../../../protocol/wire/index.ts'
import { schemaOf, type Codec } from '../../base/codec.ts'
import { validatorOf, type StandardSchema } from '../../base/standard-schema.ts'

/** Enough that a random boolean is never taken for a constant. */
const SAMPLES = 40
/** A function's result may look constant for a while, such as the time. Each new value would be a new index. */
const LEAST_TIMESTAMP = 1e9
const DATE_OR_TIME = /\d{4}|\d[-/:.]\d+[-/:.]\d/

/** By schema and path. An application may declare its indexes in every request. */
export type InferredDefaults = WeakMap<object, Map<string, FieldDefault | undefined>>

/** Returns the same object if the schema adds nothing. */
export function withSchemaDefaults<T>(
  definition: IndexDefinition,
  codec: Codec<T>,
  inferred: InferredDefaults,
): IndexDefinition {
  const schema = schemaOf(codec)
  if (schema === undefined) return definition
  const known = inferred.get(schema) ?? new Map<string, FieldDefault | undefined>()
  inferred.set(schema, known)
  const withInferred = (path: FieldPath): FieldPath => {
    const { words } = path
    if (words !== undefined) return { ...path, words: { ...words, filters: words.filters.map(withInferred) } }
    if (path.isArray || path.fallback !== undefined) return path
    if (!known.has(path.name)) known.set(path.name, defaultOf(schema, path))
    return { ...path, fallback: known.get(path.name) }
  }
  const spelled = layoutOfIndex(definition).paths.map((path) => {
    const field = spellField(withInferred(path))
    // The filters of words share one limit of length.
    return parseField(field) === undefined ? spellField(path) : field
  })
  const fields = [...definition.fields.slice(0, -spelled.length), ...spelled]
  return fields.every((field, at) => field === definition.fields[at]) ? definition : { ...definition, fields }
}

function defaultOf(schema: object, { steps }: FieldPath): FieldDefault | undefined {
  try {
    const parent = steps.slice(0, -1).reduce<unknown>((outer, step) => requiredField(outer, step), schema)
    const sample = samplerOf(parent, steps.at(-1) ?? '')
    const value = sample()
    if (!isFieldDefault(value) || mayBeTime(value)) return undefined
    for (let count = 1; count < SAMPLES; count++) if (sample() !== value) return undefined
    return value
  } catch {
    // The field is required, or its schema is of an unknown kind.
    return undefined
  }
}

const mayBeTime = (value: FieldDefault): boolean =>
  typeof value === 'number'
    ? Math.abs(value) >= LEAST_TIMESTAMP && value < Number.MAX_SAFE_INTEGER
    : DATE_OR_TIME.test(`${value}`)

type ObjectSchema = {
  /** Zod. */
  readonly shape?: Readonly<Record<string, unknown>>
  /** Valibot. */
  readonly entries?: Readonly<Record<string, unknown>>
  readonly pipe?: readonly unknown[]
}

const fieldSchemaOf = (parent: unknown, name: string): unknown =>
  ((parent as ObjectSchema).shape ?? (parent as ObjectSchema).entries)?.[name]

/** A record without an optional object does not get the defaults of that object's fields. */
function requiredField(parent: unknown, name: string): unknown {
  const field = fieldSchemaOf(parent, name) as StandardSchema<unknown>
  const isRequired = [undefined, null].every((missing) => 'issues' in field['~standard'].validate(missing))
  return isRequired ? field : undefined
}

function samplerOf(parent: unknown, name: string): () => unknown {
  const validate = validatorOf(fieldSchemaOf(parent, name) as StandardSchema<unknown>)
  if ((parent as ObjectSchema).entries === undefined) return () => validate(undefined)
  const { pipe = [parent] } = parent as ObjectSchema
  // In Valibot the object decides about a missing key. It returns what it has made, even if other keys are required.
  const object = (pipe[0] as StandardSchema<unknown>)['~standard']
  return () => (object.validate({}) as { readonly value?: Readonly<Record<string, unknown>> }).value?.[name]
}
