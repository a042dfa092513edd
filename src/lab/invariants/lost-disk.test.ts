import assert from 'node:assert/strict'
import { test } from 'node:test'
import { observeLostDisk } from './lost-disk.ts'

function isViolation(vote: { preVote: boolean; term: number }): boolean {
  let isReported = false
  const observer = observeLostDisk('S1', () => void (isReported = true))
  const messages = [{ type: 'voteReply', granted: true, to: 2n, ...vote }]
  observer.ready({ messages, messagesAfterPersist: [] } as never, { role: 'follower', term: 1 } as never)
  return isReported
}

test('a server that lost its disk may grant only a pre-vote for the first election', () => {
  assert.equal(isViolation({ preVote: true, term: 2 }), false)
  assert.equal(isViolation({ preVote: true, term: 3 }), true)
  assert.equal(isViolation({ preVote: false, term: 2 }), true)
})
