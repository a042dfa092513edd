/** What a leader sends to a follower in each state of its progress, as tables on the state of one node. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, term } from '../platform/base/index.ts'
import { appendConfig } from './commit.ts'
import { createFollower, createLeader, member, NOW_MS, peerOf, takeSent } from './core.testkit.ts'
import type { Core } from './core.ts'
import { bytes } from './group.testkit.ts'
import type { Progress } from './progress.ts'
import { propose } from './proposals.ts'
import {
  broadcastCommit,
  broadcastHeartbeat,
  onEntriesRead,
  onReachable,
  onSnapshotSent,
  onUnreachable,
  replicate,
  sendAppends,
  sendEmptyAppend,
  updatePeers,
} from './replication.ts'
import { configOf, ids } from './server.testkit.ts'
import type { Entry, RaftOptions } from './types.ts'

type PeerChanges = Parameters<typeof peerOf>[2]

const SECOND = member(2)
const STRANGER = member(9)
/** With its overhead, each of the entries 5 to 7 has this size. */
const ENTRY_BYTES = 20
const REPLICATE = { state: 'replicate' } as const

/**
 * A leader with one follower, which has answered lately. The log is compacted up to 2, entry 3 is only on disk, and 4
 * to 7 are in memory, of which two fit into an append. The commit index is 5.
 */
function leading(changes: PeerChanges, options: Partial<RaftOptions> = {}): { core: Core; peer: Progress } {
  const core = createLeader({ config: configOf([1, 2]), options: { maxAppendBytes: 2 * ENTRY_BYTES, ...options } })
  propose(core, ['five', 'six.', 'last'].map(bytes))
  core.log.compact(logIndex(2))
  core.log.evict(3)
  core.commit = logIndex(5)
  return { core, peer: peerOf(core, 2, { recentActive: true, ...changes }) }
}

/** The messages and disk reads since the last call, and then the follower's state and next index. */
function outcomeOf(core: Core, peer: Progress): string {
  const sent = takeSent(core).map((message) => {
    if (message.type === 'append') return `append ${message.prevIndex}+${message.entries.length}`
    return 'commit' in message ? `${message.type} ${message.commit}` : message.type
  })
  const reads = core.entriesWanted.splice(0).map(({ from, through }) => `read ${from}-${through}`)
  return [...sent, ...reads, `${peer.state} ${peer.next}${peer.probeSent ? ' paused' : ''}`].join(', ')
}

test('a follower is tracked from when it is added until its removal is committed', () => {
  const core = createLeader()
  const known = peerOf(core, 2)
  core.commit = logIndex(4)
  const index = appendConfig(core, configOf([1, 2], [4]))
  assert.deepEqual([...core.progress.keys()], ids(2, 3, 4))
  assert.equal(peerOf(core, 4).next, index + 1)
  core.commit = index
  updatePeers(core, true)
  assert.deepEqual([...core.progress.keys()], ids(2, 4))
  assert.equal(peerOf(core, 2), known)
})

test('a follower is sent what it lacks, once, as far as its progress allows', () => {
  const cases: readonly (readonly [PeerChanges, string])[] = [
    [{ next: 5 }, 'append 4+2, probe 5 paused'],
    [{ next: 7 }, 'append 6+1, probe 7 paused'],
    [{ next: 8 }, 'append 7+0, probe 8 paused'],
    [{ next: 3 }, 'read 3-7, probe 3'],
    [{ next: 2 }, 'snapshot, snapshot 2'],
    [{ next: 2, recentActive: false }, 'probe 2'],
    [{ next: 5, state: 'snapshot' }, 'snapshot 5'],
    [{ ...REPLICATE, next: 5 }, 'append 4+2, append 6+1, replicate 8'],
    [{ ...REPLICATE, next: 7, match: 6 }, 'append 6+1, replicate 8'],
    [{ ...REPLICATE, next: 8, match: 5 }, 'commit 5, replicate 8'],
    [{ ...REPLICATE, next: 8, match: 4 }, 'replicate 8'],
    [{ ...REPLICATE, next: 8, match: 7, sentCommit: 5 }, 'replicate 8'],
  ]
  for (const [changes, expected] of cases) {
    const { core, peer } = leading(changes)
    sendAppends(core, peer)
    sendAppends(core, peer)
    assert.equal(outcomeOf(core, peer), expected)
  }
})

test('appends in flight are recorded for flow control, loss detection and lazy replication', () => {
  const { core, peer } = leading({ ...REPLICATE, next: 5 }, { maxInflightBytes: 2 * ENTRY_BYTES })
  sendAppends(core, peer)
  assert.deepEqual(peer.inflight, [{ last: 6, sizeBytes: 2 * ENTRY_BYTES, sentMs: NOW_MS }])
  assert.deepEqual([peer.inflightBytes, peer.movedAt], [2 * ENTRY_BYTES, NOW_MS])
  assert.deepEqual([peer.sentMs, peer.sentBytes], [-Infinity, 0])
  // Later appends must not postpone the check whether the first one was lost.
  peer.inflightBytes = 0
  core.now += 10
  sendAppends(core, peer)
  assert.deepEqual([peer.movedAt, peer.sentMs, peer.sentBytes], [NOW_MS, core.now, 3 * ENTRY_BYTES])
})

test('the commit of a membership change reaches a follower without waiting for its acknowledgement', () => {
  const cases: readonly (readonly [PeerChanges, string])[] = [
    [{ ...REPLICATE, next: 8, match: 4 }, 'append 7+0, replicate 8'],
    [{ ...REPLICATE, next: 8, match: 7 }, 'commit 5, replicate 8'],
    [{ ...REPLICATE, next: 7 }, 'append 6+1, replicate 8'],
    [{ next: 5, probeSent: true }, 'probe 5 paused'],
  ]
  for (const [changes, expected] of cases) {
    const { core, peer } = leading(changes)
    broadcastCommit(core)
    assert.equal(outcomeOf(core, peer), expected)
  }
})

