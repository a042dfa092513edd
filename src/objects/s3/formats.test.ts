import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { crc32, latin1, text, toHex, utf8, type Result } from '../../platform/base/index.ts'
import type { S3Error } from './errors.ts'
import { isBucketName } from './request.ts'
import { digestsOf } from './digests.ts'
import { parametersOf, percentDecoded, percentEncoded } from './percent-encoding.ts'
import { httpDate, isoDate, parseBasicDate, parseHttpDate } from '../../protocol/http/index.ts'
import { readXml, xmlOf } from './xml.ts'

test('every digest matches its published check value for 123456789', () => {
  const digests = digestsOf({ checksum: crc32 })
  const values = Object.entries(digests).map(([name, begin]) => {
    const hasher = begin()
    for (const piece of ['1234', '', '56789']) hasher.update(utf8(piece))
    return [name, toHex(hasher.digest())]
  })
  assert.deepEqual(Object.fromEntries(values), {
    md5: '25f9e794323b453885f5181f1b624d0b',
    sha1: 'f7c3bc1d808e04732adf679965ccc34ca7ae3441',
    sha256: '15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225',
    crc32: 'cbf43926',
    crc32c: 'e3069283',
    crc64nvme: 'ae8b14860a799888',
  })
})

test('timestamps are formatted and parsed like Date', () => {
  fc.assert(
    fc.property(fc.integer({ min: 0, max: 253_402_300_799 }), (seconds) => {
      const date = new Date(seconds * 1000)
      assert.equal(isoDate(seconds * 1000), date.toISOString())
      assert.equal(httpDate(seconds * 1000), date.toUTCString())
      assert.equal(parseHttpDate(date.toUTCString()), seconds * 1000)
      assert.equal(parseBasicDate(date.toISOString().replaceAll(/[-:]|\.000/g, '')), seconds * 1000)
    }),
    { seed: SEED },
  )
  // Python clients write the time zone as a numeric offset.
  for (const zone of ['GMT', '+0000', '-0000'])
    assert.equal(parseHttpDate(`Fri, 24 May 2013 00:00:00 ${zone}`), Date.UTC(2013, 4, 24), zone)
  assert.equal(parseHttpDate('Fri, 24 May 2013 00:00:00 +0100'), undefined)
  for (const wrong of ['20130230T000000Z', '20131301T000000Z', '20130101T240000Z', '2013', ''])
    assert.equal(parseBasicDate(wrong), undefined, wrong)
})

test('percent-encoding round-trips any bytes', () => {
  fc.assert(
    fc.property(fc.uint8Array(), (bytes) => assert.deepEqual(percentDecoded(percentEncoded(bytes)), bytes)),
    { seed: SEED },
  )
  assert.equal(percentEncoded(utf8('a/b c+ü'), true), 'a/b%20c%2B%C3%BC')
  assert.equal(latin1(percentDecoded('100%&%zz%41')), '100%&%zzA')
  assert.deepEqual(
    parametersOf('a=b+c&uploads&&x=%2B=').map((pair) => pair.map((part) => text(part))),
    [
      ['a', 'b c'],
      ['uploads', ''],
      ['x', '+='],
    ],
  )
})

/** Any code points except surrogates, which UTF-8 cannot encode. */
const CODES = fc.array(fc.oneof(fc.integer({ min: 0, max: 0xd7ff }), fc.integer({ min: 0xe000, max: 0x10ffff })))
const TEXT = CODES.map((codes) => String.fromCodePoint(...codes))

const codeOf = (result: Result<unknown, S3Error>) => (result.ok ? undefined : result.error.code)

/** Whether XML 1.0 allows a character, literally or as a reference. */
const isXml = (code: number): boolean =>
  [0x9, 0xa, 0xd].includes(code) || (code >= 0x20 && !(code >= 0xd800 && code <= 0xdfff) && (code & ~1) !== 0xfffe)

test('XML text round-trips, except for characters that XML forbids', () => {
  fc.assert(
    fc.property(TEXT, (given) => {
      const isKept = (letter: string): boolean => isXml(letter.codePointAt(0) ?? 0)
      const key = Array.from(given, (letter) => (isKept(letter) ? letter : '\ufffd')).join('')
      const written = text(xmlOf('Delete', [['Key', given]]))
      const numbers = Array.from(written.matchAll(/&#(\d+);/g), ([, code]) => Number(code))
      const letters = Array.from(written.replaceAll(/&#\d+;/g, ''))
      assert.ok(letters.every(isKept) && numbers.every(isXml), written)
      const read = readXml(
        xmlOf('Delete', [
          ['Object', [['Key', key]]],
          ['Quiet', true],
          ['None', undefined],
        ]),
      )
      assert.deepEqual(read.ok && read.value, {
        name: 'Delete',
        text: '',
        children: [
          { name: 'Object', text: '', children: [{ name: 'Key', text: key, children: [] }] },
          { name: 'Quiet', text: 'true', children: [] },
        ],
      })
    }),
    { seed: SEED },
  )
})

test('XML with declarations, comments and namespaces is parsed, and malformed XML is rejected', () => {
  const read = readXml(utf8('<?xml version="1.0"?>\n<!-- a --><s3:A xmlns:s3="x"><B/>x&#x41;&amp;</s3:A>\n'))
  assert.deepEqual(read.ok && read.value, { name: 'A', text: 'xA&', children: [{ name: 'B', text: '', children: [] }] })
  const deep = '<a>'.repeat(20) + '</a>'.repeat(20)
  for (const wrong of [
    '',
    'a',
    '<a>',
    '</a>',
    '<a></b>',
    '<a/><b/>',
    '<a>&x;</a>',
    '<!DOCTYPE a [<!ENTITY b "c">]><a/>',
    deep,
  ])
    assert.equal(codeOf(readXml(utf8(wrong))), 'MalformedXML', wrong)
  fc.assert(
    fc.property(fc.string(), (noise) => void readXml(utf8(`<a>${noise}`))),
    { seed: SEED },
  )
})

test('bucket names must be valid in a host name', () => {
  for (const name of ['abc', '7up', 'a-b.c-d', 'x'.repeat(63)]) assert.ok(isBucketName(name), name)
  for (const name of [
    'ab',
    'a..b',
    'foo.-bar',
    'foo-.bar',
    '-foo',
    'foo.',
    'Foo',
    'a_b',
    '192.168.5.4',
    'x'.repeat(64),
  ])
    assert.ok(!isBucketName(name), name)
})

test('invalid dates and times are rejected', () => {
  for (const time of ['20260001T000000', '20261301T000000', '20260100T000000', '20260431T000000'])
    assert.equal(parseBasicDate(`${time}Z`), undefined, time)
  for (const time of ['240000', '006000', '000061']) assert.equal(parseBasicDate(`20260101T${time}Z`), undefined, time)
  assert.equal(parseBasicDate('20261231T235960Z'), Date.UTC(2027, 0, 1))
})
