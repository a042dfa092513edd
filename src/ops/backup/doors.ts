/** Opens each bucket under restore as soon as its last object is restored. Objects arrive sorted by bucket. */
type Named = { readonly name: string }

export interface Doors {
  /** Called when an object's restore starts. */
  begin(file: Named): Promise<void>
  /** Called when an object has been restored or skipped. */
  end(file: Named): Promise<void>
  /** Opens all remaining buckets, after the last object. */
  openAll(): Promise<void>
}

export function doorsOf(closed: readonly string[], open: (bucket: string) => Promise<void>): Doors {
  const left = new Set(closed)
  const underWay = new Map<string, number>()
  let current = ''
  const bucketOf = ({ name }: Named): string => name.slice(0, name.indexOf('/'))
  const openIfWhole = async (bucket: string): Promise<void> => {
    if (bucket === current || underWay.get(bucket) !== 0 || !left.delete(bucket)) return
    await open(bucket)
  }
  return {
    async begin(file) {
      const bucket = bucketOf(file)
      const before = current
      current = bucket
      underWay.set(bucket, (underWay.get(bucket) ?? 0) + 1)
      if (before !== bucket) await openIfWhole(before)
    },
    async end(file) {
      const bucket = bucketOf(file)
      underWay.set(bucket, (underWay.get(bucket) ?? 0) - 1)
      await openIfWhole(bucket)
    },
    async openAll() {
      for (const bucket of left) await open(bucket)
    },
  }
}
