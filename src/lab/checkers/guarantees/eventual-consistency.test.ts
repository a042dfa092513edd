/** Tests the checker of available (CRDT) spaces on hand-written histories. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkAvailable, type Effect, type Part, type Saw, type Wrote } from './eventual-consistency.ts'

const put = (value: string): Effect => ({ type: 'put', value })
const add = (amount: number): Effect => ({ type: 'add', amount })
const REMOVE: Effect = { type: 'remove' }

/** One sequential operation on a replica. `open` marks an indeterminate write, and `lost` one whose disk is gone. */
type Step =
  | { readonly at: string; readonly write: Effect; readonly how?: 'open' | 'lost'; readonly part?: Part }
  | { readonly at: string; readonly read: readonly string[] | number; readonly isFresh?: boolean }
  | { readonly final: readonly string[] | number }
  /** The replicas have converged. */
  | 'equal'

function problemsOf(...steps: readonly Step[]): string {
  const writes: Wrote[] = []
  const reads: Saw[] = []
  let hasCommon = false
  for (const [place, step] of steps.entries()) {
    if (step === 'equal') {
      for (const [i, write] of writes.entries()) writes[i] = { ...write, everywhereFrom: 2 * place }
      hasCommon = true
      continue
    }
    const common = { cell: 'x', by: `c${place}`, invoked: 2 * place, completed: 2 * place + 1 }
    if ('write' in step) {
      const { at, write, how, part } = step
      const open = how === 'open' && { completed: Number.POSITIVE_INFINITY, copy: undefined }
      writes.push({ ...common, copy: at, effect: write, part, isOwed: how === undefined, ...open })
    } else if ('read' in step)
      reads.push({
        ...common,
        copy: step.at,
        hasAll: step.isFresh === true,
        hasCommon,
        isFinal: false,
        shown: step.read,
      })
    else reads.push({ ...common, copy: undefined, hasAll: true, isFinal: true, shown: step.final })
  }
  return checkAvailable(writes, reads)
    .map((problem) => problem.slice(0, problem.indexOf(':')))
    .join()
}

test('an acknowledged write survives unless another may have overwritten it', () => {
  const [a, b] = [
    { at: 'S1', write: put('a') },
    { at: 'S2', write: put('b') },
  ]
  assert.equal(problemsOf(a, { final: ['a'] }), '')
  assert.equal(problemsOf(a, { final: [] }), 'write-lost')
  assert.equal(problemsOf(a, b, { final: ['b'] }), '')
  assert.equal(problemsOf(a, b, { final: ['a', 'b'] }), '')
  assert.equal(problemsOf(a, b, { final: ['a'] }), 'write-lost')
  assert.equal(problemsOf({ ...a, how: 'lost' }, { final: [] }), '')
  assert.equal(problemsOf({ ...a, how: 'open' }, { final: [] }), '')
  assert.equal(problemsOf({ ...a, how: 'open' }, { final: ['a'] }), '')
  assert.equal(problemsOf(a, { final: ['a', 'c'] }), 'phantom-value')
})

test('a remove affects only values it may have observed, never across a partition', () => {
  const a = { at: 'S1', write: put('a') }
  const parts = [1, 2].map((part) => ({ cut: 1, part }))
  const [here, there] = parts as [Part, Part]
  assert.equal(problemsOf(a, { at: 'S2', write: REMOVE }, { final: [] }), '')
  assert.equal(problemsOf({ ...a, part: here }, { at: 'S2', write: REMOVE, part: there }, { final: [] }), 'write-lost')
  assert.equal(problemsOf({ ...a, part: here }, { at: 'S2', write: REMOVE, part: here }, { final: [] }), '')
})

test('an observed and removed value never reappears', () => {
  const a = { at: 'S1', write: put('a') }
  assert.equal(problemsOf(a, { at: 'S1', write: REMOVE }, { final: ['a'] }), 'removed-returns')
  assert.equal(problemsOf(a, { at: 'S1', write: put('b') }, { final: ['a', 'b'] }), 'removed-returns')
  // The replica that accepted the remove may not have had the value.
  assert.equal(problemsOf(a, { at: 'S2', write: REMOVE }, { final: ['a'] }), '')
  const seen = { at: 'S2', read: ['a'] }
  assert.equal(problemsOf(a, seen, { at: 'S2', write: REMOVE }, { final: ['a'] }), 'removed-returns')
  assert.equal(problemsOf(a, seen, { at: 'S2', write: REMOVE, how: 'lost' }, { final: ['a'] }), '')
  // It was added once more.
  assert.equal(problemsOf(a, { at: 'S1', write: REMOVE }, { at: 'S3', write: put('a') }, { final: ['a'] }), '')
})

test('a replica shows its acknowledged writes, or concurrent ones', () => {
  const a = { at: 'S1', write: put('a') }
  const b = { at: 'S2', write: put('b') }
  assert.equal(problemsOf(a, { at: 'S1', read: [] }), 'own-write')
  assert.equal(problemsOf(a, { at: 'S2', read: [] }), '')
  assert.equal(problemsOf(a, { at: 'S2', read: [], isFresh: true }), 'stale-read')
  assert.equal(problemsOf(b, a, { at: 'S1', read: ['b'] }), 'own-write')
  assert.equal(problemsOf(a, b, { at: 'S1', read: ['b'] }), '')
  assert.equal(problemsOf(a, { at: 'S1', write: REMOVE }, { at: 'S1', read: ['a'] }), 'removed-returns')
})

test('a new replica has all converged data from its first response on', () => {
  const a = { at: 'S1', write: put('a') }
  assert.equal(problemsOf(a, 'equal', { at: 'S4', read: [] }), 'incomplete')
  assert.equal(problemsOf(a, 'equal', { at: 'S4', read: ['a'] }), '')
  assert.equal(problemsOf('equal', a, { at: 'S4', read: [] }), '')
  assert.equal(problemsOf(a, 'equal', { at: 'S2', write: REMOVE }, { at: 'S4', read: [] }), '')
  assert.equal(problemsOf({ at: 'S1', write: add(2) }, 'equal', { at: 'S4', read: 0 }), 'counter')
})

test('a counter lies between what was acknowledged and that plus what may have been added', () => {
  const [two, five] = [
    { at: 'S1', write: add(2) },
    { at: 'S2', write: add(5), how: 'open' as const },
  ]
  for (const [sum, problem] of [
    [1, 'counter'],
    [2, ''],
    [7, ''],
    [8, 'counter'],
  ] as const)
    assert.equal(problemsOf(two, five, { final: sum }), problem, String(sum))
  assert.equal(problemsOf(two, { at: 'S1', read: 0 }), 'counter')
  assert.equal(problemsOf(two, { at: 'S2', read: 0 }), '')
  assert.equal(problemsOf(two, { at: 'S1', write: add(-1) }, { final: 2 }), 'counter')
})

test('a deleted counter restarts without the increments that the delete observed', () => {
  const two = { at: 'S1', write: add(2) }
  const [here, there] = ['S1', 'S2'].map((at) => ({ at, write: REMOVE }))
  assert.ok(here && there)
  assert.equal(problemsOf(two, here, { final: 2 }), 'counter')
  assert.equal(problemsOf(two, here, two, { final: 2 }), '')
  assert.equal(problemsOf(two, here, two, { final: 0 }), 'counter')
  // The other replica may or may not have had the first increment, and its delete may also cover the second.
  for (const sum of [0, 2, 4]) assert.equal(problemsOf(two, there, two, { final: sum }), '', String(sum))
})
