import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { createCipher, HEADER_BYTES } from './cipher.ts'
import { parseKeyFile } from './key-file.ts'

const KEY = Buffer.from(Array.from({ length: 32 }, (_, i) => 255 - 7 * i))
const cipher = createCipher(KEY)
const SEGMENT = 65_536
const SEALED_SEGMENT = SEGMENT + 16
const DAMAGED = { code: 'backup-damaged' }

function inParts(bytes: Uint8Array, size: number): Readable {
  const count = Math.ceil(bytes.length / size)
  return Readable.from(Array.from({ length: count }, (_, i) => bytes.subarray(i * size, (i + 1) * size)))
}

test('every size survives encryption, whole or streamed, and can be told from the stored size', async () => {
  for (const size of [0, 1, SEGMENT - 1, SEGMENT, SEGMENT + 1, 3 * SEGMENT]) {
    const plaintext = randomBytes(size)
    const sealed = cipher.seal('name', plaintext)
    assert.equal(cipher.plaintextBytes(sealed.length), size)
    assert.notDeepEqual(cipher.seal('name', plaintext), sealed, 'no key is used twice')
    for (const part of [61, SEALED_SEGMENT]) {
      assert.deepEqual(await buffer(cipher.decrypt(inParts(sealed, part), 'file', 'name')), plaintext)
      assert.ok(plaintext.equals(cipher.open('name', await buffer(cipher.encrypt(inParts(plaintext, part), 'name')))))
    }
  }
})

test('a changed, truncated, extended or reordered file is rejected', () => {
  const small = cipher.seal('name', randomBytes(20))
  for (let at = 0; at < small.length; at++) {
    assert.throws(() => cipher.open('name', small.with(at, (small[at] ?? 0) ^ 1)), DAMAGED, `bit flip at ${at}`)
    assert.throws(() => cipher.open('name', small.subarray(0, at)), DAMAGED, `truncation at ${at}`)
  }
  const largeCluster = cipher.seal('name', randomBytes(2 * SEGMENT))
  const [header, first, second, last] = [
    largeCluster.subarray(0, HEADER_BYTES),
    largeCluster.subarray(HEADER_BYTES, HEADER_BYTES + SEALED_SEGMENT),
    largeCluster.subarray(HEADER_BYTES + SEALED_SEGMENT, -16),
    largeCluster.subarray(-16),
  ]
  assert.equal(cipher.open('name', Buffer.concat([header, first, second, last])).length, 2 * SEGMENT)
  for (const parts of [[first, second], [first, last], [second, first, last], [first, second, last, last], [last]])
    assert.throws(() => cipher.open('name', Buffer.concat([header, ...parts])), DAMAGED)
})

test('a file is bound to its name and key', () => {
  const sealed = cipher.seal('one', Buffer.from('secret'))
  const other = createCipher(randomBytes(32))
  assert.throws(() => cipher.open('two', sealed), /two does not belong here/)
  assert.throws(() => other.open('one', sealed), /another key/)
  assert.throws(() => cipher.open('one', Buffer.alloc(200)), /not encrypted/)
  // Only the label's hash changes: with another salt, any key derivation would fail.
  const labelAt = HEADER_BYTES - 32
  const relabelled = Buffer.concat([
    sealed.subarray(0, labelAt),
    cipher.seal('two', Buffer.alloc(0)).subarray(labelAt, HEADER_BYTES),
    sealed.subarray(HEADER_BYTES),
  ])
  assert.throws(() => cipher.open('two', relabelled), /fails authentication/)
  assert.notEqual(cipher.digest(sealed), other.digest(sealed))
})

test('a file that an incomplete backup left behind says how to read it', async () => {
  const sealed = cipher.seal('earlier', Buffer.from('secret'))
  const read = async (label?: string): Promise<Buffer> => buffer(cipher.decrypt(inParts(sealed, 61), 'file', label))
  await assert.rejects(read('later'), { ...DAMAGED, message: /name the file/ })
  assert.equal((await read()).toString(), 'secret')
})

test('the stored format stays readable', () => {
  const stored =
    'U0tFSU5FTkMBbD8GK+AeDfVmvk57+GD6O1ZAYP4rn6RW0O/OiGzhFQCeWaUUIq/BK4KjU3/w285+7DXWntw6GJ7m8X2C81OlU/mqlssL486Jg20CneW6wZ+Blqt1YDpdQmC+suGODg=='
  assert.equal(Buffer.from(cipher.open('name', Buffer.from(stored, 'base64'))).toString(), 'secret')
  assert.equal(cipher.digest(Buffer.from('secret')), 'e55b176b356b415b555e94aeac3d4c2ecd1ea66601376819a3dc45bf4fa1bd55')
})

test('a key file is read as tools and editors save it', () => {
  const hex = KEY.toString('hex')
  const utf16 = Buffer.from(`\uFEFF${hex}\r\n`, 'utf16le')
  const texts = [
    hex,
    `${hex}\n`,
    `\uFEFF${hex.toUpperCase()}\r\n\r\n`,
    `  0x${hex} `,
    `${hex.slice(0, 60)}\n${hex.slice(60)}\n`,
  ]
  const encoded = [`${KEY.toString('base64')}\n`, KEY.toString('base64url')]
  for (const bytes of [KEY, ...[...texts, ...encoded].map((one) => Buffer.from(one))])
    assert.ok(KEY.equals(parseKeyFile('key', bytes)), bytes.toString('latin1'))
  for (const bytes of [utf16, Buffer.from('\uFEFFa short secret!', 'utf16le')])
    assert.throws(() => parseKeyFile('key', bytes), /key is UTF-16/)
})

test('a key file without 32 random bytes is rejected, and not shown', () => {
  const hex = KEY.toString('hex')
  const passphrase = 'correct horse battery staple 123'
  const texts = ['', '\n', hex.slice(2), `${hex}00`, hex.slice(32), passphrase, `${hex}\n${hex}`, 'ä'.repeat(16)]
  for (const bytes of texts.map((one) => Buffer.from(one)))
    assert.throws(() => parseKeyFile('key', bytes), { message: /^key must have a key of 32 random bytes[\w ,]*$/ })
})
