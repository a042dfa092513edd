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

export function addExpiring(byRule: Map<string, Expiring>, entry: Omit<Expiring, 'count'>): void {
  const id = JSON.stringify([entry.bucket, entry.rule, entry.isOld])
  const existing = byRule.get(id)
  const earliest = existing !== undefined && existing.firstMs <= entry.firstMs ? existing : entry
  byRule.set(id, { ...earliest, count: (existing?.count ?? 0) + 1 })
}
