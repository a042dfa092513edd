/** The commit rule, and what a commit sets off, on the state of one node. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex } from '../platform/base/index.ts'
import { appendConfig, appendData, commitTo, maybeCommit, settleProposals } from './commit.ts'
import { createFollower, createLeader, peerOf, takeSent } from './core.testkit.ts'
import { bytes } from './group.testkit.ts'
import { propose } from './proposals.ts'
import { configOf, ids } from './server.testkit.ts'

test('a leader commits what a majority has on disk, if that is of its own term', () => {
  for (const own of [4, 5, 6])
    for (const second of [0, 3, 4, 6])
      for (const third of [0, 3, 5, 6]) {
        const core = createLeader()
        appendData(core, [bytes('a'), bytes('b')])
        core.log.persistedUpTo(logIndex(own))
        peerOf(core, 2, { match: second })
        peerOf(core, 3, { match: third })
        maybeCommit(core)
        const [, median = 0] = [own, second, third].toSorted((a, b) => a - b)
        assert.equal(core.commit, median >= 4 ? median : 0, `${own} ${second} ${third}`)
      }
})

test('a follower commits nothing by counting, even as the only voter', () => {
  const core = createFollower({ config: configOf([1]) })
  maybeCommit(core)
  assert.equal(core.commit, 0)
})

test('the commit index never decreases, and never passes the end of the log', () => {
  const core = createFollower()
  for (const index of [3, 2]) commitTo(core, logIndex(index))
  assert.equal(core.commit, 3)
  assert.throws(() => commitTo(core, logIndex(4)), { invariant: 'commit-within-log', detail: 'commit 4, last 3' })
})

test('a proposal counts against the limit until it is both committed and durable, and is released once', () => {
  const indexes = [4, 5, 6, 7]
  for (const commit of indexes)
    for (const persisted of indexes) {
      const core = createLeader()
      for (const data of ['a', 'b', 'c']) propose(core, [bytes(data)])
      const eachBytes = core.uncommittedBytes / 3
      core.log.persistedUpTo(logIndex(persisted))
      commitTo(core, logIndex(commit))
      settleProposals(core)
      const open = indexes.filter((index) => index > Math.min(commit, persisted))
      assert.deepEqual(
        [core.uncommitted.map(({ last }) => last), core.uncommittedBytes],
        [open, open.length * eachBytes],
        `commit ${commit}, persisted ${persisted}`,
      )
    }
})

test('a new member counts as active until the next quorum check', () => {
  const core = createLeader()
  appendConfig(core, configOf([1, 2, 3, 4]))
  assert.equal(peerOf(core, 4).recentActive, true)
})

test('a leader leaves a joint configuration only once that is committed', () => {
  const core = createLeader()
  const index = appendConfig(core, { ...configOf([1, 4, 5]), votersOutgoing: ids(1, 2, 3), autoLeave: true })
  commitTo(core, logIndex(index - 1))
  assert.equal(core.log.configIndex, index)
  commitTo(core, index)
  assert.deepEqual([core.log.configIndex, core.log.config], [index + 1, configOf([1, 4, 5])])
})

test('once its removal commits, a leader transfers to the first of the most up-to-date voters', () => {
  // The match indexes of the learner 2 and of the voters 3, 4 and 5.
  const cases = [
    { matches: [5, 4, 3, 2], successor: 3 },
    { matches: [5, 2, 4, 3], successor: 4 },
    { matches: [0, 2, 3, 4], successor: 5 },
    { matches: [5, 4, 5, 5], successor: 4 },
  ]
  for (const { matches, successor } of cases) {
    const core = createLeader({ config: configOf([1, 3, 4, 5], [2]) })
    const index = appendConfig(core, configOf([3, 4, 5], [2]))
    for (const [i, match] of matches.entries()) peerOf(core, i + 2, { match })
    commitTo(core, logIndex(index - 1))
    assert.equal(core.role, 'leader')
    commitTo(core, index)
    const targets = takeSent(core).flatMap(({ type, to }) => (type === 'timeoutNow' ? [to] : []))
    assert.deepEqual([core.role, targets], ['follower', ids(successor)], matches.join())
  }
})
