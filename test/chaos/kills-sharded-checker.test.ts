/** The sharded kill test's checker must detect each kind of violation, with no false positives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createShardedChecker, type ShardedChecker } from './kills-sharded-checker.ts'

function violationsOf(scenario: (checker: ShardedChecker) => void): readonly string[] {
  const checker = createShardedChecker()
  checker.write('a/1', 'one')('done')
  checker.write('a/1', 'two')('done')
  scenario(checker)
  return checker.problems.map((problem) => problem.replace(/:.*/, ''))
}
const ONE = { version: 1, value: 'one' }
const TWO = { version: 2, value: 'two' }

test('correct reads pass, including during a write and after a delete', () => {
  const found = violationsOf((checker) => {
    checker.read('r', 'a/1')(TWO)
    checker.read('r', 'a/2')(undefined)
    const early = checker.read('r', 'a/1')
    const end = checker.write('a/1', 'three')
    const late = checker.read('r', 'a/1')
    late({ version: 3, value: 'three' })
    early(TWO)
    end('unknown')
    checker.write('a/2', 'x')('done')
    checker.write('a/2', undefined)('done')
    checker.read('r', 'a/2')(undefined)
    for (const shown of [ONE, TWO]) checker.watched('a/1', shown)
    assert.deepEqual(checker.untold(), ['a/2'])
    checker.watched('a/2', { version: 1, value: 'x' })
    checker.watched('a/2', undefined)
    assert.deepEqual(checker.untold(), [])
  })
  assert.deepEqual(found, [])
})

test('no event is due for the delete of a key whose puts were all refused', () => {
  const checker = createShardedChecker()
  checker.write('a/1', 'one')('refused')
  checker.write('a/1', undefined)('done')
  checker.write('a/2', 'one')('done')
  checker.watched('a/2', ONE)
  checker.write('a/2', 'two')('refused')
  checker.write('a/2', undefined)('done')
  assert.deepEqual(checker.untold(), ['a/2'])
})

test('each kind of violation is detected', () => {
  assert.deepEqual(
    violationsOf((checker) => checker.read('r', 'a/1')(ONE)),
    ['stale'],
  )
  assert.deepEqual(
    violationsOf((checker) => checker.read('r', 'a/1')(undefined)),
    ['lost'],
  )
  assert.deepEqual(
    violationsOf((checker) => checker.read('r', 'a/1')({ version: 3, value: 'two' })),
    ['repeated'],
  )
  assert.deepEqual(
    violationsOf((checker) => {
      const end = checker.write('a/1', 'three')
      checker.read('r', 'a/1')({ version: 3, value: 'three' })
      checker.read('r', 'a/1')(TWO)
      end('refused')
    }),
    ['stale', 'refused'],
  )
  assert.deepEqual(
    violationsOf((checker) => {
      checker.write('a/1', undefined)('done')
      checker.read('r', 'a/1')(TWO)
    }),
    ['stale'],
  )
})

test('a watch may neither skip nor repeat a change, unless it restarts', () => {
  assert.deepEqual(
    violationsOf((checker) => checker.watched('a/1', TWO)),
    ['watch'],
  )
  assert.deepEqual(
    violationsOf((checker) => {
      checker.watched('a/1', ONE)
      checker.watched('a/1', ONE)
    }),
    ['watch'],
  )
  assert.deepEqual(
    violationsOf((checker) => {
      checker.watched('a/1', ONE)
      checker.watchesAnew()
      checker.watched('a/1', ONE)
      checker.watched('a/1', TWO)
    }),
    [],
  )
})
