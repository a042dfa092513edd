/** Caches which buckets are versioned, so that writes can skip the unversioned attempt. Only a hint. */
export type KeptBuckets = Pick<Set<string>, 'has' | 'add' | 'delete'>

const MOST = 10_000

export function rememberKept(): KeptBuckets {
  const names = new Set<string>()
  return {
    has: (name) => names.has(name),
    delete: (name) => names.delete(name),
    add(name) {
      if (names.size >= MOST) names.clear()
      return names.add(name)
    },
  }
}
