/**
 * Random operations on a batched queue, checked against a plain list of jobs. Each run executes at once and in small
 * time slices with crashes; both must give the same responses. A restore by value must lose no job.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { EMPTY, text, utf8, type Result } from '../../../platform/base/index.ts'
import { deleteOp, putOp, rangeOp } from '../../../../test/support/mvcc-requests.ts'
import type { Compare, KeyValue, RequestOp, ResponseOp, TxnResponse } from '../../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, TXN_RESPONSE, PACKED_ACTION } from '../../../protocol/etcd/index.ts'
import { batchName, siblingId } from '../../../protocol/wire/index.ts'
import type { ApplyResponse, MvccOperation } from '../apply.ts'
import type { KeysHash } from '../hash.ts'
import { Replica } from './queue-replica.testkit.ts'
import { validateTxn } from '../validate.ts'

const queue = utf8('q')
let names = 0
const LEASES = [1n, -2n]
/** An operation that fails once the operations before it have run. */
const FAILING: RequestOp = { type: 'none' }

type Claim = { readonly lease: bigint; readonly token: number; readonly batch: string | undefined }
type Job = { readonly id: string; readonly value: string; claim?: Claim | undefined }

/** Two replicas, and the list of jobs that they should have. */
class Subject {
  jobs: Job[] = []
  readonly #replicas: readonly Replica[]
  constructor(maxIndexed = 5_000) {
    this.#replicas = [new Replica(Number.POSITIVE_INFINITY, maxIndexed), new Replica(3, maxIndexed)]
    for (const id of LEASES) this.apply({ type: 'leaseGrant', request: { id, ttl: 60n } })
  }
  apply(operation: MvccOperation): Result<ApplyResponse> {
    const [first, second] = this.#replicas.map((replica) => replica.apply(operation))
    assert.deepEqual(second, first)
    return first as Result<ApplyResponse>
  }
  attempt(success: readonly RequestOp[], compare: readonly Compare[] = [], withBatches = true): Result<ApplyResponse> {
    return this.apply({
      type: 'do',
      request: { compare, success, failure: [] },
      timeMs: 1_000 + names++,
      withBatches,
    })
  }
  run(...given: Parameters<Subject['attempt']>): TxnResponse & { readonly revision: number } {
    const result = this.attempt(...given)
    assert.ok(result.ok)
    const response = TXN_RESPONSE.decode(result.value.body)
    assert.ok(response.ok)
    return { ...response.value, revision: result.value.revision }
  }
  one<Type extends ResponseOp['type']>(op: RequestOp & { type: Type }): Extract<ResponseOp, { type: Type }> {
    return this.run([op]).responses[0] as Extract<ResponseOp, { type: Type }>
  }
  hashes(): readonly Result<KeysHash>[] {
    return this.#replicas.map((replica) => replica.hash())
  }
  name(): string {
    return `n${names++}`
  }
  enqueue(count: number): void {
    const values = Array.from({ length: count }, () => this.name())
    const { firstId } = this.one({ type: 'enqueue', enqueue: { queue, jobs: values.map(utf8) } }).enqueue
    this.jobs.push(...values.map((value, i) => ({ id: siblingId(firstId, i), value })))
  }
  /** Claims jobs, and returns them as the server described them. */
  take(
    lease: bigint,
    most: number,
    packs: boolean,
    withBatches = true,
  ): { jobs: Job[]; waiting: number; isPreparing: boolean } {
    const mark = this.name()
    const op: RequestOp = { type: 'take', take: { queue, lease, mark, most, spare: 0, ttl: 0, packs } }
    const { responses, revision: token } = this.run([op], [], withBatches)
    const { jobs, waiting, isPreparing } = (responses[0] as Extract<ResponseOp, { type: 'take' }>).take
    const claimed = jobs.map(({ job, isPacked }) => {
      const { key, value } = job as KeyValue
      const batch = isPacked === true ? batchName(lease, mark) : undefined
      return { id: text(key).slice('q/jobs/'.length), value: text(value), claim: { lease, token, batch } }
    })
    return { jobs: claimed, waiting, isPreparing }
  }
  pairs(prefix: string): readonly KeyValue[] {
    return (this.run([rangeOp(`q/${prefix}`, `q/${prefix}~`)]).responses[0] as Extract<ResponseOp, { type: 'range' }>)
      .range.kvs
  }
}

