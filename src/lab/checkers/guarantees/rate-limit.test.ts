/** Tests the rate limit checker on hand-written calls. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLimit, type LimitedCall, type LimitKind } from './rate-limit.ts'

/** Each call takes 10 ms. `+`: admitted, `-`: denied, `?`: unknown. */
function problemsOf(
  kind: LimitKind,
  calls: readonly (readonly [atMs: number, answer: '+' | '-' | '?'])[],
  clockErrorMs?: number,
): string {
  const seen = calls.map(([atMs, answer], i): LimitedCall => ({
    by: `c${i}`,
    beganMs: atMs,
    endedMs: atMs + 10,
    allowed: answer === '?' ? undefined : answer === '+',
  }))
  return checkLimit({ kind, limit: 2, windowMs: 1_000 }, seen, clockErrorMs)
    .map((problem) => problem.slice(0, problem.indexOf(':')))
    .join()
}

test('no window admits more than the limit, or denies a call below it', () => {
  const full = [
    [100, '+'],
    [200, '+'],
    [300, '-'],
  ] as const
  assert.equal(problemsOf('fixed', [...full, [1_100, '+'], [1_200, '+']]), '')
  assert.equal(problemsOf('fixed', [...full, [400, '+']]), 'limit-over')
  assert.equal(problemsOf('fixed', [...full, [1_100, '-']]), 'limit-early')
  assert.equal(problemsOf('sliding', [...full, [1_100, '-']]), '')
  assert.equal(problemsOf('sliding', [...full, [2_100, '-']]), 'limit-early')
  // The end of one window and the beginning of the next are within the length of one.
  const across = [
    [700, '+'],
    [900, '+'],
    [1_100, '+'],
  ] as const
  assert.deepEqual([problemsOf('fixed', across), problemsOf('sliding', across)], ['', 'limit-over'])
})

test('an unknown outcome may count either way, and a call across windows in either', () => {
  assert.equal(
    problemsOf('fixed', [
      [100, '+'],
      [200, '?'],
      [300, '-'],
    ]),
    '',
  )
  assert.equal(
    problemsOf('fixed', [
      [100, '+'],
      [200, '?'],
      [300, '+'],
    ]),
    '',
  )
  assert.equal(
    problemsOf('fixed', [
      [100, '+'],
      [200, '+'],
      [995, '+'],
    ]),
    '',
  )
  assert.equal(
    problemsOf('fixed', [
      [995, '+'],
      [1_100, '+'],
      [1_200, '-'],
    ]),
    '',
  )
})

test('a call within the clock error of a boundary may count in either window, and no other call', () => {
  const calls = (...words: string[]) => words.map((word) => [parseInt(word), word.at(-1) as '+' | '-'] as const)
  for (const [kind, seen, problem] of [
    ['fixed', calls('100+', '200+', '1002-'), 'limit-early'],
    ['fixed', calls('1002+', '1100+', '1200+'), 'limit-over'],
    ['fixed', calls('100+', '200+', '988+'), 'limit-over'],
    ['sliding', calls('988+', '988+', '2002-'), 'limit-early'],
    ['bucket', calls('100+', '101+', '586+'), 'limit-over'],
  ] as const) {
    assert.equal(problemsOf(kind, seen, 1), problem, `${kind} ${seen.join(' ')}`)
    assert.equal(problemsOf(kind, seen, 3), '', `${kind} ${seen.join(' ')}`)
  }
})

test('a token bucket admits its capacity at once, then the refill', () => {
  assert.equal(
    problemsOf('bucket', [
      [100, '+'],
      [110, '+'],
      [120, '-'],
      [610, '+'],
      [1_110, '+'],
    ]),
    '',
  )
  assert.equal(
    problemsOf('bucket', [
      [100, '+'],
      [110, '+'],
      [300, '+'],
    ]),
    'limit-over',
  )
  assert.equal(
    problemsOf('bucket', [
      [100, '+'],
      [110, '+'],
      [1_300, '-'],
    ]),
    'limit-early',
  )
})
