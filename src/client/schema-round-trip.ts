/** Finds out what happens to a value if a schema's output is stored as its next input. */

/** Returns a schema's output, or throws. It may change its argument. */
export type Validate = (value: unknown) => unknown

/** Whether the schema, which turned `inputJson` into `output`, would change that output again. */
export function transformRepeats(validate: Validate, inputJson: string, output: unknown): boolean {
  try {
    const outputJson = JSON.stringify(output)
    if (outputJson === inputJson || equalAsJson(validate(JSON.parse(outputJson)), output)) return false
    // A schema that adds the time or a random id differs on every run, without compounding.
    return equalAsJson(validate(JSON.parse(inputJson)), output)
  } catch {
    // The output is no valid input, so writing it back fails.
    return false
  }
}

/** Compares two values' JSON, ignoring the order of fields. */
export function equalAsJson(a: unknown, b: unknown): boolean {
  return JSON.stringify(a, sortFields) === JSON.stringify(b, sortFields)
}

function sortFields(_name: string, value: unknown): unknown {
  if (!isObject(value) || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
}

/** Whether `stored` has a field, at any depth, that `value` lacks. */
export function lacksFields(value: unknown, stored: unknown): boolean {
  if (!isObject(value) || !isObject(stored)) return false
  return Object.keys(stored).some((name) =>
    name in value ? lacksFields(value[name], stored[name]) : !Array.isArray(stored),
  )
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null
}
