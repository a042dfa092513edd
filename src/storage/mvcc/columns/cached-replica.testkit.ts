/** A store with a table cache, and the answers of a store without one over the same engine. */
import { EMPTY, spaceId, utf8, type Result } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { indexedKeys, type Select } from '../../../protocol/wire/index.ts'
import { CacheBudget, openStore, type RangeCursor } from '../index.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'
import type { SelectRead } from '../tables/select-cursor.ts'

export const SPACE: ReturnType<typeof spaceId> = spaceId(1)

/** Deletes the key if there is no value. */
export function changeOf(key: string, value: object | string | undefined): RequestOp {
  if (value === undefined)
    return { type: 'deleteRange', deleteRange: { key: utf8(key), rangeEnd: EMPTY, prevKv: false } }
  const bytes = utf8(typeof value === 'string' ? value : JSON.stringify(value))
  const put = { key: utf8(key), value: bytes, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', put }
}

export function requestOf(own: Partial<Select>, prefix: string = '~a/~t/', revision: number = 0): SelectRead {
  const all = { table: 't', conditions: [], search: undefined, goal: { type: 'count' }, isGuarded: false } as const
  return { indexCall: 'select', ...indexedKeys(utf8(prefix)), revision, select: { ...all, ...own } }
}

export function outcomeOf(cursor: RangeCursor): Result<Uint8Array> {
  while (!cursor.step(250));
  const result = cursor.result()
  return result.ok ? { ok: true, value: result.value.body } : result
}

/** The table `t` has an index by `kind` and `n`. */
export class CachedReplica extends IndexedReplica {
  readonly budget: CacheBudget

  constructor(limitBytes: number = 2 ** 30) {
    super({ prefix: EMPTY, fields: ['[each 1]~t/', 'kind', 'n'] })
    this.budget = new CacheBudget(limitBytes)
    this.store = openStore(this.engine, SPACE, { tableCacheBudget: this.budget })
    this.settle('build')
  }

  fill(count: number, recordOf: (n: number) => object | undefined, tenant: string = 'a'): void {
    const changes = Array.from({ length: count }, (_, n) => changeOf(`~${tenant}/~t/${10_000 + n}`, recordOf(n)))
    for (let from = 0; from < count; from += 100) this.write(changes.slice(from, from + 100))
  }

  compact(revision: number = this.store.revision): void {
    this.apply({ type: 'compact', request: { revision, physical: false } })
    while (this.store.hasOldVersions()) this.store.removeOldVersions(1_000, this.engine.writer)
  }

  uncached(request: SelectRead): Result<Uint8Array> {
    return outcomeOf(openStore(this.engine, SPACE).read(request))
  }
}
