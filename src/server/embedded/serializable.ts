/** Lets applications log events and statuses with `JSON.stringify`, which throws on a BigInt and empties an Error. */

/** Returns a copy whose JSON has member ids in hexadecimal, as `skein member list` prints them. */
export function serializable<T extends object>(fields: T): T {
  const toJSON = (): object => fieldsOf(fields)
  return Object.defineProperty({ ...fields }, 'toJSON', { value: toJSON })
}

const fieldsOf = (record: object): object =>
  Object.fromEntries(Object.entries(record).map(([name, value]) => [name, jsonOf(value)]))

function jsonOf(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16)
  if (value instanceof Error) return Object.assign({ message: value.message }, value)
  const isRecord = typeof value === 'object' && value !== null && !Array.isArray(value)
  return isRecord ? fieldsOf(value) : value
}
