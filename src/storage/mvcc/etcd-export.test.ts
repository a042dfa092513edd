/** Exporting a space in etcd's format and importing it preserves versions, revisions and leases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, spaceId, term, text, toHex } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { operation, placed, type Operation } from '../../../test/support/mvcc-operations.testkit.ts'
import { execute, testStore } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine, type SortedEngine } from '../../../test/support/sorted-engine.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import { ETCD_LEASE, decodeRevision, type BackupPair } from '../../protocol/wire/index.ts'
import type { PairSorter } from './index.ts'
import {
  createImport,
  exportedChanges,
  exportedLeases,
  importedCompaction,
  kindInterval,
  liveRecordOf,
  revisionsOf,
  openStore,
} from './index.ts'

const SPACE = spaceId(0)

function sorter(): PairSorter {
  const pairs: BackupPair[] = []
  return {
    add: (key, value) => pairs.push({ key: key.slice(), value: value.slice() }),
    *sorted() {
      yield* pairs.sort((a, b) => compareBytes(a.key, b.key))
    },
  }
}

/**
 * Exports a space, and imports the result into a new engine. The records must come in the order in which a backup
 * has them.
 */
function copyOf(engine: SortedEngine): SortedEngine {
  const { compactedRevision } = revisionsOf(engine, SPACE)
  const leases = Array.from(exportedLeases(engine, SPACE), ({ value }) => {
    const lease = ETCD_LEASE.decode(value)
    assert.ok(lease.ok)
    return [lease.value.id, lease.value] as const
  })
  const store = createImport(SPACE, new Map(leases), { versions: sorter(), attached: sorter() })
  const records = [importedCompaction(SPACE, compactedRevision, compactedRevision)]
  for (const { key: revision, value } of exportedChanges(engine, SPACE)) {
    const at = decodeRevision(revision)
    const pair = KEY_VALUE.decode(value)
    assert.ok(at !== undefined && pair.ok)
    const { key } = pair.value
    assert.ok(store.add({ ...at, key, pair: at.isDeletion ? undefined : pair.value }))
    records.push(store.indexed({ ...at, key }, at.isDeletion))
  }
  // Copy each record as it is yielded, as a backup writer does.
  for (const { key, value } of store.rest()) records.push({ key: key.slice(), value: value.slice() })
  const copy = createSortedEngine()
  for (const [i, { key, value }] of records.entries()) {
    assert.ok(i === 0 || compareBytes(records[i - 1]?.key ?? key, key) < 0, 'in the order of keys')
    copy.writer.put(key, value)
  }
  assert.equal(openStore(copy, SPACE).leases.count, leases.length)
  return copy
}

/** The version and lease records, optionally preceded by the revision index. */
function recordsOf(engine: SortedEngine, first: 'revision' | 'version'): string[] {
  const { start, end } = kindInterval(SPACE, first, 'attached')
  const found = engine.pairs.filter(({ key }) => compareBytes(key, start) >= 0 && compareBytes(key, end) < 0)
  return found.map(({ key, value }) => `${toHex(key)} ${toHex(value)}`)
}

function check(asked: readonly Operation[], cleaning: 'none' | 'begun' | 'done'): void {
  const { store, engine, removeOldVersions, range } = testStore()
  for (const drawn of asked) {
    const at = { current: store.revision, compacted: store.compactedRevision }
    execute(store, (write) => store.apply(write, engine.writer), placed(drawn, at))
  }
  if (cleaning === 'begun' && store.hasOldVersions()) store.removeOldVersions(4, engine.writer)
  if (cleaning === 'done' && store.hasOldVersions()) removeOldVersions(5)
  const { revision, compactedRevision } = store
  assert.deepEqual(revisionsOf(engine, SPACE), { revision, compactedRevision })
  const copy = copyOf(engine)
  // During removal of old versions, an index entry may outlive its version.
  const first = cleaning === 'begun' ? 'version' : 'revision'
  assert.deepEqual(recordsOf(copy, first), recordsOf(engine, first))
  const imported = openStore(copy, SPACE)
  const numbers = { revision, compactedRevision, keys: store.keyCount, leases: store.leases.count }
  assert.deepEqual(
    {
      revision: imported.revision,
      compactedRevision: imported.compactedRevision,
      keys: imported.keyCount,
      leases: imported.leases.count,
    },
    { ...numbers, keys: revision === 1 ? 0 : store.keyCount },
  )
  // The same records also yield the newest state through `liveRecordOf`.
  const newest = copy.pairs.flatMap(({ key, value }) => liveRecordOf(key, value) ?? [])
  const present = range(Uint8Array.of(0), Uint8Array.of(0))
  assert.ok(typeof present !== 'string')
  assert.deepEqual(
    newest.flatMap((one) => (one.type === 'pair' ? [one.pair] : [])),
    present.kvs,
  )
  assert.equal(newest.filter(({ type }) => type === 'lease').length, store.leases.count)
}

test('an imported space has the records of the one that was exported, whatever was written and compacted', () => {
  const drawn = fc.array(operation, { minLength: 1, maxLength: 40, size: 'max' })
  fc.assert(fc.property(drawn, fc.constantFrom('none', 'begun', 'done'), check), { seed: SEED, numRuns: 200 })
})

test('exported lease TTLs are rounded up to whole seconds', () => {
  const { store, engine } = testStore(undefined, [7n])
  const request = { term: term(1), checkpoints: [{ id: 7n, remaining: 12.3 }] }
  assert.ok(store.apply({ type: 'leaseCheckpoints', request }, engine.writer).ok)
  const [lease, ...others] = exportedLeases(engine, SPACE)
  assert.deepEqual([lease && toHex(lease.key), others], ['0000000000000007', []])
  assert.deepEqual(lease && ETCD_LEASE.decode(lease.value), { ok: true, value: { id: 7n, ttl: 60, remaining: 13 } })
})

test('an overlong key is reported and not imported', () => {
  const store = createImport(SPACE, new Map(), { versions: sorter(), attached: sorter() })
  const key = new Uint8Array(1_901).fill(97)
  assert.equal(store.add({ main: 2, sub: 0, key, pair: undefined }), false)
  assert.equal(store.add({ main: 2, sub: 0, key: key.subarray(1), pair: undefined }), true)
  const records = Array.from(store.rest(), ({ key: record }) => text(record.subarray(4, 6)))
  assert.equal(records.filter((start) => start === 'aa').length, 1)
})
