/** Tests parsing of real-world input: Jepsen's log formats, Clojure's printed values and JSON variants. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { checkHistory, type HistoryVerdict } from './check.ts'
import { type ModelName } from './validate-responses.ts'
import { printEdn } from './edn.ts'
import { ednForms } from './edn-reader.ts'
import type { Format } from './events.ts'
import { guessFormat, guessModel } from './guess.ts'
import { readEvents } from './read-events.ts'
import { catchParseError } from './parse-error.ts'

/** Checks a history like `lab check`, guessing format and model unless given. */
function verdictOf(
  text: string,
  format: Format = guessFormat(text),
  model: ModelName = guessModel(text, format),
): HistoryVerdict {
  const result = checkHistory(text, { format, model })
  assert.ok(result.ok, result.ok ? '' : `${result.error.message}\n${text}`)
  return result.value
}

function problem(text: string, format: Format): string {
  const result = catchParseError(() => [...readEvents([text], format)])
  return result.ok ? 'it was taken' : result.error.message
}

const LOGGED = ['3\t:invoke\t:write\t64', '3\t:ok\t:write\t64', '1\t:invoke\t:read\tnil', '1\t:ok\t:read\t64']

/** For each version of Jepsen, what it writes before an operation, and another line of its log. */
const LOGS: readonly (readonly [begin: string, other: string])[] = [
  ['INFO  jepsen.util - ', 'INFO  jepsen.core - Running nemesis'],
  [
    'INFO [2026-01-30 20:00:09,733] jepsen worker 3 - jepsen.util ',
    'INFO [2026-01-30 20:00:09,999] main - jepsen.core ok',
  ],
  [
    '2026-01-30 20:00:09,733{GMT}\tINFO\t[jepsen worker 3] jepsen.util: ',
    '2026-01-30 20:00:10,000{GMT}\tWARN\t[main] jepsen.core: x',
  ],
  ['', '\tat jepsen.util$timeout.invoke(util.clj:100)'],
]

test('the operations in a log of any version of Jepsen are read, and nothing else in it', () => {
  for (const [begin, other] of LOGS) {
    const nemesis = `${begin}:nemesis\t:info\t:start\t[:isolated {"n1" #{"n2"}}]`
    const log = (...lines: readonly string[]): string =>
      [other, nemesis, ...lines.map((line) => begin + line), other, 'java.net.ConnectException: refused', ''].join('\n')
    assert.equal(guessFormat(log(...LOGGED)), 'jepsen-log', begin)
    assert.equal(verdictOf(log(...LOGGED)).verdict, 'yes', begin)
    const stale = verdictOf(log(...LOGGED.slice(0, 3), '1\t:ok\t:read\t63').replaceAll('\n', '\r\n'))
    assert.deepEqual([stale.verdict, stale.operations, stale.lines], ['no', 2, [5, 6]], begin)
  }
  const transactions = ['0\t:invoke\t:txn\t[[:append 9 1]]', '0\t:ok\t:txn\t[[:append 9 1]]']
  assert.equal(guessModel(transactions.join('\n'), 'jepsen-log'), 'append')
  assert.equal(guessFormat(`INFO [2026-01-30 20:00:09,733] main - jepsen.core Test {}\n`), 'jepsen-log')
})

test('a logged compare-and-set that failed by an error says nothing about the value', () => {
  const log = (error: string): string =>
    [...LOGGED, '1\t:invoke\t:cas\t[64 65]', `1\t:fail\t:cas\t[64 65]${error}`].join('\n')
  assert.equal(verdictOf(log('')).verdict, 'no', 'the value was what it expected')
  assert.equal(verdictOf(log('\t:connection-refused')).verdict, 'yes')
})

/** Values that Clojure prints although EDN has no words for them. */
const CLOJURE = [
  '#object[java.net.Socket 0x1b28cdfa "Socket[addr=n1]"]',
  '#object["[B" 0x5 "[B@5"]',
  String.raw`#"time.*\d\"out"`,
  '1/3',
  '##Inf',
  '##-Inf',
  '##NaN',
  "#'jepsen.core/run!",
  '#<ConnectException java.net.ConnectException: a -> b <refused>>',
  '#error {:cause "x" :trace [[java.net.Socket connect "Socket.java" 12]]}',
  '#jepsen.history.Op{:index 1}',
  '#:jepsen{:a 1}',
  '0x1F',
]

test('ignored fields may hold any Clojure value, also across chunks', () => {
  for (const value of CLOJURE) {
    const text = `{:process 0 :type :invoke :f :write :value 1}
{:process :nemesis :type :info :f :start :value ${value}}
{:process 0 :type :info :f :write :value 1 :error [${value} ${value}]}`
    assert.equal(verdictOf(text).verdict, 'yes', value)
    const printed = [...ednForms([value])].map((form) => printEdn(form.value)).join()
    assert.equal([...ednForms([printed])].map((form) => printEdn(form.value)).join(), printed)
    assert.equal([...ednForms(value)].map((form) => printEdn(form.value)).join(), printed, 'letter by letter')
  }
  assert.match(
    problem('{:process 0 :type :invoke :f :write :value #"a}', 'edn'),
    /column 44: a pattern that is never closed/,
  )
  assert.match(
    problem('{:process 0 :type :invoke :f :write :value #<a}\n', 'edn'),
    /column 44: what #< opens here is never closed/,
  )
})

