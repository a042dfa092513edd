import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { fromLatin1, latin1, ok } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { formBody } from './form.testkit.ts'
import { boundaryOf, FormParser, MAX_FORM_BYTES } from './form-parser.ts'

const BOUNDARY = '--b0'
type Parsed = { fields: (readonly [string, string])[]; filename: string; content: string }

/** Parses a Latin-1 body in chunks of the given sizes, which repeat. Returns the form, or the error code. */
function parse(body: string, sizes: readonly number[] = [body.length]): Parsed | string {
  const parsed: Parsed = { fields: [], filename: '', content: '' }
  const parser = new FormParser(BOUNDARY, {
    onFile: ({ fields, filename }) => ok(void Object.assign(parsed, { fields: [...fields], filename })),
    onContent: (bytes) => ok(void (parsed.content += latin1(bytes))),
  })
  const bytes = fromLatin1(body)
  for (let at = 0, chunk = 0; at < bytes.length; chunk++) {
    const end = at + (sizes[chunk % sizes.length] ?? 1)
    const pushed = parser.push(bytes.subarray(at, end))
    if (!pushed.ok) return pushed.error.code
    at = end
  }
  const ended = parser.end()
  return ended.ok ? parsed : ended.error.code
}

const encode = (...parts: Parameters<typeof formBody>[1]): string => latin1(formBody(BOUNDARY, parts))

/** Text made of pieces of the framing, so that it often almost contains a delimiter. */
const nearMisses = fc
  .array(fc.constantFrom('\r', '\n', '\r\n', '-', '--', '\r\n--', '\r\n----b', 'b0', 'x', '"', '\0', '\u00ff'), {
    maxLength: 30,
  })
  .map((pieces) => pieces.join(''))
const values = nearMisses.filter((value) => !`\r\n${value}`.includes(`\r\n--${BOUNDARY}`))
const forms = fc.record({
  fields: fc.uniqueArray(fc.tuple(fc.stringMatching(/^x[a-z;= -]{0,8}$/), values), {
    selector: ([name]) => name,
    maxLength: 4,
  }),
  filename: fc.stringMatching(/^[a-z;= .\\]{0,8}$/),
  content: values,
})
const chunkSizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 8 })
const bodyOf = ({ fields, filename, content }: Parsed): string =>
  encode(...fields.map(([name, value]) => [name, fromLatin1(value)] as const), ['file', fromLatin1(content), filename])

test('a form is parsed into what was encoded, however it is split', () =>
  fc.assert(
    fc.property(forms, chunkSizes, (form, sizes) => assert.deepEqual(parse(bodyOf(form), sizes), { ...form })),
    { seed: SEED, numRuns: 500 },
  ))

test('a truncated form is an error', () =>
  fc.assert(
    fc.property(forms, fc.nat(), (form, at) => {
      const body = bodyOf(form)
      assert.equal(parse(body.slice(0, at % (body.length - 2))), 'MalformedPOSTRequest')
    }),
    { seed: SEED, numRuns: 300 },
  ))

test('a damaged form has the same result, however it is split', () =>
  fc.assert(
    fc.property(forms, fc.nat(), fc.nat(9), nearMisses, chunkSizes, (form, where, removed, inserted, sizes) => {
      const body = bodyOf(form)
      const at = where % body.length
      const damaged = body.slice(0, at) + inserted + body.slice(at + removed)
      assert.deepEqual(parse(damaged, sizes), parse(damaged))
    }),
    { seed: SEED, numRuns: 500 },
  ))

test('everything but the file counts towards the limit', () => {
  const withField = (sizeBytes: number): string => encode(['key', 'k'.repeat(sizeBytes)], ['file', ''])
  const room = MAX_FORM_BYTES - withField(0).length
  const long = 'x'.repeat(MAX_FORM_BYTES)
  assert.equal(typeof parse(withField(room)), 'object')
  assert.equal(typeof parse(encode(['file', long.repeat(4)])), 'object')
  for (const body of [
    withField(room + 1),
    `${long}\r\n${encode(['file', ''])}`,
    encode(['file', '', long]),
    encode(['file', ''], ['submit', long]),
    encode(['file', '']) + long,
    encode(...Array.from({ length: 1_000 }, (_, at) => [`f${at}`, ''] as const)),
  ])
    assert.equal(parse(body), 'MaxPostPreDataLengthExceededError')
})

test('a form is rejected if it is ambiguous, or if a part of its file could be lost', () => {
  const file = ['file', 'meow'] as const
  for (const [body, code] of [
    [encode(['key', 'a']), 'InvalidArgument'],
    [encode(file, file), 'InvalidArgument'],
    [encode(['key', 'a'], ['KEY', 'b'], file), 'InvalidArgument'],
    [encode(['file', `a\r\n--${BOUNDARY}b\r\n\r\nc`]), 'MalformedPOSTRequest'],
    [encode(['file', `a\r\n--${BOUNDARY}--\r\nb`]), 'MalformedPOSTRequest'],
    [`${encode(file).trimEnd()}more`, 'MalformedPOSTRequest'],
    [encode(file).replace('name=', 'filename='), 'MalformedPOSTRequest'],
    [encode(file).replace('\r\n\r\n', '\r\nContent-Transfer-Encoding: base64\r\n\r\n'), 'MalformedPOSTRequest'],
  ] as const)
    assert.equal(parse(body), code, body)
  const padded = `preamble\r\n${encode(['Key', 'a'], file, ['key', 'b'])}epilogue`
  assert.deepEqual(parse(padded), { fields: [['key', 'a']], filename: '', content: 'meow' })
})

test('a file of near misses of the delimiter is passed on in at most two pieces per chunk', () => {
  for (const unit of ['\r', '\r\n', '\r\n--']) {
    const pieces: string[] = []
    const parser = new FormParser(BOUNDARY, {
      onFile: () => ok(),
      onContent: (bytes) => ok(void pieces.push(latin1(bytes))),
    })
    const content = unit.repeat(10_000)
    const body = formBody(BOUNDARY, [['file', content]])
    let chunks = 0
    for (let at = 0; at < body.length; at += 1_001, chunks++) assert.ok(parser.push(body.subarray(at, at + 1_001)).ok)
    assert.equal(pieces.join(''), content)
    assert.ok(pieces.length <= 2 * chunks, `${pieces.length} pieces of ${chunks} chunks`)
  }
})

test('a boundary has 1 to 70 characters, with or without quotes', () => {
  const of = (parameters: string): unknown => boundaryOf(`multipart/form-data${parameters}`)
  assert.deepEqual([of('; boundary=a-b'), of('; charset=x;BOUNDARY="a b;c"')], [ok('a-b'), ok('a b;c')])
  for (const parameters of ['', '; boundary=', `; boundary=${'a'.repeat(71)}`])
    assert.equal(boundaryOf(`multipart/form-data${parameters}`).ok, false)
})

test('an unquoted file name keeps a UTF-8 byte that Latin-1 reads as a no-break space', () => {
  const filename = 'citt\xc3\xa0.txt'
  const body = encode(['file', 'meow']).replace('name="file"', `name="file"; filename=${filename}`)
  assert.deepEqual(parse(body), { fields: [], filename, content: 'meow' })
})
