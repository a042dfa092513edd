/** Summarizes which restored objects the lifecycle rules will expire, in memory proportional to the number of rules. */
export type Expiring = {
  readonly bucket: string
  readonly rule: string
  /** Whether the expiring objects are noncurrent versions. */
  readonly isOld: boolean
  readonly count: number
  /** The key of the restored object that expires first, and its expiration time. */
  readonly firstKey: string
  readonly firstMs: number
}

export function addExpiring(all: Map<string, Expiring>, one: Omit<Expiring, 'count'>): void {
  const id = JSON.stringify([one.bucket, one.rule, one.isOld])
  const known = all.get(id)
  const first = known !== undefined && known.firstMs <= one.firstMs ? known : one
  all.set(id, { ...first, count: (known?.count ?? 0) + 1 })
}
