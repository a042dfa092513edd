/** Neither a backlog nor finished jobs change what a question costs, or which due job comes first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { EMPTY, spaceId, text, utf8, type Result } from '../../../platform/base/index.ts'
import {
  JOB_LIST,
  PACKED_ACTION,
  PUT_DEFAULTS,
  TXN_RESPONSE,
  type PackedResponse,
  type RequestOp,
  type ResponseOp,
} from '../../../protocol/etcd/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import type { ApplyResponse, MvccOperation } from '../apply.ts'
import { openStore } from '../store.ts'
import { CONTROL } from './queue-groups.testkit.ts'
import { Replica } from './queue-replica.testkit.ts'

const queue = utf8('q')
const FEATURES = {
  timeMs: 9_000,
  withBatches: true,
  withFlowControl: true,
  withJobOrder: true,
  withPacking: true,
} as const
const range = (length: number): readonly number[] => Array.from({ length }, (_, i) => i)
const enqueueOp = (count: number): RequestOp => ({
  type: 'enqueue',
  enqueue: { queue, jobs: range(count).map(() => EMPTY) },
})

function packed(action: keyof typeof PACKED_ACTION, list = 0, after: Uint8Array = EMPTY): RequestOp {
  return {
    type: 'packed',
    packed: {
      queue,
      action: PACKED_ACTION[action],
      batch: '',
      ids: [],
      query: { list, after, limit: 9, revisions: [] },
    },
  }
}

function delayOps(id: string, atMs: number, place: object): readonly RequestOp[] {
  const about = JSON.stringify({ attempts: 9, backoffMs: 0, backoffFactor: 1, writes: 1, atMs, ...place })
  return [
    putOp(`q/about/${id}`, about),
    putOp(`q/later/${id}`, id),
    putOp(`q/due/${String(atMs).padStart(15, '0')}-${id}`, ''),
  ]
}

class Subject {
  #marks = 0
  readonly apply: (operation: MvccOperation) => Result<ApplyResponse>
  constructor(apply: Subject['apply']) {
    this.apply = apply
    apply({ type: 'leaseGrant', request: { id: 1n, ttl: 60n } })
  }
  attempt(success: readonly RequestOp[]): Result<ApplyResponse> {
    return this.apply({ type: 'do', request: { compare: [], success, failure: [] }, ...FEATURES })
  }
  run(...success: readonly RequestOp[]): ResponseOp | undefined {
    const result = this.attempt(success)
    const response = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    return response.ok ? response.value.responses[0] : assert.fail(response.error.message)
  }
  ask(op: RequestOp): PackedResponse {
    const response = this.run(op)
    return response?.type === 'packed' ? response.packed : assert.fail()
  }
  take(most: number): readonly string[] {
    const take = { queue, lease: 1n, mark: `m${this.#marks++}`, most, spare: 0, ttl: 0, autoPacks: true }
    const response = this.run({ type: 'take', take })
    return response?.type === 'take' ? response.take.jobs.map(({ job }) => text(job?.value ?? EMPTY)) : assert.fail()
  }
}

function counted(): { readonly subject: Subject; readonly readsOf: (step: () => unknown) => number } {
  const engine = createSortedEngine()
  let reads = 0
  const reader: EngineReader = {
    get: (key) => (reads++, engine.get(key)),
    scan(start, end, options) {
      const cursor = engine.scan(start, end, options)
      const next = cursor.next.bind(cursor)
      return Object.assign(cursor, { next: () => (reads++, next()) })
    },
  }
  const store = openStore(reader, spaceId(1))
  const subject = new Subject((operation) => store.apply(operation, engine.writer))
  subject.take(1)
  return { subject, readsOf: (step) => ((reads = 0), step(), reads) }
}

test('counts, the oldest job, the queues and the claims cost the same reads in any backlog', () => {
  const [few, many] = [10, 400].map((count) => {
    const { subject, readsOf } = counted()
    for (const i of range(count)) {
      subject.run(putOp(`q/jobs/done${i}`, ''), putOp(`q/claims/done${i}`, ''), putOp(`q/jobs/${i}`, ''), enqueueOp(2))
      subject.run(deleteOp(`q/jobs/done${i}`), deleteOp(`q/claims/done${i}`), putOp(`q/dead/${i}`, ''))
    }
    subject.take(2)
    const { waiting, active, dead } = subject.ask(packed('summary')).summary ?? assert.fail()
    assert.deepEqual([waiting, active, dead], [3 * count - 2, 2, count])
    const questions = [
      packed('summary'),
      packed('queues', 0, Uint8Array.of(0)),
      packed('list', JOB_LIST.claims),
      packed('list', JOB_LIST.held),
    ]
    return questions.map((question) => readsOf(() => subject.run(question)))
  })
  assert.deepEqual(many, few)
})

test('the counts stay exact through a backfill beside writes, rollbacks and crashes', () => {
  const replicas = [new Replica(Infinity, 3), new Replica(3, 3)]
  const subject = new Subject((operation) => {
    const [first, second] = replicas.map((replica) => replica.apply(operation))
    assert.deepEqual(second, first)
    return first ?? assert.fail()
  })
  subject.run(putOp('q/settings', '{"batched":true}'))
  for (const i of range(20))
    subject.run(putOp(`q/jobs/${i}`, ''), putOp(`q/dead/${i}`, ''), ...delayOps(`d${i}`, 1e9, {}))
  let steps = 0
  for (; subject.ask(packed('summary')).summary === undefined; steps++) {
    subject.run(packed('index'))
    subject.run(putOp(`q/jobs/${steps}-new`, ''), deleteOp(`q/dead/${19 - steps}`), enqueueOp(3))
    assert.equal(subject.attempt([deleteOp('q/jobs/', 'q/jobs0'), enqueueOp(1), { type: 'none' }]).ok, false)
  }
  const active = subject.take(16).length + subject.take(7).length
  subject.apply({ type: 'leaseRevoke', request: { id: 1n } })
  const { oldestMs: _, counters: __, ...counts } = subject.ask(packed('summary')).summary ?? assert.fail()
  assert.ok(steps > 15 && active === 23)
  assert.deepEqual(counts, { waiting: 20 + 4 * steps, active: 0, delayed: 20, dead: Math.max(0, 20 - steps), done: 0 })
})

/** Two replicas, of which one crashes in long writes. They must have the same records after each. */
function replicated(): Subject {
  const [steady, crashing] = [new Replica(Infinity, 100), new Replica(3, 100)]
  return new Subject((operation) => {
    const result = steady.apply(operation)
    assert.deepEqual(crashing.apply(operation), result)
    assert.deepEqual(crashing.records(), steady.records())
    return result
  })
}

