/**
 * Warnings about calls that succeed but drop something that the caller gave or had. They are errors only under
 * `strict`, because existing programs may rely on the result.
 */
import { mistake, type MistakeCode, type Warn } from '../../platform/base/index.ts'

const PITFALLS = {
  updateRemovesTtl: [
    'ttl-removed',
    'update removes the TTL or lease of a key, which then never expires: pass keepTtl: true to keep it, ttlSeconds to renew it, or keepTtl: false to remove it',
  ],
  updateStripsFields: [
    'value-incomplete',
    'update drops stored fields that the schema strips: give the view keepUnknownFields: true, or use z.looseObject or the like',
  ],
  transactStripsFields: [
    'value-incomplete',
    'transact drops stored fields that the schema strips: give the view keepUnknownFields: true, or use z.looseObject or the like',
  ],
  unknownFieldsLost: [
    'value-incomplete',
    'keepUnknownFields cannot keep some stored fields, as those of an edited element of a list: use z.looseObject or the like',
  ],
  lostUpdate: [
    'lost-update',
    'a transaction function read a key several times and then wrote it several times, as with Promise.all, so only the last change counts: await one change before the next',
  ],
  repeatedWrite: [
    'lost-update',
    'a transaction function read a key several times and then wrote it several times, so only the last change counts: read it again after each change',
  ],
  awaitedOperation: [
    'operation-dropped',
    'an operation was awaited during a transaction function, and not committed: pass it to tx.do',
  ],
  updateTransformsField: [
    'transform-repeats',
    'update stores its result as the schema’s input, so the next read transforms it again: return the field in its input form',
  ],
  directQuery: [
    'unguarded-query',
    'a transaction function runs a query beside its transaction, so the result may be stale at the commit: use tx.first(query), tx.range(query) or tx.count(query)',
  ],
  directRead: [
    'unguarded-query',
    'a transaction function writes a key that it has read beside its transaction, so it can overwrite another’s change: use tx.get(view, key)',
  ],
  plainBounds: [
    'plain-bounds',
    'where takes a plain object for bounds, so a parsed request in place of a value can match any record: use gt, gte, lt, lte or startsWith, as in gte(1).lt(5)',
  ],
  indexPerTenant: [
    'index-per-tenant',
    'the same index is declared under many prefixes, and a space has at most 64 indexes: if the prefixes are tenants, give their views or indexes the option perPartition, so that all share one. Its value is true for a tenant such as "acme/", and the prefix itself for one such as "tenants/7/"',
  ],
  secondDo: ['operation-dropped', 'a second do() drops the operations of the first: pass them all to one do(a, b)'],
  secondElse: [
    'operation-dropped',
    'a second else() drops the operations of the first: pass them all to one else(a, b)',
  ],
  discardedStep: [
    'operation-dropped',
    'a transaction was committed without an if(), do() or else() that was called on it: they return a new transaction, so commit that one',
  ],
  emptyCommit: [
    'operation-dropped',
    'a transaction was committed without an if(), do() or else() that was called on it, and does nothing: they return a new transaction, so commit that one',
  ],
  foreignSpace: [
    'wrong-space',
    'a transaction has an operation or condition from the space default, which acts on the transaction’s own space: build it with a view of that space',
  ],
  putIgnoresLease: ['option-ignored', 'put ignores lease when it has ttlSeconds: pass only one of them'],
  operationIgnoresTtl: [
    'option-ignored',
    'op.put and update ignore ttlSeconds when they have lease or ignoreLease: pass only one of them, or keepTtl with ttlSeconds',
  ],
  replacedPrefix: [
    'option-ignored',
    'with() on a view of a sharded space dropped its prefix, because both calls name a codec: name it in only one to nest the views',
  ],
  numbersByBytes: [
    'byte-order',
    'value.greaterThan and value.lessThan compare bytes, by which 9 is greater than 10: read and compare numbers in transact',
  ],
  onePartition: [
    'one-partition',
    'the prefix of a view puts all its keys under one partition key, which no split can divide: unless that is intended, use a prefix without a slash, such as "user:"',
  ],
} as const

type Pitfall = keyof typeof PITFALLS

/** These may be intended, or show only after their effect. */
const ONLY_WARNED = [
  'awaitedOperation',
  'directRead',
  'discardedStep',
  'indexPerTenant',
  'numbersByBytes',
  'onePartition',
  'repeatedWrite',
  'updateTransformsField',
] as const
const isRefused = (pitfall: Pitfall): pitfall is Exclude<Pitfall, (typeof ONLY_WARNED)[number]> =>
  !(ONLY_WARNED as readonly string[]).includes(pitfall)

/** Throws `invalid-request` under `strict`. */
export type WarnOnce = ((pitfall: Pitfall) => void) & { readonly isStrict?: boolean | undefined }

/** Warns about each pitfall once, since the code that causes it may run for every request. */
export function createWarnOnce(warn: Warn | undefined): WarnOnce {
  const reported = new Set<string>()
  const warnOnce = (pitfall: Pitfall): void => {
    if (warn?.isStrict === true && isRefused(pitfall)) {
      const [code, message]: readonly [MistakeCode, string] = PITFALLS[pitfall]
      throw mistake(code, message)
    }
    if (reported.has(pitfall)) return
    reported.add(pitfall)
    const [code, message] = PITFALLS[pitfall]
    warn?.(code, message)
  }
  return Object.assign(warnOnce, { isStrict: warn?.isStrict })
}
