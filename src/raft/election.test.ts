/** The rules of elections as tables, on the state of one node: who campaigns, who gets a vote, and who gives way. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, term } from '../platform/base/index.ts'
import { appendConfig } from './commit.ts'
import { createFollower, createLeader, member, NOW_MS, peerOf, takeSent } from './core.testkit.ts'
import type { Core, MessageOf } from './core.ts'
import {
  campaign,
  campaignIfSoleVoter,
  checkQuorum,
  ignoresVote,
  mayCampaign,
  onCampaign,
  onLeaderLost,
  onTimeoutNow,
  onVote,
  onVoteReply,
  voteForSelf,
} from './election.ts'
import { configOf, ids } from './server.testkit.ts'

type VoteFields = { from?: number; term?: number; lastTerm?: number; lastIndex?: number; transfer?: boolean }

/** By default from member 3, whose log equals the receiver's. */
const request = (preVote: boolean, fields: VoteFields = {}): MessageOf<'vote'> => ({
  type: 'vote',
  from: member(fields.from ?? 3),
  to: member(1),
  term: term(fields.term ?? (preVote ? 3 : 2)),
  preVote,
  transfer: fields.transfer ?? false,
  lastTerm: term(fields.lastTerm ?? 2),
  lastIndex: logIndex(fields.lastIndex ?? 3),
})

function reply(core: Core, from: number, inTerm: number, preVote: boolean, granted: boolean): void {
  onVoteReply(core, { type: 'voteReply', from: member(from), to: core.id, term: term(inTerm), preVote, granted })
}

test('a voter campaigns until its removal is committed', () => {
  const [voter, learner] = [configOf([1, 2, 3]), configOf([2, 3], [1])]
  for (const before of [voter, learner])
    for (const after of [voter, learner])
      for (const commit of [3, 4]) {
        const core = createFollower({ config: before })
        appendConfig(core, after)
        core.commit = logIndex(commit)
        const expected = after === voter || (before === voter && commit === 3)
        assert.equal(mayCampaign(core), expected)
        campaign(core, 'vote')
        assert.equal(core.role, expected ? 'candidate' : 'follower')
      }
})

test('a campaign asks the other voters, and a real one waits for the disk', () => {
  for (const kind of ['preVote', 'vote', 'transfer'] as const) {
    const core = createFollower({ config: configOf([1, 2, 3], [4]) })
    core.leader = member(2)
    core.forwarded.set(1, 77)
    core.votes.set(member(2), true)
    core.now += 10
    campaign(core, kind)
    const preVote = kind === 'preVote'
    const requests = ids(2, 3).map((to) =>
      Object.assign(request(preVote, { from: 1, term: 3, transfer: kind === 'transfer' }), { to }),
    )
    assert.deepEqual([core.messages, core.messagesAfterPersist], preVote ? [requests, []] : [[], requests])
    assert.deepEqual(
      [core.role, core.term, core.vote, [...core.votes.keys()]],
      preVote ? ['preCandidate', 2, undefined, ids(1)] : ['candidate', 3, core.id, []],
    )
    assert.deepEqual([core.leader, core.changed, core.readsRefused], [undefined, true, [77]])
    assert.equal(core.electionDeadline, core.now + 1_500)
  }
})

test('a leader, a grantor of a lease and a server with a pending snapshot do not campaign', () => {
  const leader = createLeader()
  for (const handle of [onCampaign, onTimeoutNow]) handle(leader)
  assert.deepEqual([leader.role, leader.term], ['leader', 3])
  assert.throws(() => campaign(leader, 'vote'), { invariant: 'leader-campaigns-not' })

  const roleAfter = (changes: Partial<Core>, preVote = true): string => {
    const core = Object.assign(createFollower({ options: { preVote } }), changes)
    onCampaign(core)
    return core.role
  }
  assert.deepEqual([roleAfter({}), roleAfter({}, false)], ['preCandidate', 'candidate'])
  assert.equal(roleAfter({ leaseGrantedUntil: NOW_MS + 1 }), 'follower')
  assert.equal(roleAfter({ snapshot: leader.log.base }), 'follower')
})

test('a sole voter wins its own pre-vote, and the target of a transfer skips it', () => {
  const sole = createFollower({ config: configOf([1]) })
  onCampaign(sole)
  const target = createFollower()
  onTimeoutNow(target)
  assert.deepEqual([sole.role, target.role], ['candidate', 'candidate'])
  const isTransfer = takeSent(target).map((sent) => sent.type === 'vote' && sent.transfer)
  assert.deepEqual(isTransfer, [true, true])
})

