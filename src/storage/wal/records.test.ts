/** The WAL's encoding: compatibility with released versions, and rejection of invalid bytes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, logIndex, term, toHex } from '../../platform/base/index.ts'
import { applyRecord } from './apply.ts'
import {
  BATCH_HEADER_BYTES,
  decodeBatchHeader,
  decodeSegmentHeader,
  encodeSegmentHeader,
  segmentName,
  segmentNumber,
  writeBatchHeader,
} from './format.ts'
import type { GroupLog } from './group-log.ts'
import { base, entry, G1, G2, hardState } from './log.testkit.ts'
import { decodeRecords, type LogRecord, recordBytes, writeRecord } from './records.ts'

const SALT = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8)
const BASE = { ...base(2, 1), config: Uint8Array.of(0xcc) }
const STATE = {
  type: 'state',
  group: G1,
  base: BASE,
  hardState: hardState(3, 0, 2),
  lastIndex: logIndex(4),
  lastTerm: term(3),
} as const
/** The numbers as they are on disk: f64, little-endian. */
const [ONE, TWO, THREE, FOUR] = ['f03f', '0040', '0840', '1040'].map((end) => end.padStart(16, '0'))
const RECORDS: readonly (readonly [LogRecord, string])[] = [
  [{ type: 'base', group: G1, base: BASE }, `01 01000000 11000000 ${TWO} ${ONE} cc`],
  [{ type: 'compacted', group: G2, base: BASE }, `02 02000000 11000000 ${TWO} ${ONE} cc`],
  [
    { type: 'hardState', group: G1, hardState: hardState(3, 5, 2) },
    `03 01000000 18000000 ${THREE} 0500000000000000 ${TWO}`,
  ],
  [
    { type: 'hardState', group: G1, hardState: hardState(3, 5, 2, 258) },
    `03 01000000 1c000000 ${THREE} 0500000000000000 ${TWO} 02010000`,
  ],
  [
    { type: 'entries', group: G1, entries: [entry(3, 1, 'a'), { ...entry(4, 2, ''), type: 'config' }] },
    `04 01000000 27000000 ${THREE} 02000000 ${ONE} 00 01000000 61 ${TWO} 01 00000000`,
  ],
  [
    { type: 'moved', group: G1, entries: [entry(3, 1, '')] },
    `05 01000000 19000000 ${THREE} 01000000 ${ONE} 00 00000000`,
  ],
  [STATE, `06 01000000 39000000 ${THREE} 0000000000000000 ${TWO} ${FOUR} ${THREE} ${TWO} ${ONE} cc`],
  [{ type: 'removed', group: G1 }, '07 01000000 00000000'],
]

const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))

test('records match the documented format of released versions', () => {
  for (const [record, hex] of RECORDS) {
    const bytes = new Uint8Array(recordBytes(record))
    assert.equal(writeRecord(bytes, new DataView(bytes.buffer), 0, record), bytes.length)
    assert.deepEqual([toHex(bytes), decodeRecords(bytesOf(hex))], [toHex(bytesOf(hex)), [record]])
  }
})