const packed = (
  action: keyof typeof PACKED_ACTION,
  batch = '',
  ids: string[] = [],
): RequestOp & { type: 'packed' } => ({
  type: 'packed',
  packed: { queue, action: PACKED_ACTION[action], batch, ids },
})
const setBatched = (batched: boolean): RequestOp => putOp('q/settings', JSON.stringify({ batched }))

function held(id: string, { token, batch }: Claim): Compare {
  const claim = { key: utf8(`q/claims/${id}`), rangeEnd: EMPTY, ...(batch !== undefined && { batch }) }
  return {
    ...claim,
    result: COMPARE_RESULT.equal,
    target: COMPARE_TARGET.create,
    operand: { type: 'create', revision: token },
  }
}

const seen = { packed: 0, unpacked: 0, lost: 0, cancelled: 0, restored: 0 }

type Step = (subject: Subject, draw: number) => void

/** A step on one of the claimed jobs, after which the worker must have lost it unless `keeps`. */
function onClaimed(
  operationsOf: (job: Job, batch: string | undefined, subject: Subject) => RequestOp[][],
  keeps = false,
): Step {
  return (subject, draw) => {
    const claimed = subject.jobs.filter(({ claim }) => claim !== undefined)
    const job = claimed[draw % claimed.length]
    if (job?.claim === undefined) return
    const fence = held(job.id, job.claim)
    for (const operations of operationsOf(job, job.claim.batch, subject))
      assert.ok(subject.run(operations, [fence]).succeeded)
    assert.equal(subject.run([], [fence]).succeeded, keeps)
    if (!keeps) job.claim = undefined
  }
}

const unpacking = ({ id }: Job, batch: string | undefined): RequestOp[][] =>
  batch === undefined ? [] : [[packed('unpack', batch, [id])]]

const take: Step = (subject, draw) => {
  const most = 1 + (draw % 5)
  const free = subject.jobs.filter(({ claim }) => claim === undefined)
  const { jobs, waiting } = subject.take(LEASES[draw % 2] as bigint, most, draw % 7 > 0)
  assert.deepEqual(
    jobs.map(({ id, value }) => [id, value]),
    free.slice(0, most).map(({ id, value }) => [id, value]),
  )
  assert.equal(waiting > 0, free.length > most)
  for (const [i, { claim }] of jobs.entries()) {
    Object.assign(free[i] as Job, { claim })
    seen[claim?.batch === undefined ? 'unpacked' : 'packed']++
  }
}

