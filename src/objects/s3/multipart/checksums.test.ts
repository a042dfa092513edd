/** Tests the checksums of multipart objects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { concatBytes, crc32, toBase64 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { ChecksumName } from '../checksum-headers.ts'
import { combineCrcs } from '../crc-combine.ts'
import { digestsOf } from '../digests.ts'
import { checksumElements, checksumsOf, parseDeclaredChecksum } from './checksums.ts'
import type { UploadedPart } from './records.ts'

const digests = digestsOf({ checksum: crc32 })
const digest = (name: ChecksumName, bytes: Uint8Array): Uint8Array => {
  const hasher = digests[name]()
  hasher.update(bytes)
  return hasher.digest()
}

test('combining the parts’ CRCs gives the CRC of the whole', () => {
  const pieces = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 6 })
  fc.assert(
    fc.property(fc.constantFrom('crc32', 'crc32c', 'crc64nvme'), pieces, (name, parts) => {
      const crcs = parts.map((bytes) => ({ crc: digest(name, bytes), sizeBytes: bytes.length }))
      assert.deepEqual(combineCrcs(name, crcs), digest(name, concatBytes(parts)))
    }),
    { seed: SEED },
  )
  // Exercises a shift by a length beyond 32 bits: a part may be 5 GiB.
  const zeros = { crc: new Uint8Array(4), sizeBytes: 2 ** 32 }
  const halves = [2 ** 31, 2 ** 31].map((sizeBytes) => ({ crc: new Uint8Array(4), sizeBytes }))
  const first = { crc: digest('crc32', Uint8Array.of(1)), sizeBytes: 1 }
  assert.deepEqual(combineCrcs('crc32', [first, zeros]), combineCrcs('crc32', [first, ...halves]))
})

const BYTES = [new Uint8Array(70).fill(1), new Uint8Array(9).fill(2)]

/** Returns the object's checksums, or the error code. */
function checked(name: ChecksumName, fields: Readonly<Record<string, string>>, sent: ChecksumName = name): unknown {
  const parts = BYTES.map((bytes): UploadedPart => {
    const checksums = [{ name: `x-amz-checksum-${sent}`, value: toBase64(digest(sent, bytes)) }]
    return { modifiedMs: 0, etag: '', sizeBytes: bytes.length, content: [], checksums }
  })
  const req = { fields: new Map(Object.entries(fields)) }
  const result = checksumsOf(digests, req, { algorithm: '', checksumType: '' }, parts)
  return result.ok ? result.value.map(({ value }) => value) : result.error.code
}

test('a wrong FULL_OBJECT or COMPOSITE checksum is rejected', () => {
  for (const name of ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const) {
    const header = `x-amz-checksum-${name}`
    const whole = toBase64(digest(name, concatBytes(BYTES)))
    const ofParts = toBase64(digest(name, concatBytes(BYTES.map((bytes) => digest(name, bytes)))))
    const isCrc = name.startsWith('crc')
    assert.deepEqual(checked(name, { [header]: whole }), isCrc ? [whole, 'FULL_OBJECT'] : 'BadDigest', name)
    for (const value of [ofParts, `${ofParts}-2`])
      assert.deepEqual(
        checked(name, { [header]: value }),
        name === 'crc64nvme' ? 'BadDigest' : [`${ofParts}-2`, 'COMPOSITE'],
        name,
      )
    for (const value of ['', 'AAAA', `${ofParts}-3`, toBase64(digest(name, BYTES[0] as Uint8Array))])
      assert.equal(checked(name, { [header]: value }), 'BadDigest', `${name} ${value}`)
  }
  const crc = toBase64(digest('crc32', concatBytes(BYTES)))
  assert.equal(checked('crc32', { 'x-amz-checksum-crc32': crc, 'x-amz-checksum-type': 'COMPOSITE' }), 'BadDigest')
  assert.equal(checked('crc32', { 'x-amz-checksum-crc32': crc }, 'sha256'), 'InvalidRequest')
  assert.deepEqual(checked('crc32', {}), [])
})

test('an upload cannot declare an unsupported checksum algorithm or type', () => {
  const codeOf = (algorithm: string, type: string): string => {
    const fields = new Map([
      ['x-amz-checksum-algorithm', algorithm],
      ['x-amz-checksum-type', type],
    ])
    const declared = parseDeclaredChecksum({ fields })
    return declared.ok ? `${declared.value.algorithm} ${declared.value.checksumType}` : declared.error.code
  }
  assert.equal(codeOf('CRC32', 'FULL_OBJECT'), 'crc32 FULL_OBJECT')
  assert.equal(codeOf('SHA256', ''), 'sha256 ')
  for (const [algorithm, type] of [
    ['MD4', ''],
    ['SHA256', 'FULL_OBJECT'],
    ['CRC64NVME', 'COMPOSITE'],
    ['', 'COMPOSITE'],
  ] as const)
    assert.equal(codeOf(algorithm, type), 'InvalidRequest', `${algorithm} ${type}`)
})

test('checksum elements include only an object’s checksum headers', () => {
  const fields = [
    { name: 'content-type', value: 'image/png' },
    { name: 'x-amz-checksum-crc32', value: 'NhCmhg==' },
    { name: 'x-amz-checksum-type', value: 'FULL_OBJECT' },
  ]
  assert.deepEqual(checksumElements(fields), [
    ['ChecksumCRC32', 'NhCmhg=='],
    ['ChecksumType', 'FULL_OBJECT'],
  ])
})
