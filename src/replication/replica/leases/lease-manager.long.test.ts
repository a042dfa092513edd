/**
 * Runs the lease keeper of a replica over a real store. The tests check what it proposes, when it answers, and how much
 * it does in a turn.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { err, failure, groupId, memberId, ok, spaceId, term, type Result } from '../../../platform/base/index.ts'
import { openStore, type MvccOperation, type MvccStore } from '../../../storage/mvcc/index.ts'
import type { CommandKind, LeaseAnswer, PeerFrame } from '../../../protocol/wire/index.ts'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { putRequest } from '../../../../test/support/mvcc-requests.ts'
import type { LeaseTimes } from './lease-requests.ts'
import { createLeaseManager, MAX_EXPIRING, MAX_EXPIRING_KEYS, MAX_WAITING, type LeaseManager } from './lease-manager.ts'
import { CHECKPOINT_INTERVAL_MS } from './lessor.ts'
import { operationOf } from '../apply/operations.ts'

const OTHER = memberId(2n)
const TERM = term(7)
const EXTEND_MS = 1_000

type Proposal = {
  readonly kind: CommandKind
  readonly operation: MvccOperation
  readonly done: (result: Result<unknown>) => void
}

/** Makes a lease keeper. The test decides when leadership is confirmed and when proposals are applied. */
function rig(): {
  readonly store: MvccStore
  readonly manager: LeaseManager
  readonly proposals: Proposal[]
  readonly sent: { readonly to: bigint; readonly frame: PeerFrame }[]
  readonly confirms: ((result: Result<void>) => void)[]
  nowMs: number
  readonly apply: (operation: MvccOperation) => void
  readonly grant: (id: bigint, ttl: number, keys?: readonly string[]) => void
  /** Applies everything that was proposed. */
  readonly settle: () => void
  readonly confirm: () => void
  readonly ask: (id: bigint, renew: boolean) => { readonly answers: Result<LeaseTimes | undefined>[] }
} {
  const engine = createOrderedEngine()
  const store = openStore(engine, spaceId(0), { onLease: (change) => manager.onLease(change) })
  const proposals: Proposal[] = []
  const confirms: ((result: Result<void>) => void)[] = []
  const sent: { to: bigint; frame: PeerFrame }[] = []
  const self = {
    nowMs: 0,
    store,
    proposals,
    confirms,
    sent,
    apply(operation: MvccOperation) {
      const result = store.apply(operation, engine.writer)
      assert.ok(result.ok)
    },
    grant(id: bigint, ttl: number, keys: readonly string[] = []) {
      self.apply({ type: 'leaseGrant', request: { id, ttl: BigInt(ttl) } })
      for (const key of keys) self.apply({ type: 'put', request: putRequest(key, 'x', { lease: id }) })
    },
    settle() {
      for (const { operation, done } of proposals.splice(0)) {
        self.apply(operation)
        done(ok(undefined))
      }
    },
    confirm() {
      for (const done of confirms.splice(0)) done(ok())
    },
    ask(id: bigint, renew: boolean) {
      const answers: Result<LeaseTimes | undefined>[] = []
      manager.request({ lease: id, renew }, self.nowMs + 5_000, (result) => answers.push(result))
      manager.flushTo(memberId(1n), true)
      return { answers }
    },
  }
  const manager = createLeaseManager({
    group: groupId(1),
    incarnation: 3n,
    extendMs: EXTEND_MS,
    retryAfterMs: EXTEND_MS / 2,
    isExpirySuspended: () => false,
    now: () => self.nowMs,
    store: () => store,
    transport: {
      sendControl(to, frame) {
        sent.push({ to, frame })
        return 'sent'
      },
    },
    propose(kind, body, done) {
      const operation = operationOf({ kind, body })
      assert.ok(operation.ok && operation.value.type !== 'alarm')
      assert.ok(operation.value.type !== 'space' && operation.value.type !== 'auth')
      assert.ok(operation.value.type !== 'bounds' && operation.value.type !== 'cut')
      assert.ok(operation.value.type !== 'crossShard' && operation.value.type !== 'uptime')
      assert.ok(operation.value.type !== 'dropResponses')
      assert.ok(operation.value.type !== 'follow' && operation.value.type !== 'restore')
      proposals.push({ kind, operation: operation.value, done })
    },
    confirm: (_deadlineMs, done) => void confirms.push(done),
    wake: () => undefined,
  })
  return Object.assign(self, { manager })
}

