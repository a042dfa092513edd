/** Warnings about code that may be intended, and so is not refused. */
import type { Warn } from '../../platform/base/index.ts'

const PITFALLS = {
  repeatedWrite: [
    'lost-update',
    'a transaction function read a key several times and then wrote it several times, so only the last change counts: read it again after each change',
  ],
  indexPerTenant: [
    'index-per-tenant',
    'the same index is declared under many prefixes, and a space has at most 1,024 indexes: if the prefixes are tenants, give their views or indexes the option perPartition, so that all share one. Its value is true for a tenant such as "acme/", and the prefix itself for one such as "tenants/7/"',
  ],
  onePartition: [
    'one-partition',
    'the prefix of a view puts all its keys under one partition key, which no split can divide: unless that is intended, use a prefix without a slash, such as "user:"',
  ],
} as const

export type WarnOnce = (pitfall: keyof typeof PITFALLS) => void

/** Warns about each pitfall once, since the code that causes it may run for every request. */
export function createWarnOnce(warn: Warn | undefined): WarnOnce {
  const reported = new Set<string>()
  return (pitfall) => {
    if (reported.has(pitfall)) return
    reported.add(pitfall)
    const [code, message] = PITFALLS[pitfall]
    warn?.(code, message)
  }
}
