/** The sharded kill test's checker must detect each kind of violation, with no false positives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WideJudge } from './kills-wide-judge.ts'
import { createWideJudge } from './kills-wide-judge.ts'

function judged(story: (judge: WideJudge) => void): readonly string[] {
  const judge = createWideJudge()
  judge.write('a/1', 'one')('done')
  judge.write('a/1', 'two')('done')
  story(judge)
  return judge.problems.map((problem) => problem.replace(/:.*/, ''))
}
const ONE = { version: 1, value: 'one' }
const TWO = { version: 2, value: 'two' }

test('correct reads pass, including during a write and after a delete', () => {
  const found = judged((judge) => {
    judge.read('r', 'a/1')(TWO)
    judge.read('r', 'a/2')(undefined)
    const early = judge.read('r', 'a/1')
    const end = judge.write('a/1', 'three')
    const late = judge.read('r', 'a/1')
    late({ version: 3, value: 'three' })
    early(TWO)
    end('unknown')
    judge.write('a/2', 'x')('done')
    judge.write('a/2', undefined)('done')
    judge.read('r', 'a/2')(undefined)
    for (const shown of [ONE, TWO]) judge.watched('a/1', shown)
    assert.deepEqual(judge.untold(), ['a/2'])
    judge.watched('a/2', { version: 1, value: 'x' })
    judge.watched('a/2', undefined)
    assert.deepEqual(judge.untold(), [])
  })
  assert.deepEqual(found, [])
})

test('each kind of violation is detected', () => {
  assert.deepEqual(
    judged((judge) => judge.read('r', 'a/1')(ONE)),
    ['stale'],
  )
  assert.deepEqual(
    judged((judge) => judge.read('r', 'a/1')(undefined)),
    ['lost'],
  )
  assert.deepEqual(
    judged((judge) => judge.read('r', 'a/1')({ version: 3, value: 'two' })),
    ['repeated'],
  )
  assert.deepEqual(
    judged((judge) => {
      const end = judge.write('a/1', 'three')
      judge.read('r', 'a/1')({ version: 3, value: 'three' })
      judge.read('r', 'a/1')(TWO)
      end('refused')
    }),
    ['stale', 'refused'],
  )
  assert.deepEqual(
    judged((judge) => {
      judge.write('a/1', undefined)('done')
      judge.read('r', 'a/1')(TWO)
    }),
    ['stale'],
  )
})

test('a watch may neither skip nor repeat a change, unless it restarts', () => {
  assert.deepEqual(
    judged((judge) => judge.watched('a/1', TWO)),
    ['watch'],
  )
  assert.deepEqual(
    judged((judge) => {
      judge.watched('a/1', ONE)
      judge.watched('a/1', ONE)
    }),
    ['watch'],
  )
  assert.deepEqual(
    judged((judge) => {
      judge.watched('a/1', ONE)
      judge.watchesAnew()
      judge.watched('a/1', ONE)
      judge.watched('a/1', TWO)
    }),
    [],
  )
})
