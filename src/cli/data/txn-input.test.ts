import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../protocol/etcd/index.ts'
import { parseTxn } from './txn-input.ts'

const refusal = (input: string): string => {
  try {
    parseTxn(input)
  } catch (error) {
    assert.ok(error instanceof SkeinError && error.code === 'usage')
    return error.message
  }
  return assert.fail(`understood: ${input}`)
}

test('parses every compare target and operator', () => {
  const { compare } = parseTxn(
    ['value("a") = "x"', 'mod("a") > "5"', 'create(a) < 7', 'version("a") != "0"', 'lease("a") = "12"'].join('\n'),
  )
  const rangeEnd = new Uint8Array()
  const key = utf8('a')
  const { equal, greater, less, notEqual } = COMPARE_RESULT
  const { value, mod, create, version, lease } = COMPARE_TARGET
  assert.deepEqual(compare, [
    { key, rangeEnd, result: equal, target: value, operand: { type: 'value', value: utf8('x') } },
    { key, rangeEnd, result: greater, target: mod, operand: { type: 'mod', revision: 5 } },
    { key, rangeEnd, result: less, target: create, operand: { type: 'create', revision: 7 } },
    { key, rangeEnd, result: notEqual, target: version, operand: { type: 'version', revision: 0 } },
    { key, rangeEnd, result: equal, target: lease, operand: { type: 'lease', lease: 12n } },
  ])
})

test('each of the three sections may be empty, and quoted words may contain spaces', () => {
  const all = parseTxn('value("a") = "x y"\n\nput "a b" "c \\"d\\""\nget a b\n\ndel a --prefix\n')
  assert.equal(all.compare.length, 1)
  const [put, get] = all.success
  assert.ok(put?.type === 'put' && text(put.put.key) === 'a b' && text(put.put.value) === 'c "d"')
  assert.ok(get?.type === 'range' && text(get.range.key) === 'a' && text(get.range.rangeEnd) === 'b')
  const [del] = all.failure
  assert.ok(del?.type === 'deleteRange' && text(del.deleteRange.rangeEnd) === 'b')
  const unconditional = parseTxn('\nput a 1')
  assert.deepEqual([unconditional.compare.length, unconditional.success.length], [0, 1])
  assert.deepEqual(parseTxn('').success, [])
})

test('malformed input is rejected with the offending line', () => {
  assert.match(refusal('balance = 5'), /"balance = 5" is not a condition such as value/)
  assert.match(refusal('size("a") = "5"'), /size cannot be compared; value, version, create, mod and lease can/)
  assert.match(refusal('mod("a") = "x"'), /mod must be compared with a number, not "x"/)
  assert.match(refusal('\nput a'), /"put a" has no value/)
  assert.match(refusal('\nfetch a'), /"fetch a" is not an operation/)
  assert.match(refusal('\nget a b c'), /"get a b c" is not an operation/)
  assert.match(refusal('\nget a --limt=3'), /is not an operation/)
  assert.match(refusal('\n\n\nput a 1'), /has three sections, but this has more: put a 1/)
  assert.match(refusal('value("a) = "b\\x"'), /is not a condition|is not a quoted string/)
})

test('single quotes enclose a word literally, and double quotes also take the escapes of JSON', () => {
  const [one, two] = parseTxn(String.raw`${'\n'}put 'a b' '{"n":"\n"}'${'\n'}put "--\/" "\ud83d\udd11"`).success
  assert.ok(one?.type === 'put' && two?.type === 'put')
  const words = [one.put.key, one.put.value, two.put.key, two.put.value].map(text)
  assert.deepEqual(words, ['a b', String.raw`{"n":"\n"}`, '--/', '\u{1F511}'])
})

test('an empty prefix selects all keys, and the flags of a read reach its request', () => {
  const [get] = parseTxn('\r\nget "" --prefix --limit=3 --rev 7 --count-only\r\n').success
  assert.ok(get?.type === 'range')
  const { key, rangeEnd, limit, revision, countOnly } = get.range
  assert.deepEqual([[...key], [...rangeEnd], limit, revision, countOnly], [[0], [0], 3, 7, true])
})

test('a lease is compared by the id that skein lease prints', () => {
  const leases = parseTxn('lease("a") = "694d77aa9e38260f"\nlease("a") = "0000000000000012"').compare.map(
    ({ operand }) => operand,
  )
  assert.deepEqual(
    leases,
    [0x694d77aa9e38260fn, 0x12n].map((lease) => ({ type: 'lease', lease })),
  )
})

test('an ambiguous line is rejected', () => {
  for (const line of [
    "put a 'b",
    'put a "b',
    String.raw`put a "\ud83d"`,
    'del a "--prefix"',
    'del a b --prefix',
    'get a --limit 010',
  ])
    assert.match(refusal(`\n${line}`), /is not/, line)
  for (const line of ['value("a") >= "1"', 'value("a") = "1" and more', 'mod("a") = "9007199254740993"']) refusal(line)
})