const secondsOf = (answers: readonly Result<LeaseTimes | undefined>[]): unknown =>
  answers.map((answer) => (answer.ok ? (answer.value?.remainingMs ?? 'unknown') : answer.error.code))

/** Returns the leases that the first proposal ends. */
function expiring(proposals: readonly Proposal[]): readonly bigint[] {
  const operation = proposals[0]?.operation
  assert.ok(operation?.type === 'leaseExpiry' && 'ids' in operation.request)
  return operation.request.ids
}

describe('lease keeper', () => {
  test('a keep-alive is answered once leadership is confirmed, and not before', () => {
    const at = rig()
    at.grant(1n, 10)
    at.manager.turn(TERM)
    const { answers } = at.ask(1n, true)
    at.nowMs = 4_000
    assert.deepEqual(answers, [])
    at.confirm()
    assert.deepEqual(secondsOf(answers), [10_000])
    assert.deepEqual(at.proposals, [])
    assert.deepEqual(secondsOf(at.ask(2n, true).answers), [])
  })

  test('a non-leader answers no lease request, and the request is retried', () => {
    const at = rig()
    at.grant(1n, 10)
    at.manager.turn(TERM)
    const { answers } = at.ask(1n, true)
    at.manager.onLeadership()
    at.confirm()
    assert.deepEqual(answers, [])
    at.manager.flushTo(OTHER, false)
    const [first] = at.sent
    assert.ok(first?.frame.type === 'leaseAsks')
    const [ask] = first.frame.asks
    assert.deepEqual([first.to, ask?.lease, ask?.renew], [OTHER, 1n, true])
    const answer: LeaseAnswer = { number: ask?.number ?? 0, knowledge: 'known', grantedTtl: 10, remainingMs: 9_000 }
    const frame = { type: 'leaseAnswers', group: groupId(1), answers: [answer] } as const
    at.manager.onReplies({ ...frame, incarnation: 2n })
    assert.deepEqual(answers, [], 'an answer to an earlier run')
    at.manager.onReplies({ ...frame, incarnation: 3n })
    at.manager.onReplies({ ...frame, incarnation: 3n })
    assert.deepEqual(secondsOf(answers), [9_000])
  })

  test('forwarded requests are answered in one frame, or rejected if leadership is not confirmed', () => {
    const at = rig()
    at.grant(1n, 10)
    at.manager.turn(TERM)
    const asks = [1n, 2n].map((lease, number) => ({ number, renew: true, lease }))
    const frame = { type: 'leaseAsks', group: groupId(1), incarnation: 9n, asks } as const
    at.manager.onRequests(OTHER, frame)
    at.manager.onRequests(OTHER, frame)
    at.confirms.shift()?.(ok())
    at.confirms.shift()?.(err(failure('no-leader', 'nobody')))
    assert.deepEqual(
      at.sent.map(({ frame: told }) => told.type === 'leaseAnswers' && told.answers.map(({ knowledge }) => knowledge)),
      [
        ['known', 'unknown'],
        ['refused', 'refused'],
      ],
    )
  })

  test('an expired lease is revoked by an entry of the term, and a keep-alive that comes too late waits for that', () => {
    const at = rig()
    at.grant(1n, 10, ['a', 'b'])
    at.manager.turn(TERM)
    at.nowMs = 11_000
    at.manager.turn(TERM)
    const [{ operation } = { operation: undefined }] = at.proposals
    assert.deepEqual(operation, { type: 'leaseExpiry', request: { term: TERM, ids: [1n] } })
    const { answers } = at.ask(1n, true)
    at.confirm()
    assert.deepEqual(answers, [])
    at.settle()
    assert.deepEqual(secondsOf(answers), ['unknown'])
    assert.equal(at.store.leases.count, 0)
  })

  test('repeated keep-alives for a lease that cannot be revoked use bounded memory', () => {
    const at = rig()
    at.grant(1n, 10)
    at.manager.turn(TERM)
    at.nowMs = 11_000
    at.manager.turn(TERM)
    const ask = { number: 1, renew: true, lease: 1n }
    for (let i = 0; i < 1_000; i++)
      at.manager.onRequests(OTHER, { type: 'leaseAsks', group: groupId(1), incarnation: 9n, asks: [ask] })
    at.confirm()
    const told = (): readonly unknown[] =>
      at.sent.splice(0).map(({ frame }) => frame.type === 'leaseAnswers' && frame.answers[0]?.knowledge)
    assert.deepEqual(told(), Array(1_000 - MAX_WAITING).fill('refused'))
    at.settle()
    assert.deepEqual(told(), Array(MAX_WAITING).fill('unknown'))
  })

  test('a failed revocation is proposed again', () => {
    const at = rig()
    at.grant(1n, 10)
    at.manager.turn(TERM)
    at.nowMs = 11_000
    at.manager.turn(TERM)
    at.proposals.shift()?.done(err(failure('timed-out', 'late')))
    at.manager.turn(TERM)
    assert.deepEqual(at.proposals, [])
    at.nowMs = at.manager.nextDeadline()
    at.manager.turn(TERM)
    assert.equal(at.proposals.length, 1)
  })

  test('a keep-alive of a checkpointed lease waits until the checkpoint is cleared', () => {
    const at = rig()
    at.grant(1n, 3_600)
    at.manager.turn(TERM)
    at.nowMs = CHECKPOINT_INTERVAL_MS
    at.manager.turn(TERM)
    assert.deepEqual(at.proposals[0]?.kind, 'leaseCheckpoints')
    at.settle()
    assert.ok((at.store.leases.get(1n)?.remaining ?? 0) <= 3_301)
    const [one, two] = [at.ask(1n, true), at.ask(1n, true)]
    at.confirm()
    at.manager.turn(TERM)
    assert.deepEqual([one.answers, two.answers, at.proposals.length], [[], [], 1])
    at.settle()
    assert.equal(at.store.leases.get(1n)?.remaining, 0)
    assert.deepEqual(secondsOf([...one.answers, ...two.answers]), [3_600_000, 3_600_000])
    at.ask(1n, true)
    at.confirm()
    at.manager.turn(TERM)
    assert.deepEqual(at.proposals, [])
  })

  test('a checkpoint is not cleared while it is in flight, since the two could be reordered', () => {
    const at = rig()
    at.grant(1n, 3_600)
    at.manager.turn(TERM)
    at.nowMs = CHECKPOINT_INTERVAL_MS
    at.manager.turn(TERM)
    const { answers } = at.ask(1n, true)
    at.confirm()
    at.manager.turn(TERM)
    assert.deepEqual([answers.length, at.proposals.length], [0, 1])
    at.settle()
    at.manager.turn(TERM)
    at.settle()
    assert.deepEqual([answers.length, at.store.leases.get(1n)?.remaining], [1, 0])
  })

  test('100,000 leases expiring together cause bounded work per turn', () => {
    const at = rig()
    const COUNT = 100_000
    for (let id = 1; id <= COUNT; id++) at.grant(BigInt(id), 60, id % 1_000 === 0 ? [`k${id}`] : [])
    // The replica begins to lead. It loads all leases in several turns, and each lease lasts an election timeout
    // longer.
    let turns = 0
    while (at.manager.nextDeadline() > EXTEND_MS + 60_000 || turns < COUNT / 2_000) {
      at.manager.turn(TERM)
      turns++
    }
    at.nowMs = 60_000
    at.manager.turn(TERM)
    assert.deepEqual(at.proposals, [])
    at.nowMs = 61_000 + 1
    let largest = 0
    let entries = 0
    const { revision } = at.store
    while (at.store.leases.count > 0) {
      at.manager.turn(TERM)
      at.manager.turn(TERM)
      assert.equal(at.proposals.length, 1, 'one is under way at a time')
      largest = Math.max(largest, expiring(at.proposals).length)
      at.settle()
      entries++
    }
    assert.deepEqual([largest, entries], [MAX_EXPIRING, COUNT / MAX_EXPIRING])
    assert.equal(at.store.revision, revision + COUNT / 1_000, 'one revision for each lease that has keys')
  })

  test('leases with many keys are expired few at a time', () => {
    const at = rig()
    const keys = Array.from({ length: 150 }, (_, i) => `key${i}`)
    for (let id = 1n; id <= 20n; id++)
      at.grant(
        id,
        10,
        keys.map((key) => `${id}/${key}`),
      )
    at.manager.turn(TERM)
    at.nowMs = 11_000
    const sizes: number[] = []
    while (at.store.leases.count > 0) {
      at.manager.turn(TERM)
      sizes.push(expiring(at.proposals).length)
      at.settle()
    }
    assert.ok(
      sizes.every((size) => (size - 1) * 150 < MAX_EXPIRING_KEYS && size <= 3),
      sizes.join(),
    )
  })
})