test('headers match the documented format, and are valid only when intact and with their own number and salt', () => {
  const sealed = (magic: string, rest: string): Uint8Array => {
    const bytes = bytesOf(`${magic} 00000000 ${rest}`)
    const at = magic.length / 2
    new DataView(bytes.buffer).setUint32(at, crc32(bytes.subarray(at + 4)), true)
    return bytes
  }
  const segment = sealed('534b494e4c4f4731', `01000000 ${THREE} ${toHex(SALT)}`)
  assert.deepEqual(encodeSegmentHeader(3, SALT, crc32).subarray(0, segment.length), segment)
  assert.deepEqual(decodeSegmentHeader(segment, 3, crc32), { format: 1, salt: SALT })
  // The CRC-32 of the payload `a` is e8b7be43.
  const batch = sealed('5442534b', `${toHex(SALT)} ${FOUR} ${TWO} 01000000 43beb7e8`)
  const written = new Uint8Array(BATCH_HEADER_BYTES + 1).fill(0x61)
  const header = { number: 4, synced: 2, payloadBytes: 1 }
  writeBatchHeader(written, SALT, header, crc32)
  assert.deepEqual(
    [written.subarray(0, -1), decodeBatchHeader(batch, 0, SALT, crc32)],
    [batch, { ...header, payloadCrc: 0xe8b7be43 }],
  )
  const flipped = (bytes: Uint8Array): Uint8Array[] => Array.from(bytes, (byte, at) => bytes.with(at, byte ^ 1))
  for (const wrong of [...flipped(segment), segment.subarray(0, -1)])
    assert.equal(decodeSegmentHeader(wrong, 3, crc32), undefined)
  for (const wrong of [...flipped(batch), batch.subarray(0, -1)])
    assert.equal(decodeBatchHeader(wrong, 0, undefined, crc32), undefined)
  for (const salt of flipped(SALT)) assert.equal(decodeBatchHeader(batch, 0, salt, crc32), undefined)
  const names = [segmentName(1), segmentName(0), '9'.repeat(16) + '.log', '1.log']
  assert.deepEqual(
    [names[0], ...names.map(segmentNumber)],
    ['0000000000000001.log', 1, undefined, undefined, undefined],
  )
})

test('a truncated record, or one with an invalid number, is rejected whatever follows it', () => {
  const following = RECORDS.map(([, hex]) => hex).join('')
  for (const [record, hex] of RECORDS) {
    const bytes = bytesOf(hex)
    for (let length = 1; length < bytes.length; length++)
      assert.equal(decodeRecords(bytes.subarray(0, length)), undefined)
    // A configuration can have any length, and the leader lease field is optional.
    const spare = 'base' in record ? 1 : record.type === 'hardState' ? bytes.length - 33 : 0
    for (let length = 9; length < bytes.length - spare; length++) {
      const short = toHex(bytes.with(5, length - 9).subarray(0, length))
      assert.equal(decodeRecords(bytesOf(short + following)), undefined, `${record.type} of ${length} bytes`)
    }
    for (const number of ['f0bf', 'e03f', 'f07f'].map((end) => end.padStart(16, '0')))
      for (const { index } of hex.matchAll(/\b0{12}(?!0000)\w{4}/g))
        assert.equal(decodeRecords(bytesOf(hex.slice(0, index) + number + hex.slice(index + 16))), undefined)
  }
  for (const hex of [
    '08 01000000 00000000',
    `04 01000000 0c000000 ${THREE} 00000000`,
    `04 01000000 1a000000 ${THREE} 01000000 ${ONE} 00 00000000 00`,
    `04 01000000 26000000 ffffffffffff3f43 02000000 ${ONE} 00 00000000 ${ONE} 00 00000000`,
  ])
    assert.equal(decodeRecords(bytesOf(hex)), undefined, hex)
})

test('a record that contradicts earlier ones is reported', () => {
  const isTaken = (record: LogRecord): boolean => {
    const groups = new Map<LogRecord['group'], GroupLog>()
    const position = {
      segment: { number: 1, salt: SALT, endBytes: 0, fileBytes: 0, liveBytes: 0 },
      offset: 0,
      sizeBytes: 0,
    }
    applyRecord(groups, STATE, position)
    return applyRecord(groups, record, position) === undefined
  }
  const at = (index: number): LogRecord => ({ type: 'entries', group: G1, entries: [entry(index, 3)] })
  const compacted = (index: number): LogRecord => ({ type: 'compacted', group: G1, base: base(index, 3) })
  for (const record of [STATE, at(3), at(5), compacted(4)]) assert.ok(isTaken(record), record.type)
  const states = [
    { ...STATE, lastIndex: logIndex(5) },
    { ...STATE, base: base(3, 1) },
  ]
  for (const record of [...states, at(2), at(6), compacted(5), { type: 'removed', group: G2 } as const])
    assert.ok(!isTaken(record), record.type)
})
