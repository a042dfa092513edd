/** Converts files as etcd writes them. What a real etcd writes is in `test/compatibility/etcd/etcd-files.long.test.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, concatBytes, crc32, text, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { KEY_VALUE, type KeyValue } from '../../../protocol/etcd/index.ts'
import { liveRecordOf, type PairSorter } from '../../../storage/mvcc/index.ts'
import type { BackupHeader, BackupPair, BoltFile, EtcdBucket } from '../../../protocol/wire/index.ts'
import {
  createBackupDecoder,
  ETCD_LEASE,
  ETCD_USER,
  encodeRevision,
  ETCD_BUCKETS,
  openBolt,
  writeBolt,
} from '../../../protocol/wire/index.ts'
import { backupOfEtcd, type EtcdSummary } from './from-etcd.ts'
import { userOrRoleOf } from './user-records.ts'

type Content = Partial<Record<EtcdBucket | 'novel', readonly BackupPair[]>>

function fileOf(content: Content): BoltFile {
  const names = Array.from(new Set<keyof Content>([...ETCD_BUCKETS, ...(Object.keys(content) as EtcdBucket[])]))
  const buckets = names.sort().map((name) => ({ name, pairs: () => content[name] ?? [] }))
  const file = concatBytes(Array.from(writeBolt({}, buckets)))
  return openBolt({ sizeBytes: file.length - 32, read: (offset, length) => file.slice(offset, offset + length) })
}

function sorter(): PairSorter {
  const pairs: BackupPair[] = []
  return {
    add: (key, value) => pairs.push({ key: key.slice(), value: value.slice() }),
    *sorted() {
      yield* pairs.sort((a, b) => compareBytes(a.key, b.key))
    },
  }
}

type Converted = {
  readonly summary: EtcdSummary
  readonly header: BackupHeader | undefined
  readonly pairs: readonly BackupPair[]
}

/** Converts the file and reads the backup, which checks the order of its records. */
function converted(db: BoltFile): Converted {
  const parts: Uint8Array[] = []
  const conversion = backupOfEtcd(db, { versions: sorter(), attached: sorter() }, { checksum: crc32 })
  let step = conversion.next()
  for (; step.done !== true; step = conversion.next()) parts.push(step.value)
  let header: BackupHeader | undefined
  const pairs: BackupPair[] = []
  const decoder = createBackupDecoder(
    { checksum: crc32 },
    {
      onHeader: (found) => (header = found),
      onPairs: (found) => pairs.push(...found),
    },
  )
  assert.equal(decoder.push(concatBytes(parts)), undefined)
  assert.ok(decoder.finish().ok)
  return { summary: step.value, header, pairs }
}

/** Writes what etcd writes for these changes. The first one has revision 2. */
function history(changes: readonly { readonly key: string; readonly value: string | undefined }[]): {
  readonly pairs: readonly BackupPair[]
  readonly now: ReadonlyMap<string, KeyValue>
} {
  const now = new Map<string, KeyValue>()
  const pairs = changes.map(({ key, value }, i) => {
    const main = i + 2
    const before = now.get(key)
    const isDeletion = value === undefined
    const kv: KeyValue = {
      key: utf8(key),
      createRevision: isDeletion ? 0 : (before?.createRevision ?? main),
      modRevision: isDeletion ? 0 : main,
      version: isDeletion ? 0 : (before?.version ?? 0) + 1,
      value: utf8(value ?? ''),
      lease: 0n,
    }
    if (isDeletion) now.delete(key)
    else now.set(key, kv)
    return { key: encodeRevision({ main, sub: 0, isDeletion }), value: KEY_VALUE.encode(kv) }
  })
  return { pairs, now }
}

const change = fc.record({
  key: fc.constantFrom('a', 'b', 'a\0', 'a\0\0b', 'ab', 'é'),
  value: fc.option(fc.string({ maxLength: 9 }), { nil: undefined }),
})

test('the newest versions, the number of keys and the revision are those of the history', () => {
  const property = fc.property(fc.array(change, { maxLength: 60 }), (changes) => {
    const { pairs, now } = history(changes)
    const { summary, header, pairs: records } = converted(fileOf({ key: pairs }))
    const found = records.flatMap(({ key, value }) => liveRecordOf(key, value) ?? [])
    const keys = found.flatMap((one) => (one.type === 'pair' ? [[text(one.pair.key), one.pair] as const] : []))
    assert.deepEqual(new Map(keys), now)
    assert.equal(header?.revision, changes.length + 1)
    assert.deepEqual([summary.keys, summary.versions], [now.size, changes.length])
  })
  fc.assert(property, { seed: SEED, numRuns: 100 })
})

test('leases, users, roles and compaction are imported', () => {
  const big = (value: number): Uint8Array => encodeRevision({ main: value, sub: 0, isDeletion: false })
  const { summary, header, pairs } = converted(
    fileOf({
      lease: [{ key: big(7).subarray(0, 8), value: ETCD_LEASE.encode({ id: 7n, ttl: 60, remaining: 9 }) }],
      auth: [
        { key: utf8('authEnabled'), value: Uint8Array.of(1) },
        { key: utf8('authRevision'), value: big(5).subarray(0, 8) },
      ],
      authUsers: [{ key: utf8('ann'), value: ETCD_USER.encode({ name: 'ann', password: '$2a$', roles: ['z', 'b'] }) }],
      authRoles: [{ key: utf8('b'), value: Uint8Array.of(10, 1, 98) }],
      meta: [
        { key: utf8('finishedCompactRev'), value: big(20) },
        { key: utf8('scheduledCompactRev'), value: big(30) },
        { key: utf8('storageVersion'), value: utf8('3.6.0') },
      ],
    }),
  )
  assert.deepEqual([header?.revision, header?.compactedRevision, summary.version], [30, 30, '3.6'])
  const leases = pairs.flatMap(({ key, value }) => liveRecordOf(key, value) ?? [])
  assert.deepEqual(leases, [{ type: 'lease', lease: { id: 7n, ttl: 60, remaining: 9 } }])
  assert.deepEqual(
    pairs.flatMap(({ key, value }) => userOrRoleOf(key, value) ?? []),
    [
      { type: 'auth', auth: { isEnabled: true, revision: 5 } },
      { type: 'user', user: { name: 'ann', passwordHash: '$2a$', passwordRevision: 5, roles: ['b', 'z'] } },
      { type: 'role', role: { name: 'b', permissions: [] } },
    ],
  )
})

test('unsupported content is rejected by name', () => {
  const { pairs } = history([{ key: 'x'.repeat(1_901), value: '1' }])
  assert.throws(() => converted(fileOf({ key: pairs })), /1 versions? .*too long for Skein, first of "xxx/)
  assert.throws(() => converted(fileOf({ novel: [] })), { code: 'data-newer', message: /does not know "novel"/ })
  const [first] = history([{ key: 'a', value: '1' }]).pairs
  const wrong = [{ key: encodeRevision({ main: 9, sub: 0, isDeletion: false }), value: first?.value ?? utf8('') }]
  assert.throws(() => converted(fileOf({ key: wrong })), /revision 9 has a pair of revision 2/)
})
