/** Tests that histories with mismatched responses are rejected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkHistory } from './check.ts'
import { type ModelName } from './validate-responses.ts'
import { convertHistory } from './convert.ts'

type Operation = readonly [f: string, asked: unknown, said: unknown, key?: string]

/** Writes a history of operations that do not overlap. Process `a` does those that name no other one. */
function inTurn(...operations: readonly (Operation | { readonly by: string; readonly does: Operation })[]): string {
  const lines = operations.flatMap((one, i) => {
    const { by: process, does } = 'by' in one ? one : { by: 'a', does: one }
    const [f, asked, said, key] = does
    const event = { process, f, key }
    return [
      { ...event, type: 'invoke', value: asked, time: i * 10 },
      { ...event, type: 'ok', value: said, time: i * 10 + 1 },
    ]
  })
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('')
}

function verdictOf(text: string, model: ModelName): string {
  const result = checkHistory(text, { format: 'skein', model })
  return result.ok ? result.value.verdict : result.error.message
}

test('a transaction whose completion has other steps is rejected, also on conversion', () => {
  const cases: readonly [ModelName, asked: unknown, said: unknown, RegExp][] = [
    [
      'append',
      [['r', 'x', null]],
      [['append', 'x', [2, 1]]],
      /^line 2: .* \["append" "x" \[2 1\]\], but on line 1 it asked for \["r" "x" nil\]/,
    ],
    ['append', [['append', 'x', 1]], [['append', 'x', 2]], /^line 2: .*on line 1/],
    ['append', [['append', 'x', 1]], [['append', 'y', 1]], /^line 2: .*on line 1/],
    [
      'rw-register',
      [
        ['r', 'x', null],
        ['w', 'x', 1],
      ],
      [['r', 'x', null]],
      /^line 2: .* a transaction of 1 operations, but on line 1 it asked for 2$/,
    ],
    ['rw-register', [['r', 'x', null]], [['r', 'y', 1]], /^line 2: .*on line 1/],
  ]
  for (const [model, asked, said, expected] of cases) {
    const text = inTurn(['txn', asked, said])
    assert.match(verdictOf(text, model), expected)
    const converted = convertHistory(
      () => [text],
      { from: 'skein', to: 'edn', model },
      () => {},
    )
    assert.match(converted.ok ? 'converted' : converted.error.message, expected)
  }
})

test('a transaction’s completion adds its reads, and may be the only event with its steps', () => {
  const write: Operation = ['txn', null, [['append', 'x', 1]]]
  assert.equal(verdictOf(inTurn(write, ['txn', [['r', 'x', null]], [['r', 'x', [1]]]]), 'append'), 'yes')
})

test('mismatched responses are rejected in all other models', () => {
  const repeated = /^line 2: process a completes :\w+ of .*, but on line 1 it invoked that of/
  const denied =
    /^line 2: process a completes :\w+ as ok with (?:false|0): an operation without effect completes as fail$/
  const cases: readonly [ModelName, Operation, RegExp][] = [
    ['register', ['write', 1, 2], repeated],
    ['register', ['delete', null, 5], /^line 2: a :delete answers true, false or nothing, not 5$/],
    ['cas-register', ['cas', [1, 2], [1, 3]], repeated],
    ['kv', ['append', 'a', 'b'], repeated],
    ['kv', ['get', null, 5], /^line 2: a :get answers a string/],
    ['lock', ['write', 33, 34], repeated],
    ['lock', ['write', 33, false], repeated],
    ['lock', ['release', null, false], denied],
    ['election', ['resign', null, false], denied],
    ['lease', ['renew', null, 0, 'l'], denied],
    ['lease', ['revoke', null, false, 'l'], denied],
  ]
  for (const [model, operation, expected] of cases)
    assert.match(verdictOf(inTurn(operation), model), expected, operation[0])
})

test('lock, lease and watch arguments may appear only in the completion', () => {
  const stale = [['acquire', null, 33], { by: 'b', does: ['acquire', null, 34] }] as const
  assert.equal(verdictOf(inTurn(...stale, { by: 'b', does: ['write', null, 34] }, ['write', null, 33]), 'lock'), 'no')
  assert.equal(verdictOf(inTurn(['grant', null, 1_000, 'l'], ['look', null, true, 'l']), 'lease'), 'yes')
  assert.equal(verdictOf(inTurn(['watch', null, 5], ['next', null, [[6, 'x', 1]]]), 'watch'), 'yes')
})

test('a grant may return the lease id, and a watch the server’s revision', () => {
  assert.equal(verdictOf(inTurn(['grant', 1_000, 7_587, 'l'], ['look', null, true, 'l']), 'lease'), 'yes')
  assert.equal(verdictOf(inTurn(['watch', 5, 9], ['next', null, [[6, 'x', 1]]]), 'watch'), 'yes')
})

test('a single-key watch need not deliver other keys', () => {
  const writes: readonly Operation[] = [
    ['write', 1, 5, 'x'],
    ['write', 2, 6, 'y'],
    ['write', 3, 7, 'x'],
  ]
  const told = (
    ...events: readonly (readonly unknown[])[]
  ): readonly { readonly by: string; readonly does: Operation }[] => [
    { by: 'w', does: ['watch', 5, null, 'x'] },
    { by: 'w', does: ['next', null, events] },
  ]
  assert.equal(verdictOf(inTurn(...writes, ...told([5, 'x', 1], [7, 'x', 3])), 'watch'), 'yes')
  assert.equal(verdictOf(inTurn(...writes, ...told([5, 'x', 1], [7, 'x', 4])), 'watch'), 'no')
  const four: Operation = ['write', 4, 8, 'x']
  assert.equal(
    verdictOf(inTurn(...writes, four, ...told([5, 'x', 1], [8, 'x', 4])), 'watch'),
    'no',
    'revision 7 is missing',
  )
  // A watch of all keys must report the same changes of this one.
  const all = { by: 'v', does: ['watch', 5, null] } as const
  const other = { by: 'v', does: ['next', null, [[5, 'x', 9]]] } as const
  assert.equal(verdictOf(inTurn(...told([5, 'x', 1]), all, other), 'watch'), 'no')
})
