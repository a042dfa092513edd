/** Encoding of a configuration and its proposer's context in a log entry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, memberId } from '../platform/base/index.ts'
import { decodeConfig, decodeConfigEntry, encodeConfig, encodeConfigEntry } from './config-codec.ts'
import type { Config } from './types.ts'

const CONFIG: Config = {
  voters: [memberId(1n), memberId(2n)],
  votersOutgoing: [memberId(3n)],
  learners: [memberId(4n)],
  learnersNext: [],
  autoLeave: true,
}

test('an entry carries its configuration and the context behind it', () => {
  const context = Uint8Array.of(9, 8, 7)
  assert.deepEqual(decodeConfigEntry(encodeConfigEntry(CONFIG, context)), {
    ok: true,
    value: { config: CONFIG, context },
  })
  assert.deepEqual(encodeConfigEntry(CONFIG), encodeConfig(CONFIG))
  assert.deepEqual(decodeConfigEntry(encodeConfig(CONFIG)), { ok: true, value: { config: CONFIG, context: EMPTY } })
})

test('decodeConfig rejects trailing bytes and every truncation', () => {
  const bytes = encodeConfigEntry(CONFIG, Uint8Array.of(1))
  assert.equal(decodeConfig(bytes).ok, false)
  for (let length = 0; length < bytes.length - 1; length++) {
    assert.equal(decodeConfigEntry(bytes.subarray(0, length)).ok, false, `${length} bytes`)
  }
})

test('a configuration round-trips with its feature level, and a later format is reported as newer', () => {
  for (const level of [1, 14, 65_535]) {
    const config = { ...CONFIG, level }
    assert.deepEqual(decodeConfig(encodeConfig(config)), { ok: true, value: config })
  }
  // Servers without feature levels can read this encoding.
  assert.deepEqual(encodeConfig({ ...CONFIG, level: 0 }), encodeConfig(CONFIG))
  const later = encodeConfig({ ...CONFIG, level: 1 })
  later[0] = 3
  const decoded = decodeConfig(later)
  assert.equal(!decoded.ok && decoded.error.code, 'data-newer')
  // Feature level 0 is never written in format version 2.
  const none = encodeConfig({ ...CONFIG, level: 1 })
  none[2] = 0
  assert.equal(decodeConfig(none).ok, false)
})

test('malformed configurations are rejected', () => {
  const bytes = encodeConfig(CONFIG)
  const changed = (at: number, value: number): Uint8Array =>
    Uint8Array.from(bytes, (byte, i) => (i === at ? value : byte))
  // The version, the flags, the number of voters, and an id that is not above the one before it.
  for (const [at, value] of [
    [0, 0],
    [1, 2],
    [2, 255],
    [11, 1],
  ] as const) {
    const decoded = decodeConfig(changed(at, value))
    assert.equal(!decoded.ok && decoded.error.code, 'protocol-error', `byte ${at}`)
  }
})
