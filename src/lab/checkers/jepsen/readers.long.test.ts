/**
 * Tests that Porcupine and Knossos can read exported histories. They silently skip unknown lines, so the tests list the
 * forms that they accept.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { checkHistory } from './check.ts'
import { type ModelName } from './validate-responses.ts'
import { convertHistory, type ConvertOptions } from './convert.ts'
import { printEdn } from './edn.ts'
import type { Format } from './events.ts'
import { readEvents } from './read-events.ts'
import { pairEvents } from './operations.ts'

type Told = { readonly process: string; readonly type: string; readonly f: string; readonly value: unknown }

/** Generates single-key histories with valid and invalid results, failures and unfinished operations. */
function histories(model: ModelName): fc.Arbitrary<string> {
  const value = fc.constantFrom('a', 'b', 'a "quoted" one')
  const none = model === 'kv' ? fc.constant('') : fc.constant(null)
  const call = model === 'kv' ? kvCall(value) : registerCall(fc.oneof({ weight: 4, arbitrary: value }, none))
  const end = fc.constantFrom('ok', 'ok', 'ok', 'ok', 'fail', 'info', 'never')
  const seen = fc.oneof({ weight: 2, arbitrary: value }, none)
  const operation = fc.record({ call, end, seen, swaps: fc.boolean(), length: fc.integer({ min: 1, max: 4 }) })
  return fc.array(operation, { minLength: 1, maxLength: 7 }).map((operations) => {
    const events: (Told & { readonly at: number })[] = []
    for (const [
      i,
      {
        call: [f, asked],
        end: type,
        seen: found,
        swaps,
        length,
      },
    ] of operations.entries()) {
      const process = `client-${i}`
      events.push({ at: i, process, type: 'invoke', f, value: asked })
      if (type === 'never') continue
      const answer = f === 'read' || f === 'get' ? found : f === 'cas' && !swaps ? false : null
      events.push({ at: i + length + 0.5, process, type, f, value: type === 'ok' ? answer : 'an error' })
    }
    events.sort((a, b) => a.at - b.at)
    return events.map(({ at, ...event }) => `${JSON.stringify({ ...event, time: at, key: 'k' })}\n`).join('')
  })
}

type Call = readonly [f: string, asked: unknown]

const kvCall = (value: fc.Arbitrary<string>): fc.Arbitrary<Call> =>
  fc.oneof(fc.constant<Call>(['get', null]), fc.tuple(fc.constantFrom('put', 'append'), value))

const registerCall = (value: fc.Arbitrary<unknown>): fc.Arbitrary<Call> =>
  fc.oneof(
    fc.constantFrom<Call>(['read', null], ['delete', null]),
    fc.tuple(fc.constant('write'), value),
    fc.tuple(fc.constant('cas'), fc.tuple(value, value)),
  )

/** Exports `text`, asserts that the verdict is unchanged unless weakened, and returns the lines. */
function exported(text: string, to: Format, model: ModelName, more: Partial<ConvertOptions>): readonly string[] {
  const verdictOf = (history: string, format: Format): string => {
    const checked = checkHistory(history, { format, model })
    return checked.ok ? checked.value.verdict : checked.error.message
  }
  const lines: string[] = []
  const options: ConvertOptions = { from: 'skein', to, model, isWeaker: true, ...more }
  const converted = convertHistory(
    () => [text],
    options,
    (line) => void lines.push(line),
  )
  if (!converted.ok) {
    assert.match(converted.error.message, /says anything/)
    assert.equal(verdictOf(text, 'skein'), 'yes')
    return []
  }
  const [before, after] = [verdictOf(text, 'skein'), verdictOf(lines.join('\n'), to)]
  if (converted.value.weakened === 0 || before === 'yes') assert.equal(after, before, text)
  return lines
}

/**
 * Checks that each line has one of the `forms`, and that a process ends an operation before it begins the next. `{}`
 * stands for the number of the process.
 */
function assertKnown(lines: readonly string[], forms: readonly string[]): void {
  const known = forms.map((form) => new RegExp(`^${form.replace('{}', '(\\d+)')}$`))
  const open = new Set<string>()
  for (const line of lines) {
    const process = known.map((form) => form.exec(line)?.[1]).find((found) => found !== undefined)
    assert.ok(process !== undefined, `a line that nobody knows: ${line}`)
    if (!line.includes(':invoke')) assert.ok(open.delete(process), line)
    else assert.equal(open.size, open.add(process).size - 1, line)
  }
}

test('a register’s log has only lines that Porcupine’s reader knows', () => {
  const forms = [
    ':invoke\t:read\tnil',
    ':invoke\t:write\t\\d+',
    ':(?:invoke|ok|fail)\t:cas\t\\[\\d+ \\d+\\]',
    ':ok\t:read\t\\d+',
    ':ok\t:write\t\\d+',
    ':info\t:\\w+\t:timed-out',
  ].map((form) => `INFO  jepsen\\.util - {}\t${form}`)
  fc.assert(
    fc.property(histories('cas-register'), (text) => {
      assertKnown(exported(text, 'jepsen-log', 'cas-register', { absent: ':none', key: 'k' }), forms)
    }),
    { numRuns: 500, seed: 1 },
  )
})

test('a key-value history has only lines that Porcupine’s reader knows', () => {
  const forms = [
    ':invoke, :f :get, :key ".*", :value nil',
    ':ok, :f :get, :key ".*", :value ".*"',
    ':(?:invoke|ok|info), :f :(?:put|append), :key ".*", :value ".*"',
  ].map((form) => `\\{:process {}, :type ${form}\\}`)
  fc.assert(
    fc.property(histories('kv'), (text) => assertKnown(exported(text, 'edn', 'kv', {}), forms)),
    { numRuns: 500, seed: 1 },
  )
})

test('a history for Knossos begins with a write of the initial value, and answers repeat what was written', () => {
  const asks = { weakened: 0, whole: 0 }
  fc.assert(
    fc.property(histories('cas-register'), (text) => {
      const lines = exported(text, 'edn', 'cas-register', { absent: ':none', key: 'k' })
      if (lines.length === 0) return
      assert.match(lines[0] ?? '', /:type :invoke, :f :write, :value :none\}$/)
      for (const { f, end, request: asked, response: said } of pairEvents(
        readEvents([lines.join('\n')], 'edn'),
        'cas-register',
      )) {
        assert.ok(['read', 'write', 'cas'].includes(f))
        if (f !== 'read' && end !== 'info') assert.equal(printEdn(said), printEdn(asked))
        asks[end === 'fail' ? 'weakened' : 'whole']++
      }
    }),
    { numRuns: 500, seed: 1 },
  )
  assert.ok(asks.weakened > 50 && asks.whole > 500, JSON.stringify(asks))
})