const STEPS: Readonly<Record<string, Step>> = {
  enqueue: (subject, draw) => subject.enqueue(1 + (draw % 7)),
  enqueueOne: (subject) => subject.enqueue(1),
  take,
  takeAgain: take,
  push(subject) {
    const id = subject.name()
    subject.run([putOp(`q/jobs/${id}`, id)])
    subject.jobs.push({ id, value: id })
  },
  fails(subject) {
    const taking: RequestOp = {
      type: 'take',
      take: { queue, lease: 1n, mark: 'm', most: 3, spare: 0, ttl: 0, packs: true },
    }
    assert.ok(!subject.attempt([{ type: 'enqueue', enqueue: { queue, jobs: [utf8('no')] } }, taking, FAILING]).ok)
  },
  complete: onClaimed((job, batch, subject) => {
    subject.jobs = subject.jobs.filter((other) => other !== job)
    const own = [deleteOp(`q/jobs/${job.id}`), deleteOp(`q/claims/${job.id}`)]
    return [[...(batch === undefined ? own : [packed('complete', batch, [job.id])]), deleteOp(`q/about/${job.id}`)]]
  }),
  unpack: onClaimed(unpacking, true),
  requeue: onClaimed((job, batch) => [...unpacking(job, batch), [deleteOp(`q/claims/${job.id}`)]]),
  revoke(subject, draw) {
    const id = LEASES[draw % 2] as bigint
    subject.apply({ type: 'leaseRevoke', request: { id } })
    subject.apply({ type: 'leaseGrant', request: { id, ttl: 60n } })
    for (const job of subject.jobs) {
      if (job.claim?.lease !== id) continue
      assert.equal(subject.run([], [held(job.id, job.claim)]).succeeded, false)
      assert.equal(subject.pairs(`about/${job.id}`).length > 0, true, 'the attempt counts')
      if (job.claim.batch !== undefined) seen.lost++
      job.claim = undefined
    }
  },
  cancel(subject, draw) {
    const job = subject.jobs[draw % subject.jobs.length]
    if (job === undefined || job.id === job.value) return
    const isInSegment = job.claim === undefined && subject.pairs(`jobs/${job.id}`).length === 0
    assert.equal(subject.one(packed('cancel', '', [job.id])).packed.isChanged, isInSegment)
    if (!isInSegment) return
    subject.jobs = subject.jobs.filter((other) => other !== job)
    seen.cancelled++
  },
  switch(subject, draw) {
    subject.run([setBatched(draw % 4 > 0)])
    if (draw % 8 > 0) return
    while (subject.one(packed('unbatch')).packed.isChanged);
    assert.deepEqual([...subject.pairs('segments/'), ...subject.pairs('held/'), ...subject.pairs('cursor')], [])
  },
}

/** Copies the keys without leases into a new store, whose index is then built two keys at a time. */
function restoreByValue(subject: Subject): Subject {
  const restored = new Subject(2)
  restored.run(
    subject
      .pairs('')
      .filter(({ lease }) => lease === 0n)
      .map(({ key, value }) => putOp(key, value)),
  )
  return restored
}

function drain(subject: Subject): readonly string[] {
  const values: string[] = []
  for (;;) {
    const { jobs, waiting, isPreparing } = subject.take(1n, 4, true)
    values.push(...jobs.map(({ value }) => value))
    if (waiting === 0 && !isPreparing) return values
  }
}

test('a batched queue behaves like a list of jobs', () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...Object.keys(STEPS)), fc.nat(1_000)), {
    maxLength: 50,
    size: 'max',
  })
  const property = fc.property(steps, (drawn) => {
    const subject = new Subject()
    subject.run([setBatched(true)])
    subject.one(packed('unbatch'))
    for (const [name, draw] of drawn) {
      STEPS[name]?.(subject, draw)
      const { waiting, held: inBatches } = subject.one(packed('count')).packed
      assert.equal(waiting + inBatches + subject.pairs('jobs/').length, subject.jobs.length)
    }
    seen.restored += subject.pairs('held/').length
    assert.deepEqual(drain(restoreByValue(subject)).toSorted(), subject.jobs.map(({ value }) => value).toSorted())
  })
  fc.assert(property, { seed: SEED, numRuns: 40 })
  assert.ok(
    Object.values(seen).every((count) => count > 0),
    JSON.stringify(seen),
  )
})

test('a restore by value keeps the order of the segments, and new jobs go to the back', () => {
  const subject = new Subject()
  subject.run([setBatched(true)])
  for (let i = 0; i < 8; i++) subject.enqueue(3)
  subject.take(1n, 1, true)
  const restored = restoreByValue(subject)
  restored.enqueue(2)
  const values = drain(restored)
  const [lost, ...waiting] = [...subject.jobs, ...restored.jobs].map(({ value }) => value)
  assert.deepEqual(values.toSpliced(values.indexOf(lost ?? ''), 1), waiting)
})

function batchedWith(count: number): Subject {
  const subject = new Subject()
  subject.run([setBatched(true)])
  subject.enqueue(count)
  return subject
}

