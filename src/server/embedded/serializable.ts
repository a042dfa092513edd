/** Lets applications log events and statuses with `JSON.stringify`, which throws on a BigInt and empties an Error. */

/** Returns a copy whose JSON has member ids in hexadecimal, as `skein member list` prints them. */
export function serializable<T extends object>(fields: T): T {
  const toJSON = (): object => Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, jsonOf(value)]))
  return Object.defineProperty({ ...fields }, 'toJSON', { value: toJSON })
}

function jsonOf(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16)
  return value instanceof Error ? Object.assign({ message: value.message }, value) : value
}
