import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { checkHistory, type HistoryVerdict } from './check.ts'
import { type ModelName } from './validate-responses.ts'
import { type Edn, printEdn } from './edn.ts'
import { ednForms, ednItems } from './edn-reader.ts'
import type { Format } from './events.ts'
import { readEvents } from './read-events.ts'
import { pairEvents } from './operations.ts'
import { missingRecordings, recordings } from './recordings.testkit.ts'
import { HistoryParseError } from './parse-error.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'

function verdictOf(text: string, format: Format, model: ModelName): HistoryVerdict {
  const result = checkHistory(text, { format, model })
  assert.ok(result.ok, result.ok ? '' : result.error.message)
  return result.value
}

function problem(text: string, format: Format, model: ModelName = 'cas-register'): string {
  const result = checkHistory(text, { format, model })
  assert.ok(!result.ok, 'it was taken')
  return result.error.message
}

test('recorded histories of other projects get the verdicts of their authors', { skip: missingRecordings }, () => {
  const tally = { yes: 0, no: 0, unknown: 0 }
  for (const { file, text, format, model, expected } of recordings()) {
    const found = verdictOf(text, format, model)
    assert.equal(found.verdict, expected, file)
    assert.equal(found.lines.length > 0 && found.explanation.length > 1, expected === 'no', file)
    tally[found.verdict]++
  }
  assert.deepEqual(tally, { yes: 69, no: 45, unknown: 0 })
})

const EVENTS = `{:process 0, :type :invoke, :f :write, :value 1}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :ok, :f :read, :value 0}
{:process :nemesis, :type :info, :f :kill, :value nil}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 0}
`

test('a verdict of no names the lines that prove it', () => {
  const found = verdictOf(EVENTS, 'edn', 'register')
  assert.equal(found.verdict, 'no')
  assert.deepEqual(found.lines, [1, 3, 6, 7])
  assert.deepEqual(found.explanation, [
    'no order explains these operations on the register, whatever the others did:',
    '  lines 1 to 3, process 0: write 1 -> ok',
    '  lines 6 to 7, process 1: read -> ok, value 0',
  ])
  assert.equal(verdictOf(EVENTS.split('\n').slice(0, 5).join('\n'), 'edn', 'register').verdict, 'yes')
  assert.equal(verdictOf(`[${EVENTS}]`, 'edn', 'cas-register').verdict, 'no', 'a vector is read as a map a line is')
})

/** Writes the history of one process. Each operation is given as `f asked -> said`. */
const inTurn = (...operations: readonly string[]): string =>
  operations
    .map((one) => {
      const [, f = '', asked = '', said = ''] = /^(\S+) (.+) -> (.+)$/.exec(one) ?? []
      return `{:process 0 :type :invoke :f :${f} :value ${asked}}\n{:process 0 :type :ok :f :${f} :value ${said}}`
    })
    .join('\n')

test('jepsen.independent registers are checked separately', () => {
  const both = ['write [7 3] -> [7 3]', 'write [8 4] -> [8 4]', 'cas [8 [4 5]] -> [8 [4 5]]']
  const right = verdictOf(inTurn(...both, 'read [7 nil] -> [7 3]', 'read [8 nil] -> [8 5]'), 'edn', 'cas-register')
  assert.deepEqual([right.verdict, right.objects], ['yes', 2])
  const wrong = verdictOf(inTurn(...both, 'read [8 nil] -> [8 4]'), 'edn', 'cas-register')
  assert.equal(wrong.verdict, 'no')
  assert.match(wrong.explanation[0] ?? '', /on key 8/)
  // Some recorders write into the invocation what was read.
  assert.equal(verdictOf(inTurn(...both, 'read [7 3] -> [7 3]'), 'edn', 'cas-register').verdict, 'yes')
  // An error may be any value, even a pair that does not begin with the key.
  const failed = `{:process 1 :type :invoke :f :write :value [7 9]}\n{:process 1 :type :fail :f :write :value [:timed-out 1]}`
  assert.equal(
    verdictOf(`${failed}\n${inTurn(...both, 'read [7 nil] -> [7 3]')}`, 'edn', 'cas-register').verdict,
    'yes',
  )
  assert.match(
    problem(inTurn('read [7 nil] -> [8 0]'), 'edn'),
    /line 2: .* completes :read on key 8, but it invoked that on 7/,
  )
  assert.match(problem(inTurn('read [7 nil] -> [7 0]', 'write 3 -> 3'), 'edn'), /line 3: 3 is not \[KEY VALUE\]/)
})

