/**
 * Makes each restored bucket visible to clients as soon as its last object is restored. Objects arrive sorted by
 * bucket.
 */
type NamedObject = { readonly name: string }

export interface BucketOpener {
  /** Called when an object's restore starts. */
  begin(object: NamedObject): Promise<void>
  /** Called when an object has been restored or skipped. */
  end(object: NamedObject): Promise<void>
  /** Makes all remaining buckets visible to clients. Call it after the last object is restored. */
  openAll(): Promise<void>
}

export function createBucketOpener(closed: readonly string[], open: (bucket: string) => Promise<void>): BucketOpener {
  const unopened = new Set(closed)
  const inFlight = new Map<string, number>()
  let current = ''
  const bucketOf = ({ name }: NamedObject): string => name.slice(0, name.indexOf('/'))
  const openIfComplete = async (bucket: string): Promise<void> => {
    if (bucket === current || inFlight.get(bucket) !== 0 || !unopened.delete(bucket)) return
    await open(bucket)
  }
  return {
    async begin(object) {
      const bucket = bucketOf(object)
      const before = current
      current = bucket
      inFlight.set(bucket, (inFlight.get(bucket) ?? 0) + 1)
      if (before !== bucket) await openIfComplete(before)
    },
    async end(object) {
      const bucket = bucketOf(object)
      inFlight.set(bucket, (inFlight.get(bucket) ?? 0) - 1)
      await openIfComplete(bucket)
    },
    async openAll() {
      for (const bucket of unopened) await open(bucket)
    },
  }
}
