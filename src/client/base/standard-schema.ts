/** Validation with any library that implements Standard Schema (https://standardschema.dev), version 1. */
import { handleRejection, isAwaitable, refuse } from '../../platform/base/index.ts'

/** A schema of Zod, Valibot, ArkType or another Standard Schema library, whose valid values have the type `T`. */
export type StandardSchema<T> = {
  /** The interface that those libraries share. */
  readonly '~standard': {
    /** The version of Standard Schema. */
    readonly version: 1
    /** Checks a value. Codecs reject a schema that returns a promise. */
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>
  }
}

/** What a schema returns: the valid value, or what is wrong with it. */
export type SchemaResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

/** One reason why a value is invalid. The `cause` of a `codec-failed` error lists them as `issues`. */
export type SchemaIssue = {
  /** The schema library's description. */
  readonly message: string
  /** The keys that lead to the invalid field. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** A large array can have an issue per element. */
const MAX_DESCRIBED_ISSUES = 3

/** Returns a function that returns the schema's output for a value, or throws. */
export function validatorOf<T>(schema: StandardSchema<T>): (value: unknown) => T {
  const standard = (schema as Partial<StandardSchema<T>> | null)?.['~standard']
  if (typeof standard?.validate !== 'function') {
    const message = 'codecs.json takes a Standard Schema, such as a schema of Zod 3.24, Valibot 1 or ArkType 2 or later'
    refuse('invalid-request', message)
  }
  // Yup's standard `validate` returns a promise even if every check is synchronous.
  const isYup = 'vendor' in standard && standard.vendor === 'yup' && 'validateSync' in schema
  if (isYup) return (value) => (schema as { validateSync(value: unknown): T }).validateSync(value)
  return (value) => {
    const returned = standard.validate(value)
    if (isAwaitable(returned)) {
      handleRejection(returned)
      throw new TypeError('the schema is asynchronous, and a codec cannot wait: run such checks before the write')
    }
    const result = returned as SchemaResult<T>
    if (!result.issues) return result.value
    throw Object.assign(new TypeError(describe(result.issues)), { issues: result.issues })
  }
}

function describe(issues: readonly SchemaIssue[]): string {
  // Libraries subclass Array, with constructors that `map` and `slice` would call wrongly.
  const described = Array.from(issues)
    .slice(0, MAX_DESCRIBED_ISSUES)
    .map(({ message, path }) => {
      const keys = Array.from(path ?? [], (step) => String(typeof step === 'object' ? step.key : step))
      return keys.length === 0 ? message : `${keys.join('.')}: ${message}`
    })
  const others = issues.length - described.length
  return [...described, ...(others > 0 ? [`and ${others} more`] : [])].join('; ')
}
