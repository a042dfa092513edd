/** The resolver on shards without Raft, where the test decides when each request arrives, and whether it fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok, type Done, type FailureCode, type Result } from '../../../platform/base/index.ts'
import type { StepDone, Tasks } from '../../../platform/tasks/index.ts'
import { INQUIRE_RESPONSE, SHARD_PATHS, SHARD_QUERY, SHARD_STEP } from '../../../protocol/wire/index.ts'
import type { EntryId, TxnStep } from '../../../protocol/wire/index.ts'
import { resolutionOf } from '../../../replication/replica/spaces/intents.ts'
import { TestShard, txnOf } from '../../../replication/replica/spaces/intents.testkit.ts'
import { startResolver, type ResolverContext } from './resolver.ts'

const ELECTION_MS = 1_000
const POLL_MS = 100

type TaskSpec = Parameters<Tasks['begin']>[0]
type Request = { readonly name: string; readonly arrive: () => Uint8Array; readonly done: Done<Uint8Array> }

const decoded = <T>(result: Result<T>): T => (result.ok ? result.value : assert.fail(result.error.message))

/** Runs the resolver of shard 1. */
class Bench {
  readonly own = new TestShard(1)
  readonly second = new TestShard(2)
  readonly third = new TestShard(3)
  readonly requests: Request[] = []
  readonly listeners = new Set<() => void>()
  readonly task
  role = 'leader'
  nowMs = 50_000
  /** When the task runs next. */
  dueMs = Infinity
  isEnded = false
  #step: TaskSpec['step'] = () => assert.fail('no task has begun')

  constructor() {
    const begin = ({ step }: TaskSpec) => {
      this.#step = step
      return { wake: () => void (this.dueMs = this.nowMs), end: () => void (this.isEnded = true) }
    }
    const replica = {
      group: this.own.group,
      locks: this.own.locks,
      status: () => ({ role: this.role }),
      onLocks: (listener: () => void) => (this.listeners.add(listener), () => this.listeners.delete(listener)),
      propose: (request: { kind: string; bytes: Uint8Array; deadlineMs: number }, done: Done<Uint8Array>) => {
        assert.equal(request.kind, 'crossShard')
        this.#receive(this.own, SHARD_PATHS.step, { message: request.bytes, deadlineMs: request.deadlineMs }, done)
      },
    }
    const callShard: ResolverContext['callShard'] = (request, done) => {
      const shard = [this.second, this.third].find(({ group }) => request.shard === `bank.${group}`)
      this.#receive(shard ?? assert.fail(request.shard), request.path, request, done)
    }
    const parts = { clock: { monotonicMs: () => this.nowMs }, tasks: { begin }, replica } as unknown as ResolverContext
    this.task = startResolver({ ...parts, electionTimeoutMs: ELECTION_MS, space: 'bank', callShard })
  }

  #receive(
    shard: TestShard,
    path: string,
    sent: { message: Uint8Array; deadlineMs: number },
    done: Done<Uint8Array>,
  ): void {
    assert.ok(sent.deadlineMs >= this.nowMs + 2 * ELECTION_MS, 'a request outlasts an election')
    const request =
      path === SHARD_PATHS.step ? decoded(SHARD_STEP.decode(sent.message)) : decoded(SHARD_QUERY.decode(sent.message))
    const arrive = (): Uint8Array => {
      if (request.type !== 'inquire') this.apply(shard, request as TxnStep)
      const asked = request.type === 'inquire' ? request.intents : []
      return INQUIRE_RESPONSE.encode(asked.flatMap((one) => resolutionOf(shard.locks, shard.group, one) ?? []))
    }
    this.requests.push({ name: `${request.type} ${shard.group}`, arrive, done })
  }

  apply(shard: TestShard, step: TxnStep): EntryId {
    const { changes } = this.own.locks
    const outcome = shard.apply(step, this.nowMs)
    if (this.own.locks.changes !== changes) for (const listener of this.listeners) listener()
    return outcome.type === 'locked' ? outcome.id : { shard: shard.group, index: 0 as EntryId['index'] }
  }

  /** Lets time pass, and returns the requests that are then under way. */
  after(ms: number): string {
    const endMs = this.nowMs + ms
    const ended: StepDone = (_result, delayMs = Infinity) => void (this.dueMs = this.nowMs + delayMs)
    while (this.dueMs <= endMs) {
      this.nowMs = this.dueMs
      this.#step(ended)
    }
    this.nowMs = endMs
    return this.requests.map(({ name }) => name).join()
  }

  /** Answers the oldest request. One that fails has no effect. */
  answer(code?: FailureCode): void {
    const { arrive, done } = this.requests.shift() ?? assert.fail('no request is under way')
    done(code === undefined ? ok(arrive()) : err(failure(code, 'injected')))
  }

  /** Locks `key` on the primary and on each secondary. */
  prepare(key: string, primary: TestShard, ...secondaries: readonly TestShard[]) {
    const request = txnOf({ [key]: 'v' })
    const txn = this.apply(primary, { type: 'begin', request })
    return { txn, votes: secondaries.map((shard) => this.apply(shard, { type: 'prepare', txn, request })) }
  }
}

