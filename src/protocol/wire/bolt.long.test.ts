/** A bbolt file round-trips, and a corrupt one is rejected instead of misread or looping forever. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, concatBytes, SkeinError } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import type { BackupPair } from './backup-file.ts'
import { openBolt, type BoltSource } from './bolt-reader.ts'
import { writeBolt } from './bolt-writer.ts'

type Content = Readonly<Record<string, readonly BackupPair[]>>
const DIGEST_BYTES = 32

function written(content: Content): Uint8Array {
  const buckets = Object.keys(content)
    .sort()
    .map((name) => ({ name, pairs: () => content[name] ?? [] }))
  return concatBytes(Array.from(writeBolt({}, buckets)))
}

const sourceOf = (file: Uint8Array): BoltSource => ({
  sizeBytes: file.length - DIGEST_BYTES,
  read: (offset, length) => file.slice(offset, offset + length),
})

function read(file: Uint8Array): Content {
  const db = openBolt(sourceOf(file))
  const pairs = (name: string): BackupPair[] =>
    Array.from(db.pairs(name), ({ key, value }) => ({ key: key.slice(), value: value.slice() }))
  return Object.fromEntries(db.buckets.map((name) => [name, pairs(name)]))
}

/** Some values are longer than a page, and some keys so long that branches have few elements. */
const bytes = (maxLength: number): fc.Arbitrary<Uint8Array> =>
  fc.oneof(
    fc.uint8Array({ minLength: 1, maxLength: 20 }),
    fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 20 }), fc.nat(maxLength)).map(([head, length]) => {
      const long = new Uint8Array(head.length + length)
      long.set(head)
      return long
    }),
  )
const bucket = fc
  .uniqueArray(fc.record({ key: bytes(1_900), value: bytes(9_000) }), {
    maxLength: 120,
    size: 'max',
    comparator: (a, b) => compareBytes(a.key, b.key) === 0,
  })
  .map((pairs) => pairs.sort((a, b) => compareBytes(a.key, b.key)))
const content = fc.record({ key: bucket, lease: bucket, meta: bucket })

test('a bbolt file round-trips and ends with its SHA-256', () => {
  const property = fc.property(content, (pairs) => {
    const file = written(pairs)
    assert.deepEqual(read(file), structuredClone(pairs))
    const digest = createHash('sha256').update(file.subarray(0, -DIGEST_BYTES)).digest()
    assert.deepEqual(Buffer.from(file.subarray(-DIGEST_BYTES)), digest)
    assert.equal(file.length % 512, DIGEST_BYTES, 'as etcdctl wants it')
  })
  fc.assert(property, { seed: SEED, numRuns: 60 })
})

test('many small pairs build a multi-level tree and are read back in order', () => {
  const pairs = Array.from({ length: 30_000 }, (_, i) => {
    const key = new Uint8Array(8)
    new DataView(key.buffer).setUint32(4, i)
    return { key, value: key }
  })
  assert.deepEqual(read(written({ key: pairs }))['key'], pairs)
})

test('chunks stay small for large values, because a server produces each in one turn', () => {
  const pairs = Array.from({ length: 90 }, (_, i) => ({ key: Uint8Array.of(i), value: new Uint8Array(60_000) }))
  const parts = Array.from(writeBolt({}, [{ name: 'key', pairs: () => pairs }]), ({ length }) => length)
  assert.ok(Math.max(...parts) < 250_000, `${Math.max(...parts)} bytes`)
})

test('a changed or missing byte is rejected or only changes the data, and never hangs the reader', () => {
  const property = fc.property(content, fc.nat(), fc.nat(255), (pairs, at, byte) => {
    const file = written(pairs)
    const cut = file.subarray(0, at % file.length)
    assert.throws(() => read(cut), SkeinError)
    const changed = file.slice()
    changed[at % file.length] = byte
    try {
      read(changed)
    } catch (error) {
      assert.ok(error instanceof SkeinError, String(error))
      assert.ok(error.code === 'backup-damaged' || error.code === 'data-newer', error.message)
    }
  })
  fc.assert(property, { seed: SEED, numRuns: 200 })
})

test('a cyclic tree is rejected', () => {
  const pairs = Array.from({ length: 1_000 }, (_, i) => ({ key: Uint8Array.of(i >> 8, i), value: new Uint8Array(90) }))
  const file = written({ key: pairs })
  const view = new DataView(file.buffer)
  // Page 3 is the first leaf. It becomes a branch whose only element is itself.
  const at = 3 * 4096
  view.setUint16(at + 8, 1, true)
  view.setUint16(at + 10, 1, true)
  view.setBigUint64(at + 16 + 8, 3n, true)
  assert.throws(() => read(file), /has a cycle/)
})
