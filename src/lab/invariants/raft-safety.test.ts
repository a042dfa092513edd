import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, memberId, term } from '../../platform/base/index.ts'
import type { HardState, RaftStart, Ready } from '../../raft/index.ts'
import { createRaftInvariants } from './raft-safety.ts'

const SELF = memberId(1n)
const OTHERS = [memberId(2n), memberId(3n)] as const
const CONFIG = {
  voters: [SELF, ...OTHERS],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const ZERO = logIndex(0)
const NO_VOTE: HardState = { term: term(1), vote: undefined, commit: ZERO }

function startWith(hardState: HardState): RaftStart {
  const snapshot = { index: ZERO, term: term(0), config: CONFIG }
  return { hardState, snapshot, configEntries: [], termRuns: [], lastIndex: ZERO, applied: ZERO }
}

/** A Ready that grants a vote in term 2. */
function voteFor(to: (typeof OTHERS)[number]): Ready {
  const vote = { type: 'voteReply', from: SELF, to, term: term(2), preVote: false, granted: true } as const
  return {
    number: 1,
    messages: [],
    snapshot: undefined,
    entries: [],
    committed: undefined,
    entriesWanted: [],
    reads: [],
    readsRefused: [],
    change: undefined,
    hardState: { term: term(2), vote: to, commit: ZERO },
    messagesAfterPersist: [vote],
  }
}

/** Votes, crashes, restarts with `found` on disk, and votes for another candidate. Returns the violations. */
function votesTwice(isPersisted: boolean, found: HardState): readonly string[] {
  const problems: string[] = []
  const inside = createRaftInvariants((problem) => problems.push(problem))
  const standing = { role: 'follower', term: term(2), commit: ZERO, config: CONFIG, configIndex: ZERO } as const
  const full = { ...standing, id: SELF, leader: undefined, vote: undefined, applied: ZERO, persisted: ZERO }
  const now = { ...full, firstIndex: logIndex(1), lastIndex: ZERO }
  const first = inside.observer('S1')
  first.started(SELF, startWith(NO_VOTE))
  first.ready(voteFor(OTHERS[0]), now)
  if (isPersisted) first.persisted(1)
  const second = inside.observer('S1')
  second.started(SELF, startWith(found))
  second.ready(voteFor(OTHERS[1]), now)
  return problems
}

test('a vote lost before it was persisted does not make the next one a double vote', () => {
  assert.deepEqual(votesTwice(false, NO_VOTE), [])
})

test('a persisted vote is binding after a crash, whether or not it was reported durable', () => {
  const onDisk: HardState = { term: term(2), vote: OTHERS[0], commit: ZERO }
  for (const isPersisted of [false, true])
    assert.match(votesTwice(isPersisted, onDisk).join('\n'), /^raft votes: S1 votes in term 2 for 3, after 2$/)
})

test('a lost durable vote is detected at restart and at the next vote', () => {
  const told = votesTwice(true, NO_VOTE).join('\n')
  assert.match(told, /raft durability: S1 starts with .* its disk had/)
  assert.match(told, /raft votes: S1 votes in term 2 for 3, after 2/)
})
