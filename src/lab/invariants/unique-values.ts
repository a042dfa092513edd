/**
 * Invariant `unique-values`, checked on each space's committed history: while an index is unique, no revision gives a
 * record a value that another record has at that revision, whichever client wrote it. It reads records, never entries.
 */
import { fromLatin1, latin1, type GroupId } from '../../platform/base/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import type { IndexLayout } from '../../protocol/wire/index.ts'
import { indexedValue, layoutOfIndex, nameOfIndex, parseIndexedRecord, scopedKeyOf } from '../../protocol/wire/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'

/** For each value, the keys that have ever had it. */
type Constraint = { readonly layout: IndexLayout; readonly holders: Map<string, Set<string>> }
type Space = { checkedRevision: number; constraints: ReadonlyMap<string, Constraint> }

function valuesOf(layout: IndexLayout, key: string, kv: Uint8Array | undefined): readonly string[] {
  const partition = scopedKeyOf(layout, key)?.partition
  const pair = partition === undefined || kv === undefined ? undefined : KEY_VALUE.decode(kv)
  const record = pair?.ok === true ? parseIndexedRecord(pair.value.value) : undefined
  let tuples: (readonly unknown[])[] = record === undefined ? [] : [[partition]]
  for (const path of layout.paths) {
    const value = indexedValue(record, path)
    const items: readonly unknown[] = path.isArray && Array.isArray(value) ? value : [value]
    const scalars = items.filter((item) => item !== undefined && typeof item !== 'object')
    tuples = tuples.flatMap((tuple) => scalars.map((item) => tuple.concat([item])))
  }
  return tuples.map((tuple) => JSON.stringify(tuple))
}

export function createUniqueInvariant(report: (problem: string) => void): (group: GroupId) => ReplicaObserver {
  const spaces = new Map<GroupId, Space>()

  /** Changes up to `exemptThrough` may be older than the constraint. */
  const follow = (store: MvccStore, { layout, holders }: Constraint, from: number, exemptThrough: number): void => {
    const has = (key: string, value: string, revision: number): boolean =>
      valuesOf(layout, key, store.valueAt(fromLatin1(key), revision)).includes(value)
    const gained: { readonly key: string; readonly value: string; readonly main: number }[] = []
    store.visitChanges(from, store.revision, ({ key: bytes, kv, main }) => {
      const key = latin1(bytes)
      for (const value of valuesOf(layout, key, kv)) {
        holders.set(value, (holders.get(value) ?? new Set<string>()).add(key))
        if (main > Math.max(exemptThrough, store.compactedRevision)) gained.push({ key, value, main })
      }
      return true
    })
    for (const { key, value, main } of gained.filter((one) => !has(one.key, one.value, one.main - 1)))
      for (const other of holders.get(value) ?? [])
        if (other !== key && has(other, value, main))
          report(`unique-values: revision ${main} gives ${key} the value ${value} of ${other}`)
  }

  const check = (space: Space, store: MvccStore): void => {
    if (!store.isWhole() || store.revision < space.checkedRevision) return
    const unique = store.indexes().filter(({ isUnique, phase }) => isUnique === true && phase.type === 'ready')
    const constraints = new Map<string, Constraint>()
    for (const { definition } of unique) {
      const known = space.constraints.get(nameOfIndex(definition))
      const constraint = known ?? { layout: layoutOfIndex(definition), holders: new Map() }
      constraints.set(nameOfIndex(definition), constraint)
      if (known === undefined) follow(store, constraint, 1, store.revision)
      else follow(store, constraint, space.checkedRevision + 1, space.checkedRevision)
    }
    space.constraints = constraints
    space.checkedRevision = store.revision
  }

  const checkedIndexes = new Map<GroupId, number>()
  return (group) => ({
    started() {},
    ready() {},
    persisted() {},
    applied(index, _engine, store) {
      // A replica that lags may still have a constraint that was lifted.
      if (index <= (checkedIndexes.get(group) ?? 0)) return
      checkedIndexes.set(group, index)
      const space = spaces.get(group) ?? { checkedRevision: 0, constraints: new Map() }
      spaces.set(group, space)
      check(space, store)
    },
  })
}
