import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, type MemberId, type Term } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { createCommitNotices, NOTICE_DELAY_MS, type CommitNotices } from './commit-notices.ts'

const LEADER = 1n as MemberId
const A = 2n as MemberId
const B = 3n as MemberId
const between = { from: LEADER, term: 1 as Term }

type Scene = {
  readonly notices: CommitNotices
  readonly sent: string[]
  readonly pass: (ms: number) => void
  readonly tell: (commit: number) => void
}

function createScene(): Scene {
  const simulation = createSimulation({ seed: 1 })
  const { clock } = simulation.process('S1').world
  const sent: string[] = []
  const notices = createCommitNotices(clock, ({ to, commit }) => void sent.push(`${to}:${commit}`))
  return {
    notices,
    sent,
    pass: (ms) => void simulation.run({ untilMs: simulation.nowMs + ms }),
    tell(commit) {
      for (const to of [A, B]) notices.add({ type: 'commit', ...between, to, commit: logIndex(commit) })
      notices.flush()
    },
  }
}

test('a commit notice waits briefly for an append that supersedes it', () => {
  const { notices, sent, pass, tell } = createScene()
  tell(5)
  assert.deepEqual(sent, [])
  const append = {
    type: 'append',
    ...between,
    to: A,
    prevIndex: logIndex(5),
    prevTerm: 1 as Term,
    entries: [],
  } as const
  notices.onAppend({ ...append, commit: logIndex(5) })
  pass(NOTICE_DELAY_MS + 1)
  assert.deepEqual(sent, ['3:5'])
  tell(7)
  // An append that was made earlier has a lower commit index, so it replaces no notice.
  notices.onAppend({ ...append, commit: logIndex(6) })
  pass(NOTICE_DELAY_MS + 1)
  assert.deepEqual(sent, ['3:5', '2:7', '3:7'])
})

test('a follower with waiting clients is notified at once, until it has been idle for a while', () => {
  const { notices, sent, pass, tell } = createScene()
  notices.expedite(B, 50)
  tell(5)
  assert.deepEqual(sent, ['3:5'])
  pass(50)
  assert.deepEqual(sent, ['3:5', '2:5'])
  tell(6)
  assert.deepEqual(sent, ['3:5', '2:5'])
  notices.close()
  pass(NOTICE_DELAY_MS + 1)
  assert.deepEqual(sent, ['3:5', '2:5'])
})
