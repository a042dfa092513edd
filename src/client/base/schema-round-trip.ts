/** Finds out what happens to a value if a schema's output is stored as its next input. */

/** Returns a schema's output, or throws. It may change its argument. */
export type Validate = (value: unknown) => unknown

/** Returns the paths at which the schema, which turned `inputJson` into `output`, would change that output again. */
export function repeatedTransforms(validate: Validate, inputJson: string, output: unknown): readonly string[] {
  try {
    const outputJson = JSON.stringify(output)
    if (outputJson === inputJson) return []
    const changed = differences(validate(JSON.parse(outputJson)), output)
    if (changed.size === 0) return []
    // A field with the time or a random id differs on every run, without compounding.
    const volatile = differences(validate(JSON.parse(inputJson)), output)
    return [...changed].filter((path) => !volatile.has(path))
  } catch {
    // The output is no valid input, so writing it back fails.
    return []
  }
}

/** Returns the paths, such as `.tags.0`, at which the JSON of two values differs. */
export function differences(first: unknown, second: unknown): ReadonlySet<string> {
  const paths = new Set<string>()
  const compare = (a: unknown, b: unknown, path: string): void => {
    if (isObject(a) && isObject(b))
      for (const name of Object.keys({ ...a, ...b })) compare(a[name], b[name], `${path}.${name}`)
    else if (a !== b) paths.add(path)
  }
  const [a, b] = JSON.parse(JSON.stringify([first, second])) as readonly unknown[]
  compare(a, b, '')
  return paths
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