test('an event may omit fields that can be inferred', () => {
  const elle = `{:process 0 :type :invoke :value [[:append 1 1]]} {:process 0 :type :ok :value [[:append 1 1]]}
{:process 1 :type :invoke :value [[:r 1 nil]]} {:process 1 :type :ok :value [[:r 1 [2 1]]]}`
  assert.equal(guessModel(elle, 'edn'), 'append')
  assert.equal(verdictOf(elle).verdict, 'no')
  // One client needs no name. Its operations are one after another.
  assert.equal(verdictOf(elle.replaceAll(/:process \d /g, '')).verdict, 'no')
  const register = '{:process 0 :type :invoke :f :read} {:process 0 :type :ok :value 5}'
  assert.equal(verdictOf(register).verdict, 'no')
  assert.equal(
    verdictOf(`{:process 7 :type :info :value "started"} ${register}`).verdict,
    'no',
    'a report ends no operation',
  )
  assert.match(problem('{:process 0 :type :invoke :value 5}', 'edn'), /^line 1: an event without :f/)
})

const EVENTS = [
  { process: 0, type: 'invoke', f: 'write', value: 'a "}] b' },
  { process: 0, type: 'ok', f: 'write', value: null },
  { process: 'nemesis', type: 'info', f: 'start', value: { a: [1] } },
  { process: 1, type: 'invoke', f: 'read', value: null },
  { process: 1, type: 'ok', f: 'read', value: 'b' },
]

test('JSON events are read in any layout', () => {
  const lines = EVENTS.map((event) => JSON.stringify(event))
  const pretty = EVENTS.map((event) => JSON.stringify(event, null, 2))
  const forms: readonly string[] = [
    lines.join('\n'),
    lines.join('\r\n'),
    JSON.stringify(EVENTS),
    JSON.stringify(EVENTS, null, 2),
    `[\n${lines.join(',\n')},\n]\n`,
    lines.join(',\n'),
    pretty.join('\n'),
    `\uFEFF${lines.join('\n')}`,
    lines.join('\n').replaceAll('"invoke"', '":invoke"').replaceAll('"nemesis"', '":nemesis"'),
  ]
  for (const text of forms) {
    assert.equal(guessFormat(text), 'skein', text)
    const { verdict, operations } = verdictOf(text)
    assert.deepEqual([verdict, operations], ['no', 2], text)
  }
  fc.assert(
    fc.property(fc.constantFrom(...forms), fc.integer({ min: 1, max: 9 }), (text, length) => {
      const pieces = Array.from({ length: Math.ceil(text.length / length) }, (_, i) =>
        text.slice(i * length, (i + 1) * length),
      )
      assert.deepEqual([...readEvents(pieces, 'skein')], [...readEvents([text], 'skein')])
    }),
    { seed: 1 },
  )
  assert.deepEqual(
    [...readEvents([JSON.stringify(EVENTS, null, 2)], 'skein')].map(({ line }) => line),
    [2, 8, 24, 30],
  )
})

test('malformed JSON is rejected with its line number and a hint', () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ['[{"process": 0, "type": "invoke", "f": "read"},\n', /^line 1: not JSON: what \[ opens here is never closed/],
    ['[\n{"process": 0, "type"', /^line 2: not JSON: what \{ opens here is never closed/],
    ['{"process": 0, "type: "invoke"}\n', /^line 1: not JSON/],
    ['{"process": 0, "type": "invoke\n"}', /^line 1: not JSON: an unterminated string/],
    ['[0, "invoke"]', /^line 1: an event is an object/],
    ['{"name": "t", "history": []}', /^line 1: an object without "type" is not an event: if "history" has the events/],
    ['{"process": 0, "type": "begin"}', /^line 1: :type is not one of/],
  ]
  for (const [text, expected] of cases) assert.match(problem(text, 'skein'), expected)
})

test('a Jepsen history converted to JSON keeps Jepsen’s semantics', () => {
  const text = JSON.stringify([
    { process: 0, type: 'invoke', f: 'write', value: 1 },
    { process: 0, type: 'ok', f: 'write', value: 1 },
    { process: 0, type: 'invoke', f: 'read', value: null },
    { process: 0, type: 'ok', f: 'read', value: null },
  ])
  assert.equal(verdictOf(text, 'skein').verdict, 'no', 'nothing was there')
  assert.equal(verdictOf(text, 'edn').verdict, 'yes', 'the read says nothing')
})
