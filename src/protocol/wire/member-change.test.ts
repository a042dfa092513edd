/** Membership changes and member records: golden vectors, round trips and malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { memberId, toHex, type MemberId } from '../../platform/base/index.ts'
import type { MemberChange, MemberRecord } from './member-change.ts'
import {
  decodeMemberChange,
  decodeMemberRecord,
  encodeMemberChange,
  encodeMemberRecord,
  MAX_MEMBER_URLS,
} from './member-change.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const id: fc.Arbitrary<MemberId> = fc.bigInt(1n, 2n ** 64n - 1n).map(memberId)
const name = fc.string({ unit: 'grapheme', maxLength: 20 })
const urls = fc.array(
  fc.integer({ min: 1, max: 65_535 }).map((port) => `http://10.0.0.1:${port}`),
  { maxLength: MAX_MEMBER_URLS },
)
const instance = fc.uint8Array({ minLength: 16, maxLength: 16 })
const maybe = fc.option(id, { nil: undefined })
const type = <T extends MemberChange['type']>(value: T): fc.Arbitrary<T> => fc.constant(value)

/** The decoders return plain objects, so the generator must make them as well. */
const PLAIN = { noNullPrototype: true } as const

const change: fc.Arbitrary<MemberChange> = fc.oneof(
  fc.record({ type: type('bootstrap'), members: fc.array(fc.record({ id, name }, PLAIN), { maxLength: 5 }) }, PLAIN),
  fc.record({ type: type('add'), id, peerUrls: urls, isLearner: fc.boolean(), replaces: maybe }, PLAIN),
  fc.record({ type: type('remove'), id }, PLAIN),
  fc.record({ type: type('update'), id, peerUrls: urls }, PLAIN),
  fc.record({ type: type('promote'), id }, PLAIN),
  fc.record({ type: type('publish'), id, name, peerUrls: urls, clientUrls: urls, instance }, PLAIN),
)
const record: fc.Arbitrary<MemberRecord> = fc.record(
  {
    name,
    peerUrls: urls,
    clientUrls: urls,
    instance: fc.option(instance, { nil: undefined }),
    joining: fc.boolean(),
    replaces: maybe,
    leaves: fc.boolean(),
  },
  PLAIN,
)

const textOf = (text: string): string =>
  `${text.length.toString(16).padStart(2, '0')}000000${Buffer.from(text).toString('hex')}`

test('membership changes and member records round-trip', () => {
  fc.assert(
    fc.property(change, (value) =>
      assert.deepEqual(decodeMemberChange(encodeMemberChange(value)), { ok: true, value }),
    ),
    { seed: SEED },
  )
  fc.assert(
    fc.property(record, (value) =>
      assert.deepEqual(decodeMemberRecord(encodeMemberRecord(value)), { ok: true, value }),
    ),
    { seed: SEED },
  )
})

test('golden vectors: existing logs and snapshots stay readable', () => {
  const one = memberId(0x0102030405060708n)
  const url = 'http://h:1'
  const hexId = '0807060504030201'
  const cases: readonly (readonly [MemberChange, string])[] = [
    [{ type: 'bootstrap', members: [{ id: one, name: 'S1' }] }, `010101000000${hexId}${textOf('S1')}`],
    [
      { type: 'add', id: one, peerUrls: [url], isLearner: true, replaces: undefined },
      `0102${hexId}01000000${textOf(url)}010000000000000000`,
    ],
    [{ type: 'remove', id: one }, `0103${hexId}`],
    [{ type: 'update', id: one, peerUrls: [url] }, `0104${hexId}01000000${textOf(url)}`],
    [{ type: 'promote', id: one }, `0105${hexId}`],
    [
      { type: 'publish', id: one, name: 'S1', peerUrls: [], clientUrls: [url], instance: new Uint8Array(16).fill(7) },
      `0106${hexId}${textOf('S1')}0000000001000000${textOf(url)}${'07'.repeat(16)}`,
    ],
  ]
  for (const [value, hex] of cases) assert.equal(toHex(encodeMemberChange(value)), hex)
})

test('the record of a member that is not leaving keeps the format of earlier feature levels', () => {
  const stays = { name: 'S1', peerUrls: [], clientUrls: [], instance: undefined, joining: false, replaces: undefined }
  const rest = `${textOf('S1')}0000000000000000${'00'.repeat(10)}`
  assert.equal(toHex(encodeMemberRecord({ ...stays, leaves: false })), `01${rest}`)
  assert.equal(toHex(encodeMemberRecord({ ...stays, leaves: true })), `02${rest}`)
})

test('any input decodes to a value or a protocol-error, and truncated input never to a value', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      for (const result of [decodeMemberChange(bytes), decodeMemberRecord(bytes)])
        if (!result.ok) assert.equal(result.error.code, 'protocol-error')
    }),
    { seed: SEED },
  )
  fc.assert(
    fc.property(change, fc.nat(), (value, at) => {
      const bytes = encodeMemberChange(value)
      assert.equal(decodeMemberChange(bytes.subarray(0, at % bytes.length)).ok, false)
    }),
    { seed: SEED },
  )
})