test('only the first reply of each voter to the present campaign counts', () => {
  // A reply is its sender, its term, whether it answers a pre-vote, and whether it grants.
  const cases: readonly (readonly ['preVote' | 'vote', string, ...[number, number, boolean, boolean][]])[] = [
    ['preVote', 'candidate', [2, 3, true, true]],
    ['preVote', 'preCandidate', [2, 2, true, true]],
    ['preVote', 'preCandidate', [2, 4, true, true]],
    ['preVote', 'preCandidate', [2, 2, false, true]],
    ['preVote', 'preCandidate', [2, 2, true, false], [2, 3, true, true]],
    ['preVote', 'follower', [2, 2, true, false], [3, 2, true, false]],
    ['vote', 'leader', [2, 3, false, true]],
    ['vote', 'candidate', [2, 4, true, true]],
    ['vote', 'candidate', [2, 3, false, false], [2, 3, false, true]],
    ['vote', 'follower', [2, 3, false, false], [3, 3, false, false]],
  ]
  for (const [kind, role, ...replies] of cases) {
    const core = createFollower()
    campaign(core, kind)
    if (kind === 'vote') voteForSelf(core)
    for (const fields of replies) reply(core, ...fields)
    assert.equal(core.role, role, `${kind} ${replies.join(' ')}`)
  }
})

test('a new leader announces itself, may hold a lease again, and counts no follower as active yet', () => {
  const core = createFollower()
  campaign(core, 'vote')
  voteForSelf(core)
  takeSent(core)
  Object.assign(core, { changed: false, isLeaseVoid: true })
  reply(core, 2, 3, false, true)
  assert.deepEqual([core.leader, core.changed, core.isLeaseVoid, core.votes.size], [core.id, true, false, 0])
  assert.deepEqual([core.quorumDeadline, peerOf(core, 2).recentActive], [NOW_MS + 1_000, false])
  assert.equal(takeSent(core).filter(({ type }) => type === 'heartbeat').length, 2)
  const follower = createFollower({ config: configOf([1]) })
  assert.throws(() => voteForSelf(follower), { invariant: 'leaders-were-candidates' })
})

test('requests are ignored during a lease, and with CheckQuorum while a leader is known, except in a transfer', () => {
  // Whether a request is ignored with CheckQuorum, and without.
  const cases: readonly (readonly [Partial<Core>, boolean, boolean])[] = [
    [{}, false, false],
    [{ leaderContactMs: NOW_MS - 999 }, true, false],
    [{ leaderContactMs: NOW_MS - 1_000 }, false, false],
    [{ role: 'leader' }, true, false],
    [{ leaseGrantedUntil: NOW_MS + 1 }, true, true],
  ]
  for (const [changes, ...expected] of cases) {
    const cores = [true, false].map((isOn) =>
      Object.assign(createFollower({ options: { checkQuorum: isOn } }), changes),
    )
    const ignored = (transfer: boolean): boolean[] =>
      cores.map((core) => ignoresVote(core, request(false, { transfer })))
    assert.deepEqual([ignored(false), ignored(true)], [expected, [false, false]], JSON.stringify(changes))
  }
})

/** The last term and index of a candidate's log, and whether that is as up to date as the receiver's. */
const LOGS = [
  [1, 9, false],
  [2, 2, false],
  [2, 3, true],
  [2, 4, true],
  [3, 1, true],
] as const

test('a vote goes to one up-to-date candidate in a term without a leader, and is sent once durable', () => {
  const voters: readonly (readonly [Partial<Core>, boolean])[] = [
    [{}, true],
    [{ vote: member(3) }, true],
    [{ vote: member(2) }, false],
    [{ leader: member(2) }, false],
  ]
  for (const [changes, isFree] of voters)
    for (const [lastTerm, lastIndex, isUpToDate] of LOGS) {
      const core = Object.assign(createFollower(), changes, { electionDeadline: 0 })
      onVote(core, request(false, { lastTerm, lastIndex }))
      const granted = isFree && isUpToDate
      const answer = { type: 'voteReply', from: core.id, to: member(3), term: 2, preVote: false, granted }
      assert.deepEqual([core.messages, core.messagesAfterPersist], [[], [answer]])
      assert.deepEqual([core.vote, core.electionDeadline], granted ? [member(3), NOW_MS + 1_500] : [changes.vote, 0])
    }
})

