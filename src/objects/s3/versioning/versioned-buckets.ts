/** Caches which buckets are versioned, so that writes can skip the unversioned attempt. Only a hint. */
export type VersionedBuckets = Pick<Set<string>, 'has' | 'add' | 'delete'>

const MAX_ENTRIES = 10_000

export function createVersionedBuckets(): VersionedBuckets {
  const names = new Set<string>()
  return {
    has: (name) => names.has(name),
    delete: (name) => names.delete(name),
    add(name) {
      if (names.size >= MAX_ENTRIES) names.clear()
      return names.add(name)
    },
  }
}
