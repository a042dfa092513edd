import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runSteps } from './steps.ts'

test('a run resumes with the steps that have not passed, and starts over once all have', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-steps-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const run = (revision: string, passes: (name: string) => boolean) => {
    const ran: string[] = []
    const lines: string[] = []
    const steps = ['a', 'b', 'c', 'd'].map((name) => ({ name, run: () => ran.push(name) > 0 && passes(name) }))
    const failed = runSteps(steps, (line) => lines.push(line), { file: join(directory, 'cache', 'journal'), revision })
    return { ran: ran.join(''), failed, lines }
  }
  assert.throws(() => run('one', (name) => (name === 'd' ? assert.fail('interrupted') : name !== 'b')), /interrupted/)

  const second = run('two', (name) => name !== 'b')
  assert.deepEqual([second.ran, second.failed], ['bd', ['b']])

  const third = run('three', () => true)
  assert.deepEqual([third.ran, third.failed], ['b', []])
  assert.ok(third.lines.includes('a: passed in an earlier run, at one'))
  assert.ok(third.lines.includes('d: passed in an earlier run, at two'))

  assert.equal(run('three', () => true).ran, 'abcd')
})