test('the counters of a BullMQ queue stay exact through a backfill beside writes, rollbacks and crashes', () => {
  const [steady, crashing] = [new Replica(Infinity, 3), new Replica(3, 3)]
  const subject = new Subject((operation) => {
    const result = steady.apply(operation)
    assert.deepEqual(crashing.apply(operation), result)
    return result
  })
  const names = ['completed/', 'children/p%/failed/', 'priority/any', 'priority/-2', 'priority/-500']
  const query = { list: JOB_LIST.lastCompleted, after: EMPTY, limit: 2, revisions: [], counters: names.map(utf8) }
  const action = (name: keyof typeof PACKED_ACTION): RequestOp => ({
    type: 'packed',
    packed: { queue: utf8('b:q'), action: PACKED_ACTION[name], batch: '', ids: [], query },
  })
  const rank = (id: number, priority: number): RequestOp => putOp(`b:q/about/${id}`, JSON.stringify({ priority }))
  const ids = range(20).map((i) => 100 + i)
  for (const id of ids) {
    subject.run(putOp(`b:q/bullmq/completed/${id}`, ''), putOp(`b:q/bullmq/children/p%/failed/b:q%/${id}`, ''))
    subject.run(putOp(`b:q/jobs/${id}`, ''), rank(id, -2))
  }
  let steps = 0
  for (; subject.ask(action('summary')).summary === undefined; steps++) {
    subject.run(action('index'))
    // The first ids and the last, so that they lie on both sides of the backfill.
    const id = steps % 2 === 0 ? 100 + (steps % 20) : 120 - (steps % 20)
    subject.run(deleteOp(`b:q/bullmq/completed/${id}`), putOp(`b:q/bullmq/completed/new${steps + 10}`, ''))
    subject.run(rank(id, -500), putOp(`b:q/claims/${id - (id % 4)}`, ''))
    assert.equal(subject.attempt([deleteOp('b:q/', 'b:q0'), { type: 'none' }]).ok, false)
  }
  assert.ok(steps >= 20)
  assert.deepEqual(subject.ask(action('summary')).summary?.counters, [steps, 20, 15, 0, 15])
  assert.deepEqual(subject.ask(action('list')).page?.ids.map(text), [`new${steps + 9}`, `new${steps + 8}`])
})

