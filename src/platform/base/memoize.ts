/** Memoization for values derived from immutable objects, such as the indexes of a list. */

/** Computes once per argument, compared by identity. The result is garbage-collected with the argument. */
export function memoize<From extends object, To extends object>(compute: (from: From) => To): (from: From) => To {
  const results = new WeakMap<From, To>()
  return (from) => {
    let result = results.get(from)
    if (result === undefined) results.set(from, (result = compute(from)))
    return result
  }
}