const valuesOf = (jobs: readonly Job[]): readonly string[] => jobs.map(({ value }) => value)

test('a released batch returns all its jobs to their place, and costs no attempt', () => {
  const subject = batchedWith(5)
  const [first] = subject.take(1n, 3, true).jobs
  assert.ok(subject.one(packed('release', first?.claim?.batch)).packed.isChanged)
  assert.deepEqual([...subject.pairs('held/'), ...subject.pairs('about/')], [])
  assert.deepEqual(drain(subject), valuesOf(subject.jobs))
})

test('a second take in one transaction leaves an open segment for the next', () => {
  const subject = batchedWith(5)
  assert.equal(subject.take(1n, 1, true).jobs.length, 1)
  const { responses } = subject.run(
    ['a', 'b'].map((mark) => ({
      type: 'take',
      take: { queue, lease: 1n, mark, most: 2, spare: 0, ttl: 0, packs: true },
    })),
  )
  assert.deepEqual(
    responses.map((response) => response.type === 'take' && response.take.jobs.length),
    [2, 0],
  )
  assert.deepEqual(drain(subject), valuesOf(subject.jobs.slice(3)))
})

test('a transaction that cancels two jobs of one segment is refused, and cancels neither', () => {
  const subject = batchedWith(3)
  const result = subject.attempt(subject.jobs.slice(1).map(({ id }) => packed('cancel', '', [id])))
  assert.equal(!result.ok && result.error.code, 'invalid-request')
  assert.deepEqual(drain(subject), valuesOf(subject.jobs))
})

test('a revoked lease counts its lost attempts in the same order, wherever a time slice ends', () => {
  const subject = new Subject()
  subject.enqueue(5)
  assert.equal(subject.take(1n, 5, false).jobs.length, 5)
  subject.apply({ type: 'leaseRevoke', request: { id: 1n } })
  assert.equal(subject.pairs('about/').length, 5)
  const [whole, sliced] = subject.hashes()
  assert.deepEqual(sliced, whole)
})

test('the log entries of older releases see packed jobs as ordinary keys', () => {
  const subject = new Subject()
  subject.run([setBatched(true)])
  subject.enqueue(2)
  assert.deepEqual(subject.take(1n, 2, false, false), { jobs: [], waiting: 0, isPreparing: false })
  assert.equal(subject.take(1n, 2, false).jobs.length, 2)
})

test('keys that only look like those of a batched queue are left alone', () => {
  const subject = new Subject()
  const foreign = ['q/cursor', `q/held/${'0'.repeat(15)}1/m`, `q/segments/${'0'.repeat(16)}-${'0'.repeat(14)}`]
  subject.run([...foreign.map((key) => putOp(key, 'mine')), putOp('q/jobs/a', 'a')])
  assert.deepEqual(drain(subject), ['a'])
  while (subject.one(packed('unbatch')).packed.isChanged);
  assert.deepEqual(
    subject
      .pairs('')
      .filter(({ value }) => text(value) === 'mine')
      .map(({ key }) => text(key)),
    foreign,
  )
})

test('requests past the limits of a segment are refused', () => {
  const isValid = (op: RequestOp): boolean => validateTxn({ compare: [], success: [op], failure: [] }).ok
  const enqueues = (count: number, bytes: number): boolean =>
    isValid({ type: 'enqueue', enqueue: { queue, jobs: Array.from({ length: count }, () => new Uint8Array(bytes)) } })
  assert.deepEqual([enqueues(256, 1_024), enqueues(1, 4_096), enqueues(1, 0)], [true, true, true])
  assert.deepEqual(
    [enqueues(0, 0), enqueues(257, 0), enqueues(1, 4_097), enqueues(65, 4_096)],
    [false, false, false, false],
  )
  assert.deepEqual([packed('complete', 'nonsense'), packed('cancel'), packed('count', '', ['x'])].map(isValid), [
    false,
    false,
    false,
  ])
})
