/** A backup round-trips however it is chunked, and any corruption is reported with its offset. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, concatBytes, crc32, MAX_SUPPORTED_LEVEL, type Result } from '../../platform/base/index.ts'
import type { BackupTrailer, BackupHeader, BackupPair } from './backup-file.ts'
import { createBackupDecoder, createBackupEncoder } from './backup-file.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const HEADER: BackupHeader = {
  clusterId: 0xa1a2a3a4a5a6a7a8n,
  memberId: 7n,
  group: 1,
  space: 1,
  index: 2 ** 40,
  term: 9,
  revision: 123_456,
  compactedRevision: -1,
  level: 0,
}

function written(pairs: readonly BackupPair[], perBlock: number, level = 0): Uint8Array {
  const encoder = createBackupEncoder({ checksum: crc32 })
  const parts = [encoder.header({ ...HEADER, level })]
  for (let at = 0; at < pairs.length; at += perBlock) parts.push(encoder.block(pairs.slice(at, at + perBlock)))
  return concatBytes([...parts, encoder.end()])
}

type Read = {
  readonly end: Result<BackupTrailer>
  readonly header: BackupHeader | undefined
  readonly pairs: readonly BackupPair[]
}

function read(bytes: Uint8Array, cuts: readonly number[] = []): Read {
  let header: BackupHeader | undefined
  const pairs: BackupPair[] = []
  const decoder = createBackupDecoder(
    { checksum: crc32 },
    {
      onHeader: (found) => (header = found),
      onPairs: (found) => pairs.push(...found.map(({ key, value }) => ({ key: key.slice(), value: value.slice() }))),
    },
  )
  const edges = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length]
  for (let i = 1; i < edges.length; i++) decoder.push(bytes.subarray(edges[i - 1], edges[i]))
  return { end: decoder.finish(), header, pairs }
}

const bytes = fc.uint8Array({ maxLength: 40 })
const content = fc
  .uniqueArray(fc.record({ key: fc.uint8Array({ minLength: 1, maxLength: 12 }), value: bytes }), {
    maxLength: 20,
    comparator: (a, b) => compareBytes(a.key, b.key) === 0,
  })
  .map((pairs) => pairs.sort((a, b) => compareBytes(a.key, b.key)))
const perBlock = fc.integer({ min: 1, max: 6 })
const levels = fc.integer({ min: 0, max: MAX_SUPPORTED_LEVEL })

test('a backup round-trips however it is chunked', () => {
  const property = fc.property(
    content,
    perBlock,
    fc.array(fc.nat(), { maxLength: 8 }),
    levels,
    (pairs, size, cuts, level) => {
      const file = written(pairs, size, level)
      const { end, header, pairs: found } = read(file, cuts)
      assert.ok(end.ok, end.ok ? '' : end.error.message)
      assert.deepEqual(header, { ...HEADER, level })
      assert.deepEqual(found, structuredClone(pairs))
      assert.deepEqual([end.value.pairs, end.value.sizeBytes], [pairs.length, file.length])
      assert.equal(file.length % 512, 32, 'as etcdctl wants it')
    },
  )
  fc.assert(property, { seed: SEED, numRuns: 200 })
})

test('truncation, trailing bytes and bit flips are rejected with their offset', () => {
  const refused = ({ end }: Read): void => {
    assert.ok(!end.ok)
    assert.ok(end.error.code === 'backup-damaged' || end.error.code === 'data-newer', end.error.message)
    if (end.error.code === 'backup-damaged') assert.match(end.error.message, /at byte \d+/)
  }
  const property = fc.property(content, levels, fc.nat(), fc.integer({ min: 0, max: 7 }), (pairs, level, at, bit) => {
    const file = written(pairs, 3, level)
    refused(read(file.subarray(0, at % file.length)))
    refused(read(concatBytes([file, Uint8Array.of(0)])))
    const changed = file.slice()
    const where = at % file.length
    changed[where] = (changed[where] as number) ^ (1 << bit)
    refused(read(changed))
  })
  fc.assert(property, { seed: SEED, numRuns: 300 })
})

test('an etcd snapshot is reported as such, not as a corrupt backup', () => {
  // A bbolt meta page: page id, kind, then the magic number.
  const page = new Uint8Array(4096)
  page.set([4], 8)
  page.set([0xed, 0xda, 0x0c, 0xed, 2], 16)
  const { end } = read(page)
  assert.ok(!end.ok)
  assert.match(end.error.message, /^this is a snapshot or a database of etcd/)
  assert.match(end.error.hint, /skein restore FILE/)
})

test('random bytes are rejected without throwing', () => {
  const any = fc.property(fc.uint8Array({ maxLength: 300 }), (noise) => {
    assert.ok(!read(noise).end.ok)
    assert.ok(!read(concatBytes([written([], 1).subarray(0, 70), noise])).end.ok)
  })
  fc.assert(any, { seed: SEED, numRuns: 300 })
})

test('a backup with a newer feature level names the required version', () => {
  const { end } = read(written([], 1, MAX_SUPPORTED_LEVEL + 1))
  assert.ok(!end.ok)
  assert.equal(end.error.code, 'data-newer')
  assert.match(
    end.error.message,
    new RegExp(`uses level ${MAX_SUPPORTED_LEVEL + 1}; version .* knows up to ${MAX_SUPPORTED_LEVEL}$`),
  )
})
