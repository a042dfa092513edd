import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRaftModel } from './raft-model.ts'
import { checkLeaderCompleteness } from './raft-elections.ts'

/** Returns the violations when a server becomes leader in `term` without an entry committed in term 3. */
function told(term: number): readonly string[] {
  const problems: string[] = []
  const facts = createRaftModel()
  facts.committed.set(2, { term: 1, digest: 7, inTerm: 3 })
  facts.highestCommitted = 2
  const server = { name: 'S1', base: 0, log: new Map([[1, { term: 1, digest: 5 }]]) }
  // The check reads only these fields.
  const seen = { server, ready: { change: { role: 'leader' } }, now: { role: 'leader', term } }
  checkLeaderCompleteness(facts, seen as unknown as Parameters<typeof checkLeaderCompleteness>[1], (_, what) =>
    problems.push(what),
  )
  return problems
}

test('a leader needs the commits of earlier terms, but not those of later ones', () => {
  assert.deepEqual(told(4), ['S1 leads in term 4 without entry 2 of 1'])
  assert.deepEqual(told(2), [])
})
