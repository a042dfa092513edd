import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createHistory } from '../history.ts'
import { checkHistory, type HistoryVerdict } from './check.ts'
import { type ModelName } from './validate-responses.ts'
import { convertHistory, type ConvertOptions } from './convert.ts'
import { type Format, FORMATS } from './events.ts'
import { guessModel } from './guess.ts'
import { historyLines } from './export-history.ts'
import { missingRecordings, recordings } from './recordings.testkit.ts'

function convert(text: string, given: Omit<ConvertOptions, 'model'>): { text: string; weakened: number } {
  const lines: string[] = []
  const options = { ...given, model: guessModel(text, given.from) }
  const converted = convertHistory(
    () => [text],
    options,
    (line) => void lines.push(`${line}\n`),
  )
  if (!converted.ok) throw new Error(converted.error.message)
  return { text: lines.join(''), weakened: converted.value.weakened }
}

function verdict(text: string, format: Format, model: ModelName): HistoryVerdict['verdict'] {
  const result = checkHistory(text, { format, model })
  assert.ok(result.ok, result.ok ? '' : `${result.error.message}: ${text.slice(0, 500)}`)
  return result.value.verdict
}

/** Every operation in these files failed or is indeterminate. */
const SAYS_NOTHING = /mongodb-v0-ack-rollback-(?:9|10)\.edn$/

test('recorded histories keep their verdict in every format that can express them', { skip: missingRecordings }, () => {
  const tally = { equal: 0, keyless: 0, silent: 0, weaker: 0, same: 0 }
  for (const { file, text, format: from, model, expected } of recordings()) {
    assert.equal(guessModel(text.slice(0, 1_000), from), model, file)
    for (const to of FORMATS) {
      const place = `${file} in ${to}`
      if (model === 'kv' && to === 'jepsen-log') {
        assert.throws(() => convert(text, { from, to }), /line 1: a Jepsen log has no keys/, place)
        tally.keyless++
        continue
      }
      const options = { from, to, absent: ':none' }
      if (SAYS_NOTHING.test(file)) {
        assert.throws(() => convert(text, options), /no operation in it says anything/, place)
        tally.silent++
        continue
      }
      const { text: told, weakened } = convert(text, { ...options, isWeaker: true })
      const found = verdict(told, to, model)
      if (weakened > 0) {
        // EDN cannot express a failed comparison. The history is rejected, or weakened if allowed, which keeps a
        // valid one valid.
        assert.throws(() => convert(text, options), /one that fails never took place in EDN/, place)
        assert.ok(to === 'edn' && from === 'jepsen-log' && (expected === 'no' || found === 'yes'), place)
        tally.weaker++
        continue
      }
      assert.equal(found, expected, place)
      assert.equal(verdict(convert(told, { from: to, to: from, absent: ':none' }).text, from, model), expected, place)
      tally.equal++
      if (to === from && told === text) tally.same++
    }
  }
  assert.deepEqual(tally, { equal: 281, keyless: 4, silent: 6, weaker: 51, same: 4 })
})

const LOG = `INFO  jepsen.util - 0	:invoke	:read	nil
INFO  jepsen.util - 0	:ok	:read	nil
INFO  jepsen.util - 0	:invoke	:write	1
INFO  jepsen.util - 0	:info	:write	:timed-out
INFO  jepsen.util - 1	:invoke	:cas	[1 2]
INFO  jepsen.util - 1	:fail	:cas	[1 2]
`

test('events are translated where formats differ in meaning', () => {
  assert.throws(() => convert(LOG, { from: 'jepsen-log', to: 'edn' }), /^Error: line 2: a read found nothing/)
  assert.equal(
    convert(LOG, { from: 'jepsen-log', to: 'edn', absent: ':none', isWeaker: true }).text,
    `{:process 0, :type :invoke, :f :write, :value :none}
{:process 0, :type :ok, :f :write, :value :none}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value :none}
{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :info, :f :write, :value 1}
{:process 1, :type :invoke, :f :cas, :value [1 2]}
{:process 1, :type :fail, :f :cas, :value [1 2]}
`,
  )
  const told = convert(LOG, { from: 'jepsen-log', to: 'skein' }).text
  assert.match(told, /\{"process":1,"type":"ok","f":"cas","value":false\}\n$/)
  assert.equal(convert(told, { from: 'skein', to: 'jepsen-log' }).text, LOG)
  // Knossos ignores failures and reads of nil. Porcupine's format cannot express that, so both are dropped.
  const edn = `{:process 0 :type :invoke :f :cas :value [0 1]} {:process 0 :type :fail :f :cas :value [0 1]}
{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value nil}
{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 0}`
  assert.equal(
    convert(edn, { from: 'edn', to: 'jepsen-log' }).text,
    `INFO  jepsen.util - 0	:invoke	:write	0
INFO  jepsen.util - 0	:ok	:write	0
INFO  jepsen.util - 0	:invoke	:read	nil
INFO  jepsen.util - 0	:ok	:read	0
`,
  )
})