test('an empty append after a compacted entry is replaced by probing', () => {
  const { core, peer } = leading({ ...REPLICATE, next: 2 })
  sendEmptyAppend(core, peer)
  assert.equal(outcomeOf(core, peer), 'probe 1')
})

test('delayed appends are due at the earliest deadline of any follower', () => {
  for (const ages of [
    [1, 3],
    [3, 1],
  ]) {
    const spares = { delayMs: 10, distanceTo: () => 0 }
    const core = createLeader({ config: configOf([1, 2, 3, 4, 5]), options: { spares } })
    for (const name of [2, 3, 4, 5]) peerOf(core, name, { ...REPLICATE, latencyMs: name })
    for (const [i, ageMs] of ages.entries()) peerOf(core, 4 + i, { heldSinceMs: NOW_MS - ageMs })
    replicate(core)
    assert.deepEqual([takeSent(core).map(({ to }) => to), core.heldUntilMs], [ids(2, 3), NOW_MS + 7])
  }
})

test('entries from the disk are sent only if they were awaited, and are still those of the log', () => {
  const entry = (index: number, inTerm: number): Entry => {
    return { index: logIndex(index), term: term(inTerm), type: 'normal', data: bytes('') }
  }
  const intact = [entry(3, 2), entry(4, 3)]
  const cases: readonly (readonly [PeerChanges, readonly Entry[] | undefined, string])[] = [
    [{}, intact, 'append 2+2, probe 3 paused'],
    [{}, [entry(3, 2)], 'append 2+1, probe 3 paused'],
    [REPLICATE, intact, 'append 2+2, replicate 5'],
    [{ reading: undefined }, intact, 'probe 3'],
    [{ reading: logIndex(4) }, undefined, 'probe 3'],
    [{ next: 4 }, intact, 'probe 4'],
    [{ probeSent: true }, intact, 'probe 3 paused'],
    [{ state: 'snapshot' }, undefined, 'snapshot 3'],
    [{}, [entry(3, 2), entry(4, 2)], 'probe 3'],
    [{}, [entry(4, 3)], 'probe 3'],
    [{}, [], 'probe 3'],
    [{}, undefined, 'snapshot, snapshot 3'],
    [{ ...REPLICATE, recentActive: false }, undefined, 'probe 1 paused'],
  ]
  const from = logIndex(3)
  for (const [i, [changes, entries, expected]] of cases.entries()) {
    const { core, peer } = leading({ next: from, reading: from, ...changes })
    onEntriesRead(core, { type: 'entriesRead', to: SECOND, from, entries })
    assert.equal(outcomeOf(core, peer), expected, `case ${i}`)
    assert.notEqual(peer.reading, from)
  }
  const { core, peer } = leading({ next: from, reading: from })
  core.log.compact(from)
  onEntriesRead(core, { type: 'entriesRead', to: SECOND, from, entries: intact })
  assert.equal(outcomeOf(core, peer), 'snapshot, snapshot 3')
})

test('a report of the transport changes only the state that it is about, and none for a stranger', () => {
  const index = logIndex(5)
  type Report = (core: Core, to: Core['id']) => void
  // The outcomes in the states `probe`, `replicate` and `snapshot`.
  const cases: readonly (readonly [Report, string])[] = [
    [
      (core, to) => onSnapshotSent(core, { type: 'snapshotSent', to, index, ok: true }),
      'probe 4; replicate 4; probe 6',
    ],
    [
      (core, to) => onSnapshotSent(core, { type: 'snapshotSent', to, index, ok: false }),
      'probe 4; replicate 4; probe 2 paused',
    ],
    [onUnreachable, 'probe 4; probe 2; snapshot 4'],
    [onReachable, 'heartbeat 1, probe 4; heartbeat 1, replicate 4; heartbeat 1, snapshot 4'],
    [
      (core, to) => onEntriesRead(core, { type: 'entriesRead', to, from: index, entries: undefined }),
      'probe 4; replicate 4; snapshot 4',
    ],
  ]
  for (const [report, expected] of cases) {
    const outcomes = (['probe', 'replicate', 'snapshot'] as const).map((state) => {
      const { core, peer } = leading({ state, match: 1, next: 4 })
      for (const to of [STRANGER, SECOND]) report(core, to)
      return outcomeOf(core, peer)
    })
    assert.equal(outcomes.join('; '), expected)
  }
})

test('a heartbeat commits only what the follower has, and counts for a lease only if it requests one', () => {
  for (const match of [4, 7])
    for (const promiseMs of [0, 1_000]) {
      const { core } = leading({ match })
      if (promiseMs > 0) core.leaseWantedUntil = Infinity
      broadcastHeartbeat(core)
      const envelope = { type: 'heartbeat', from: core.id, to: SECOND, term: 3 }
      assert.deepEqual(takeSent(core), [{ ...envelope, commit: Math.min(match, 5), round: 2, promiseMs }])
      assert.equal(core.heartbeatDeadline, NOW_MS + 100)
      core.reads?.ack(SECOND, 2, true)
      assert.equal(core.reads?.leaseGrantedAt(SECOND), promiseMs > 0 ? NOW_MS : -Infinity)
    }
  const follower = createFollower()
  broadcastHeartbeat(follower)
  assert.deepEqual(takeSent(follower), [])
})