test('a decision is forgotten only once every secondary has carried it out', () => {
  for (const type of ['commit', 'abort'] as const) {
    const bench = new Bench()
    const { own, second, third } = bench
    for (const key of ['a/1', 'b/1']) bench.apply(own, { type, ...bench.prepare(key, own, second, third) })
    assert.equal(bench.after(10 * ELECTION_MS), 'resolve 2,resolve 3')
    bench.answer()
    bench.answer('no-leader')
    assert.equal(bench.after(POLL_MS - 1), '')
    assert.equal(bench.after(1), 'resolve 3')
    bench.answer()
    assert.equal(bench.after(0), 'forget 1')
    bench.answer()
    assert.deepEqual([bench.after(0), bench.dueMs], ['', Infinity])
    const writes = type === 'commit' ? ['a/1=v', 'b/1=v'] : []
    for (const shard of [own, second, third])
      assert.deepEqual([shard.writes, shard.locks.intents.size, shard.locks.decisions.size], [writes, 0, 0])
  }
})

test('decisions are forgotten in batches, and do not wait for a secondary that no longer exists', () => {
  const bench = new Bench()
  const { own, second } = bench
  const commit = (key: string): void => {
    bench.apply(own, { type: 'commit', ...bench.prepare(key, own, second) })
    assert.equal(bench.after(0), 'resolve 2')
    bench.answer('space-unknown')
  }
  commit('a/1')
  assert.equal(bench.after(0), 'forget 1')
  bench.answer()
  commit('b/1')
  assert.deepEqual([bench.after(POLL_MS - 1), bench.after(1)], ['', 'forget 1'])
})

test('a pending intent does not hold up a decision, which an earlier leader may forget meanwhile', () => {
  const bench = new Bench()
  const { own, second } = bench
  const decided = bench.prepare('a/1', own, second)
  bench.apply(own, { type: 'commit', ...decided })
  bench.prepare('b/1', own)
  assert.equal(bench.after(0), 'resolve 2')
  for (const index of own.locks.decisions.keys()) bench.apply(own, { type: 'forget', txns: [index] })
  assert.equal(bench.after(0), 'resolve 2')
  bench.answer()
  assert.deepEqual([bench.after(0), second.writes], ['', ['a/1=v']])
})

test('a primary aborts after five election timeouts, and a hold is released after one', () => {
  const bench = new Bench()
  const { own } = bench
  for (const key of ['a/1', 'b/1']) bench.prepare(key, own)
  for (let i = 0; i < 2; i++) bench.apply(own, { type: 'hold' })
  assert.deepEqual([bench.after(ELECTION_MS - 1), bench.after(1)], ['', 'release 1,release 1'])
  for (let i = 0; i < 2; i++) bench.answer()
  assert.deepEqual([bench.after(4 * ELECTION_MS - 1), bench.after(1)], ['', 'abort 1,abort 1'])
  for (let i = 0; i < 2; i++) bench.answer()
  assert.deepEqual([bench.after(ELECTION_MS), own.locks.intents.size, own.locks.holds.size, own.writes], ['', 0, 0, []])
  bench.apply(own, { type: 'hold' })
  assert.equal(bench.after(ELECTION_MS), 'release 1')
})

test('a secondary never gives up by itself, and does what its primary has decided', () => {
  for (const type of ['commit', 'abort'] as const) {
    const bench = new Bench()
    const { own, second, third } = bench
    const [pending, other] = [bench.prepare('a/1', second, own), bench.prepare('b/1', third, own)]
    assert.deepEqual([bench.after(ELECTION_MS - 1), bench.after(1)], ['', 'inquire 2,inquire 3'])
    for (const code of [undefined, 'no-leader', 'timed-out'] as const) {
      for (let i = 0; i < 2; i++) bench.answer(code)
      assert.equal(bench.after(POLL_MS - 1), '')
      assert.equal(bench.after(10 * ELECTION_MS), 'inquire 2,inquire 3')
    }
    bench.apply(second, { type, ...pending })
    bench.apply(third, { type: 'commit', ...other })
    bench.answer()
    // A primary that no longer exists counts as an abort.
    bench.answer('space-unknown')
    assert.equal(bench.after(0), 'resolve 1,resolve 1')
    for (let i = 0; i < 2; i++) bench.answer()
    assert.deepEqual([own.writes, own.locks.intents.size], [type === 'commit' ? ['a/1=v'] : [], 0])
  }
})

test('only a leader resolves, from its start until its end', () => {
  const bench = new Bench()
  assert.equal(bench.dueMs, bench.nowMs)
  bench.role = 'follower'
  bench.apply(bench.own, { type: 'commit', ...bench.prepare('a/1', bench.own, bench.second) })
  assert.deepEqual([bench.after(10 * ELECTION_MS), bench.dueMs], ['', Infinity])
  bench.role = 'leader'
  bench.task.wake()
  assert.equal(bench.after(0), 'resolve 2')
  bench.task.end()
  assert.deepEqual([bench.isEnded, bench.listeners.size], [true, 0])
})