test('a pre-vote goes to any up-to-date candidate for a later term, and a refusal waits for the term to be durable', () => {
  for (const inTerm of [2, 3])
    for (const durableTerm of [term(1), term(2)])
      for (const [lastTerm, lastIndex, isUpToDate] of LOGS) {
        const core = Object.assign(createFollower(), { vote: member(2), durableTerm })
        onVote(core, request(true, { term: inTerm, lastTerm, lastIndex }))
        const granted = inTerm === 3 && isUpToDate
        const answer = {
          type: 'voteReply',
          from: core.id,
          to: member(3),
          term: granted ? 3 : 2,
          preVote: true,
          granted,
        }
        const isAtOnce = granted || durableTerm === 2
        assert.deepEqual([core.messages, core.messagesAfterPersist], isAtOnce ? [[answer], []] : [[], [answer]])
        assert.deepEqual([core.role, core.term, core.vote], ['follower', 2, member(2)])
      }
})

test('a follower that refuses a pre-vote only for its short log campaigns in its place', () => {
  const cases: readonly (readonly [string, Partial<Core>, VoteFields, boolean])[] = [
    ['preCandidate', {}, { lastIndex: 2 }, true],
    ['follower', {}, { lastIndex: 2 }, false],
    ['follower', {}, { lastIndex: 2, term: 2 }, true],
    ['follower', {}, {}, true],
    ['follower', { leader: undefined }, { lastIndex: 2 }, true],
    ['leader', { role: 'leader' }, { lastIndex: 2 }, true],
  ]
  for (const [role, changes, fields, hasCheckQuorum] of cases) {
    const core = createFollower({ options: { checkQuorum: hasCheckQuorum } })
    Object.assign(core, { leader: member(2) }, changes)
    onVote(core, request(true, fields))
    assert.deepEqual([core.role, core.isSubstituteCandidate], [role, role === 'preCandidate'])
  }
})

test('a pre-candidate gives way to a better log, then to a lower id, if it is a substitute or breaks ties', () => {
  const rivals: readonly (readonly [VoteFields, boolean])[] = [
    [{ from: 1 }, true],
    [{ from: 3 }, false],
    [{ from: 3, lastIndex: 4 }, true],
    [{ from: 3, lastTerm: 3 }, true],
    [{ from: 1, lastIndex: 2 }, false],
  ]
  for (const [fields, isBetter] of rivals)
    for (const kind of ['preVote', 'vote'] as const)
      for (const reason of ['substitute', 'ties', 'none']) {
        const core = createFollower({ options: { id: member(2), breakPreVoteTies: reason === 'ties' } })
        // Having been a substitute in an earlier campaign is no reason.
        core.isSubstituteCandidate = true
        campaign(core, kind)
        if (reason === 'substitute') core.isSubstituteCandidate = true
        onVote(core, request(true, { ...fields, term: core.term + 1 }))
        const givesWay = isBetter && kind === 'preVote' && reason !== 'none'
        assert.equal(core.role === 'follower', givesWay, `${JSON.stringify(fields)} ${kind} ${reason}`)
      }
})

test('the loss of the leader brings forward only the election of a voter that had one', () => {
  const waitAfterLoss = (name: number, leader: number | undefined): number => {
    const core = createFollower({ config: configOf([1, 2, 3], [4]), options: { id: member(name) } })
    core.leader = leader === undefined ? undefined : member(leader)
    onLeaderLost(core, 100)
    return Math.round(core.electionDeadline - NOW_MS)
  }
  assert.deepEqual([waitAfterLoss(1, 2), waitAfterLoss(3, 2)], [10, 110])
  assert.deepEqual([waitAfterLoss(4, 2), waitAfterLoss(1, undefined)], [1_500, 1_500])
})

test('a leader needs answers from a quorum of voters in each election timeout', () => {
  const roles = [[], [4], [2], [2, 3]].map((answering) => {
    const core = createLeader({ config: configOf([1, 2, 3], [4]) })
    for (const name of answering) peerOf(core, name, { recentActive: true })
    core.now += 1_000
    checkQuorum(core)
    assert.equal(core.quorumDeadline, core.now + 1_000)
    const { role } = core
    checkQuorum(core)
    assert.equal(core.role, 'follower')
    return role
  })
  assert.deepEqual(roles, ['follower', 'follower', 'leader', 'leader'])
})

test('only the sole voter of a committed configuration campaigns without waiting', () => {
  const cases = [
    [configOf([1], [2]), 4, 0],
    [configOf([1]), 3, 1_500],
    [configOf([1, 2]), 4, 1_500],
    [configOf([2], [1]), 4, 1_500],
    [{ ...configOf([1]), votersOutgoing: ids(1, 2, 3) }, 4, 1_500],
  ] as const
  for (const [config, commit, waitMs] of cases) {
    const core = createFollower()
    appendConfig(core, config)
    core.commit = logIndex(commit)
    campaignIfSoleVoter(core)
    assert.equal(core.electionDeadline - NOW_MS, waitMs)
  }
})