test('a rollback leaves no trace of the claims of 0.2.0 that it has removed or restored', () => {
  const subject = replicated()
  const claim = (id: number, lease: bigint): RequestOp => ({
    type: 'put',
    put: { ...PUT_DEFAULTS, key: utf8(`q/claims/${id}`), value: utf8('0123456789abcdef 1'), lease },
  })
  subject.take(1)
  for (const i of range(9)) subject.run(putOp(`other/${i}`, ''))
  subject.run(enqueueOp(1), claim(0, 1n), deleteOp('other/', 'other0'))
  subject.apply({ type: 'leaseGrant', request: { id: 2n, ttl: 60n } })
  subject.run(...range(9).map((i) => claim(i, 2n)))
  subject.take(1)
  subject.apply({ type: 'leaseRevoke', request: { id: 2n } })
})

const BACKLOGS = {
  'a priority': [() => ({}), { priority: 9 }],
  'no priority among low ones': [() => ({ priority: -5 }), {}],
  'another group': [() => ({ group: 'large' }), { group: 'small' }],
  'a priority in its group': [() => ({ group: 'large' }), { group: 'large', priority: 1 }],
} as const

test('a due job with another priority or group does not wait for the backlog of due jobs', () => {
  for (const [what, [bulk, urgent]] of Object.entries(BACKLOGS)) {
    const [few, many] = [50, 600].map((count) => {
      const { subject, readsOf } = counted()
      subject.run(CONTROL)
      subject.take(1)
      for (const i of range(count)) subject.run(...delayOps(`bulk${i}`, 1_000 + i, bulk()))
      subject.run(...delayOps('urgent', 8_000, urgent))
      return readsOf(() => assert.ok(subject.take(2).includes('urgent'), what))
    })
    assert.equal(many, few, what)
  }
})

test('with very many priorities, takes promote all due jobs in steps before they claim one', () => {
  const { subject } = counted()
  for (const i of range(600)) subject.run(...delayOps(`job${i}`, 1_000 + i, { priority: i }))
  assert.deepEqual([subject.take(1), subject.take(1), subject.take(1)], [[], [], ['job599']])
})

test('lanes with nothing due cost no read, and delay no claim', () => {
  const [few, many] = [50, 300].map((tenants) => {
    const { subject, readsOf } = counted()
    for (const i of range(tenants)) subject.run(...delayOps(`reminder${i}`, 1e9, { group: `tenant${i}` }))
    for (const i of range(600)) subject.run(...delayOps(`bulk${i}`, 1_000 + i, {}))
    subject.run(...delayOps('urgent', 8_000, { priority: 9 }))
    return readsOf(() => assert.deepEqual(subject.take(2), ['urgent', 'bulk0']))
  })
  assert.equal(many, few)
})

test('of too many lanes with due jobs, a long one does not delay the first claim', () => {
  const { subject } = counted()
  for (const i of range(1_200)) subject.run(...delayOps(`bulk${i}`, 1_000 + i, {}))
  for (const i of range(300)) subject.run(...delayOps(`job${i}`, 8_000, { priority: i + 1 }))
  assert.deepEqual([subject.take(1), subject.take(1)], [[], ['job299']])
})

test('a job changes its lane with its metadata, also through rollbacks', () => {
  const subject = replicated()
  subject.take(1)
  for (const i of range(40)) subject.run(...delayOps(`job${i}`, 1_000 + i, { priority: -1 - (i % 2) }))
  subject.run(...delayOps('job39', 1_039, { priority: 5 }), ...delayOps('job38', 1_038, {}))
  assert.equal(
    subject.attempt([deleteOp('q/about/', 'q/about0'), deleteOp('q/due/', 'q/due0'), { type: 'none' }]).ok,
    false,
  )
  assert.deepEqual(subject.take(3), ['job39', 'job38', 'job0'])
  subject.run(deleteOp('q/about/', 'q/about0'), deleteOp('q/due/', 'q/due0'))
})
