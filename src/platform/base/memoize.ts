/** Memoization of pure functions, such as the indexes of an immutable list. */

/** Computes once per argument, compared by identity. The result is garbage-collected with the argument. */
export function memoize<From extends object, To extends object>(compute: (from: From) => To): (from: From) => To {
  const results = new WeakMap<From, To>()
  return (from) => {
    let result = results.get(from)
    if (result === undefined) results.set(from, (result = compute(from)))
    return result
  }
}

/** Computes once per key, and keeps the last `limit` results. Undefined is not kept, so invalid keys evict nothing. */
export function memoizeRecent<Key, Value>(limit: number, compute: (key: Key) => Value): (key: Key) => Value {
  const results = new Map<Key, Value>()
  return (key) => {
    const cached = results.get(key)
    if (cached !== undefined) return cached
    const result = compute(key)
    if (result === undefined) return result
    if (results.size >= limit) results.delete(results.keys().next().value as Key)
    results.set(key, result)
    return result
  }
}