test('a register that holds pairs is not taken for several registers', () => {
  const found = (...operations: readonly string[]): readonly unknown[] => {
    const { verdict, objects } = verdictOf(inTurn(...operations), 'edn', 'cas-register')
    return [verdict, objects]
  }
  assert.deepEqual(found('cas [0 1] -> [0 1]', 'read nil -> 1'), ['yes', 1])
  assert.deepEqual(found('cas [0 1] -> [0 1]', 'cas [0 2] -> [0 2]'), ['no', 1])
  assert.deepEqual(found('write [7 3] -> [7 3]', 'write [8 4] -> [8 4]', 'read nil -> [7 3]'), ['no', 1])
})

test('a write’s value may appear only in its completion, but must not differ there', () => {
  const found = (...operations: readonly string[]): string =>
    verdictOf(inTurn(...operations), 'edn', 'cas-register').verdict
  assert.equal(found('write nil -> 3', 'read nil -> 3'), 'yes')
  assert.equal(found('write nil -> 3', 'read nil -> 4'), 'no')
  assert.equal(found('write 3 -> nil', 'cas nil -> [3 4]', 'cas [4 5] -> true', 'read nil -> 5'), 'yes')
  assert.match(
    problem(inTurn('write 1 -> 7'), 'edn'),
    /^line 2: process 0 completes :write of 7, but on line 1 .* of 1$/,
  )
  assert.match(problem(inTurn('cas [0 1] -> [0 2]'), 'edn'), /^line 2: process 0 completes :cas of \[0 2\]/)
  assert.match(problem(inTurn('put "a" -> "b"'), 'edn', 'kv'), /^line 2: process 0 completes :put of "b"/)
  // An operation that failed, or has no known end, ends with an error. That need not repeat the request.
  const failed = (end: string): string => inTurn('write 1 -> :timed-out').replace(':ok', `:${end}`)
  for (const end of ['fail', 'info']) assert.equal(verdictOf(failed(end), 'edn', 'register').verdict, 'yes')
  const read = (from: string, to: string): string =>
    `{"process":0,"type":"invoke","f":"read"${from}}\n{"process":0,"type":"ok","f":"read"${to},"value":null}`
  const [x, y] = [',"key":"x"', ',"key":"y"']
  assert.match(
    problem(read(x, y), 'skein'),
    /^line 2: process 0 completes :read on key "y", but it invoked that on key "x"$/,
  )
  assert.match(problem(read('', y), 'skein'), /invoked that without a key$/)
  assert.equal(verdictOf(read(x, ''), 'skein', 'register').verdict, 'yes')
})