test('transactions are written as Elle reads them, and back', () => {
  const edn = `{:process 0, :type :invoke, :f :txn, :value [[:append 1 2] [:r "x" nil]]}
{:process 0, :type :ok, :f :txn, :value [[:append 1 2] [:r "x" [3 4]]]}
`
  const json = convert(edn, { from: 'edn', to: 'skein' }).text
  assert.match(json, /^\{"process":0,"type":"invoke","f":"txn","value":\[\["append",1,2\],\["r","x",null\]\]\}\n/)
  assert.equal(convert(json, { from: 'skein', to: 'edn' }).text, edn)
})

test('a value that would be ambiguous in the target format is rejected', () => {
  const write = (value: string): string => `{:process 0 :type :invoke :f :write :value ${value}}`
  const cases: readonly [string, RegExp][] = [
    [write('12345678901234567890'), /JSON does not keep the number 12345678901234567890/],
    [write('1.0'), /JSON does not keep the number 1\.0 as it is/],
    [write('#{1}'), /JSON cannot express #\{1\}/],
    [write('{1 2}'), /no map with the key 1/],
    [`${write(':a')}${write('":a"').replace('0', '1')}`, /:a is both a keyword and a string here/],
    ['', /no operation in it/],
  ]
  for (const [text, why] of cases) assert.throws(() => convert(text, { from: 'edn', to: 'skein' }), why)
  const spaced = '{"process":0,"type":"invoke","f":"to write"}'
  assert.throws(
    () => convert(spaced, { from: 'skein', to: 'edn' }),
    /"to write" cannot be the name of an operation in EDN/,
  )
  const late = '{:process 0 :type :invoke :f :write :value nil}\n{:process 0 :type :ok :f :write :value 3}'
  assert.throws(
    () => convert(late, { from: 'edn', to: 'skein' }),
    /line 1: this :write has its value only in its completion/,
  )
  assert.throws(() => convert(LOG, { from: 'jepsen-log', to: 'edn', absent: '(' }), /never closed|not an EDN value/)
})

test('a run’s operations are exported as a history of sequential processes', () => {
  const history = createHistory()
  const lost = history.invoke('ann', 'a', { type: 'put', value: 'x' })
  const found = history.invoke('ann', 'b', { type: 'get' })
  found({ type: 'answered', answer: { revision: 1 } })
  lost({ type: 'unknown' })
  const swap = { type: 'compareAndSet', expected: undefined, value: 'y' } as const
  history.invoke('ann', 'a', swap)({ type: 'answered', answer: { revision: 2, changed: false } })
  const text = historyLines(history.operations()).join('')
  assert.equal(verdict(text, 'skein', 'cas-register'), 'yes')
  const options = { from: 'skein', to: 'jepsen-log', key: 'a' } as const
  assert.throws(() => convert(text, options), /line 4: Porcupine knows no :cas of nil/)
  // Porcupine accepts only integer values: here 0 is absent, 1 is x and 2 is y.
  assert.equal(
    convert(text, { ...options, absent: ':none' }).text,
    `INFO  jepsen.util - 0	:invoke	:write	0
INFO  jepsen.util - 0	:ok	:write	0
INFO  jepsen.util - 0	:invoke	:write	1
INFO  jepsen.util - 1	:invoke	:cas	[0 2]
INFO  jepsen.util - 1	:fail	:cas	[0 2]
`,
  )
})

test('writes under a lock are not converted like those of a register', () => {
  const lock = `{"process":"a","type":"invoke","f":"acquire","value":null}
{"process":"a","type":"ok","f":"acquire","value":3}
{"process":"a","type":"invoke","f":"write","value":3}
{"process":"a","type":"ok","f":"write","value":null}
`
  const edn = convert(lock, { from: 'skein', to: 'edn' }).text
  assert.equal(edn.split('\n').length, 5)
  assert.equal(verdict(edn, 'edn', 'lock'), 'yes')
})

test('the model of a history is guessed by its operations', () => {
  const models: readonly [string, unknown, ModelName][] = [
    ['release', null, 'lock'],
    ['observe', null, 'election'],
    ['look', null, 'lease'],
    ['next', null, 'watch'],
    ['put', 'x', 'kv'],
    [
      'txn',
      [
        ['r', 'x', null],
        ['append', 'x', 1],
      ],
      'append',
    ],
    ['txn', [['w', 'x', 1]], 'rw-register'],
    ['txn', [['r', 'x', null]], 'cas-register'],
    ['toString', null, 'cas-register'],
  ]
  for (const [f, value, model] of models) {
    const event = JSON.stringify({ process: 0, type: 'invoke', f, value })
    const write = JSON.stringify({ process: 1, type: 'invoke', f: 'write', value: 1 })
    assert.equal(guessModel(`${write}\n${event}\n{"proc`, 'skein'), model, f)
  }
})