test('malformed input is rejected with its line number', () => {
  assert.match(problem('', 'edn'), /contains no operation: is its format edn/)
  assert.match(problem(EVENTS, 'jepsen-log'), /contains no operation/)
  assert.match(
    problem(EVENTS.slice(0, 150), 'edn'),
    /line 4, column 1: what \{ opens here is never closed: is the file truncated/,
  )
  assert.match(problem('[{:process 0 :type :ok :f :read :value 1}]', 'edn'), /line 1.*did not invoke/)
  assert.match(problem('{:process 0 :type :begin :f :read}', 'edn'), /:type is not one of/)
  assert.match(
    problem('{:process 0 :type :invoke :f :read}\n{:process 0 :type :invoke :f :read}', 'edn'),
    /line 2: process 0 invokes while its operation of line 1/,
  )
  assert.match(
    problem('{:process 0 :type :invoke :f :cas :value 7}', 'edn'),
    /line 1: a :cas asks for \[EXPECTED NEW\]/,
  )
  assert.match(problem('{:process 0 :type :invoke :f :cas :value [1 2]}', 'edn', 'register'), /model cas-register/)
  assert.match(problem('INFO  jepsen.util - 1 :invoke', 'jepsen-log'), /line 1: not of the form/)
  assert.match(problem('{"process": 1,', 'skein'), /line 1: not JSON/)
  const large = (type: string, f: string, value: string): string =>
    `{"process":0,"type":"${type}","f":"${f}","value":${value}}\n`
  const [written, seen] = ['9007199254740992', '9007199254740993']
  const read = large('invoke', 'read', 'null') + large('ok', 'read', seen)
  assert.match(
    problem(large('invoke', 'write', '1') + large('ok', 'write', '1') + read, 'skein'),
    /line 4: a number beyond 9007199254740991, which JSON does not keep/,
  )
  const texts = large('invoke', 'write', `"${written}"`) + large('ok', 'write', 'null')
  assert.equal(verdictOf(texts + read.replace(seen, `"${seen}"`), 'skein', 'register').verdict, 'no')
  assert.match(problem('['.repeat(300), 'edn'), /nested deeper than 200/)
  // JSON and EDN may be nested equally deep.
  for (const [levels, isTaken] of [
    [199, true],
    [200, false],
  ] as const) {
    const value = `${'['.repeat(levels)}0${']'.repeat(levels)}`
    const json = `{"process":0,"type":"invoke","f":"write","value":${value}}`
    const edn = `{:process 0 :type :invoke :f :write :value ${value}}`
    for (const [text, format] of [[json, 'skein'] as const, [edn, 'edn'] as const])
      assert.equal(checkHistory(text, { format, model: 'register' }).ok, isTaken, `${format}, ${levels} levels`)
  }
})

test('EDN: every form is read, and printed so that it reads the same', () => {
  const all =
    '[nil true false 1 -2.5e3 7N "a\\n\\u00e9\\"" :a/b sym \\c (1 2) #{2 1} {:k [1]} #inst "2020" #_ gone ; rest\n]'
  const printed = [...ednForms([all])].map(({ value }) => printEdn(value)).join(' ')
  assert.equal(printed, '[nil true false 1 -2.5e3 7 "a\\né\\"" :a/b sym \\c [1 2] #{1 2} {:k [1]} #inst "2020"]')
  const edn: fc.Arbitrary<Edn> = fc.letrec<{ value: Edn }>((tie) => ({
    value: fc.oneof(
      { depthSize: 'small' },
      fc.constant<Edn>({ kind: 'nil' }),
      fc.integer().map((one): Edn => ({ kind: 'number', text: String(one) })),
      fc.string().map((text): Edn => ({ kind: 'string', text })),
      fc.array(tie('value'), { maxLength: 4 }).map((items): Edn => ({ kind: 'vector', items })),
    ),
  })).value
  fc.assert(
    fc.property(edn, (value) => {
      const again = [...ednForms([printEdn(value)])]
      assert.deepEqual(
        again.map((form) => form.value),
        [value],
      )
    }),
    { seed: SEED },
  )
})

test('EDN: chunked input parses like the whole text', () => {
  const items = (chunks: readonly string[]): string => {
    const read: string[] = []
    try {
      for (const { value, line } of ednItems(chunks)) read.push(`${line} ${printEdn(value)}`)
    } catch (thrown) {
      if (!(thrown instanceof HistoryParseError)) throw thrown
      read.push(`${thrown.line}, ${thrown.column}: ${thrown.message}`)
    }
    return read.join('; ')
  }
  const text = fc.array(
    fc.constantFrom(
      '[',
      ']',
      '{',
      '}',
      '(',
      ')',
      '"',
      '\\',
      '\\n',
      '#',
      '#_',
      '#{',
      ':',
      '1',
      ' ',
      'a',
      '\n',
      ';',
      ',',
      'nil',
    ),
    { maxLength: 20 },
  )
  fc.assert(
    fc.property(text, fc.array(fc.nat(12), { maxLength: 6 }), (parts, cuts) => {
      const whole = parts.join('')
      let at = 0
      const chunks = cuts.map((length) => whole.slice(at, (at += length)))
      assert.equal(items([...chunks, whole.slice(at)]), items([whole]))
    }),
    { seed: SEED, numRuns: 3_000 },
  )
  assert.equal(items(['[{:a 1}\n {:b ', '[2', '3]}\n', ' 4', '5]']), '1 {:a 1}; 2 {:b [23]}; 3 45')
  assert.equal(
    items(['[1\n 2 ', '3']),
    '1 1; 2 2; 2 3; 1, 1: what [ opens here is never closed: is the file truncated?',
  )
})

test('a history parses the same in all three formats', () => {
  const json = [
    { process: 4, type: 'invoke', f: 'cas', value: [0, 1] },
    { process: 4, type: 'info', f: 'cas', value: 'timed-out' },
    { process: 5, type: 'invoke', f: 'read', value: null },
    { process: 5, type: 'ok', f: 'read', value: 1 },
  ]
  const notations: [string, Format][] = [
    [json.map((event) => JSON.stringify(event)).join('\n'), 'skein'],
    [
      json
        .map(({ process, type, f, value }) => `{:process ${process} :type :${type} :f :${f} :value ${inEdn(value)}}`)
        .join('\n'),
      'edn',
    ],
    [
      json
        .map(({ process, type, f, value }) => `INFO  jepsen.util - ${process}\t:${type}\t:${f}\t${inEdn(value)}`)
        .join('\n'),
      'jepsen-log',
    ],
  ]
  const read = notations.map(([text, format]) => {
    // Chunks may end mid-line, as when streamed from a file.
    const chunks = text.match(/[^]{1,7}/g) ?? []
    const paired = [...pairEvents(readEvents(chunks, format), 'cas-register')]
    return paired.map(({ f, end, request: asked, line, completed }) => [f, end, printEdn(asked), line, completed])
  })
  assert.deepEqual(read[0], [
    ['cas', 'info', '[0 1]', 1, Number.POSITIVE_INFINITY],
    ['read', 'ok', 'nil', 3, 3],
  ])
  assert.deepEqual(read[1], read[0])
  assert.deepEqual(read[2], read[0])
})

function inEdn(value: string | number | readonly number[] | null): string {
  return typeof value === 'object' ? (value === null ? 'nil' : `[${value.join(' ')}]`) : String(value)
}
