/** Delayed and grouped segments. Their oracle is a queue in which the same jobs have keys of their own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, groupBy, latin1, spaceId, text, utf8, withLabChecks } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import {
  JOB_LIST,
  KEY_VALUE,
  PACKED_ACTION,
  type PackedResponse,
  type RequestOp,
} from '../../../protocol/etcd/index.ts'
import {
  batchName,
  DEFAULT_NAMES,
  encodeSegment,
  locateJob,
  segmentName,
  tableOf,
} from '../../../protocol/wire/index.ts'
import { READY_BYTES, readyKey } from '../key-layout.ts'
import { validateTxn } from '../validate.ts'
import { AUTOMATIC, enqueueOp, numbered, packedOp, setOp, takeOp, TestQueue } from './queue-commands.testkit.ts'
import type { QueueIndex } from './queue-index.ts'
import { unpackingChanges } from './unpacked-export.ts'

const WORKER = { autoPacks: true, appliesDefaults: true } as const
const ORDERED = { flow: { groups: { concurrency: 1 } } } as const
/** The queue rejects it after the operations before it have run. */
const FOREIGN_PUT = putOp('q/jobs/foreign', '')

const recordWith = (place: object): string =>
  JSON.stringify({ attempts: 10, backoffMs: 1_000, backoffFactor: 2, ...place, writes: 1, fromDefaults: DEFAULT_NAMES })

const delayedOp = (jobs: readonly string[], atMs: number): RequestOp =>
  enqueueOp(jobs, Object.fromEntries(jobs.map((job) => [job, recordWith({ atMs })])))

/** A job's group is the first letter of its name. */
const groupedOps = (jobs: readonly string[]): readonly RequestOp[] => [
  packedOp('control'),
  enqueueOp(jobs, Object.fromEntries(jobs.map((job) => [job, recordWith({ group: job[0] })]))),
]

function open(settings: object): TestQueue {
  const queue = new TestQueue('kinds', settings)
  queue.run([packedOp('control')])
  queue.run([packedOp('index')])
  return queue
}

function ask(queue: TestQueue, action: keyof typeof PACKED_ACTION, query?: object): PackedResponse {
  const packed = { queue: utf8('q'), action: PACKED_ACTION[action], batch: '', ids: [] }
  const op = { ...packed, query: { list: 0, after: EMPTY, limit: 1, revisions: [], ...query } }
  const [response] = queue.run([{ type: 'packed', packed: op }]).responses
  return response?.type === 'packed' ? response.packed : assert.fail()
}

/** The ids of a list, read in pages of two. */
function listed(queue: TestQueue, list: 'waiting' | 'due'): readonly string[] {
  const ids: string[] = []
  for (let after: Uint8Array = EMPTY; ;) {
    const { page = assert.fail() } = ask(queue, 'list', { list: JOB_LIST[list], after, limit: 2 })
    const keys = page.kvs.map((bytes) => KEY_VALUE.decode(bytes)).map((kv) => (kv.ok ? kv.value.key : assert.fail()))
    ids.push(...page.ids.map((id) => text(id)), ...keys.map((key) => text(key).slice('q/due/'.length + 16)))
    if (page.next.length === 0) return ids
    after = page.next
  }
}

const indexOf = ({ keys }: TestQueue): QueueIndex => keys.store.queues as QueueIndex

/** The entries of the queue's index, without its number. */
function entriesOf(queue: TestQueue): readonly string[] {
  const { number } = indexOf(queue).find(utf8('q')) ?? assert.fail()
  const start = readyKey(spaceId(0), number, 0, 0)
  const head = latin1(start, READY_BYTES - 1)
  const entries: string[] = []
  const cursor = queue.keys.engine.scan(start, readyKey(spaceId(0), number + 1, 0, 0))
  while (cursor.next())
    if (cursor.value.length === 0 || cursor.value.some((byte) => byte !== 0) || cursor.value.length === 1)
      entries.push(`${latin1(cursor.key)}=${latin1(cursor.value)}`.replaceAll(head, ''))
  cursor.close()
  return entries
}

function assertIndexFollowsKeys(queue: TestQueue): void {
  const before = entriesOf(queue)
  indexOf(queue).unregister(queue.keys.engine.writer, indexOf(queue).find(utf8('q')) ?? assert.fail())
  queue.run([packedOp('control')])
  queue.run([packedOp('index')])
  assert.deepEqual(entriesOf(queue), before)
}

/** One of the two queues, with a worker that knows where each of its jobs is. */
class Side {
  readonly queue: TestQueue
  /** The batch of each claimed job, or '' if it has a claim of its own. */
  readonly held = new Map<string, string>()
  #takes = 0

  constructor(settings: object) {
    this.queue = open(settings)
  }

  /** Takes all that may start. */
  drain(most: number): readonly string[] {
    const names: string[] = []
    for (;;) {
      const mark = `m${this.#takes++}`
      const { jobs, waiting } = this.queue.take(most, { ...WORKER, mark })
      for (const { job, isPacked } of jobs) {
        names.push(text(job?.value ?? EMPTY))
        this.held.set(text(job?.value ?? EMPTY), isPacked === true ? batchName(1n, mark) : '')
      }
      if (jobs.length === 0 && waiting === 0) return names
      assert.ok(this.#takes < 5_000, 'the takes spin')
    }
  }

  end(job: string, how: 'complete' | 'requeue'): void {
    const { queue } = this
    const batch = this.held.get(job) ?? assert.fail()
    const remove = (...sections: string[]): RequestOp[] => sections.map((one) => deleteOp(queue.key(one, job)))
    this.held.delete(job)
    if (batch !== '') queue.run([packedOp(how === 'complete' ? 'complete' : 'unpack', [queue.id(job)], batch)])
    if (how === 'requeue') queue.run(remove('claims'))
    else if (batch === '') queue.run(remove('jobs', 'claims', 'about'))
  }

  /** As a client does it. */
  cancel(job: string, atMs: number): void {
    const { queue } = this
    const due = `q/due/${String(atMs).padStart(15, '0')}-${queue.id(job)}`
    const own = ['jobs', 'later', 'about'].map((section) => deleteOp(queue.key(section, job)))
    queue.run([...own, deleteOp(due), packedOp('cancel', [queue.id(job)])])
  }

  loseWorker(): void {
    this.queue.revoke(1n)
    this.queue.grant(1n)
    this.held.clear()
  }

  describe(jobs: readonly string[]): object {
    const { queue } = this
    const names = new Map(jobs.map((job) => [queue.id(job), job]))
    const { waiting, active, delayed } = ask(queue, 'summary').summary ?? assert.fail()
    const inList = (list: 'waiting' | 'due') => listed(queue, list).map((id) => names.get(id))
    return {
      waiting,
      active,
      delayed,
      groups: ask(queue, 'groups').groups,
      ready: inList('waiting'),
      due: inList('due'),
    }
  }
}

const pick = fc.nat(50)
const STEP = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.tuple(
      fc.constant('grouped' as const),
      fc.array(fc.constantFrom('a', 'b', 'c'), { minLength: 1, maxLength: 5 }),
    ),
  },
  {
    weight: 3,
    arbitrary: fc.tuple(
      fc.constant('delayed' as const),
      fc.integer({ min: 1, max: 3 }),
      fc.integer({ min: 1, max: 30 }),
    ),
  },
  { weight: 3, arbitrary: fc.tuple(fc.constant('take' as const), fc.integer({ min: 1, max: 4 })) },
  {
    weight: 4,
    arbitrary: fc.tuple(fc.constantFrom('complete' as const, 'complete' as const, 'requeue' as const), pick),
  },
  { weight: 2, arbitrary: fc.tuple(fc.constantFrom('cancel' as const, 'extract' as const, 'wait' as const), pick) },
  {
    weight: 2,
    arbitrary: fc.tuple(fc.constantFrom(...(['plain', 'lose', 'roll-back', 'rebuild', 'unbatch'] as const))),
  },
)

function compare(concurrency: number, steps: readonly (typeof STEP extends fc.Arbitrary<infer T> ? T : never)[]): void {
  const flow = concurrency === 0 ? undefined : { groups: { concurrency } }
  const sides = [new Side({ ...AUTOMATIC, flow }), new Side({ batched: false, flow })] as const
  const [packed, keyed] = sides
  const [jobs, dueMs]: [string[], Map<string, number>] = [[], new Map()]
  const named = (letters: readonly string[]): string[] =>
    letters.map((one) => jobs[jobs.push(one + jobs.length) - 1] as string)
  const run = (ops: readonly RequestOp[]): void => sides.forEach(({ queue }) => queue.run(ops))
  for (const step of steps) {
    const [type] = step
    if (type === 'grouped') run(groupedOps(named(step[1])))
    if (type === 'plain') run([enqueueOp(named(['p']))])
    if (type === 'delayed') {
      const [names, atMs] = [named(Array.from({ length: step[1] }, () => 'd')), packed.queue.timeMs + step[2]]
      for (const name of names) dueMs.set(name, atMs)
      run([delayedOp(names, atMs)])
    }
    if (type === 'take') {
      // A group without a key may have a later turn, so only the order within each group must be the same.
      const [own, expected] = sides.map((side) =>
        groupBy(side.drain(step[1]), (job) => job.charAt(0).replace('d', 'p')),
      )
      assert.deepEqual(own, expected)
    }
    if (type === 'complete' || type === 'requeue') {
      const job = [...keyed.held.keys()].toSorted().at(step[1] % keyed.held.size)
      if (job !== undefined) for (const side of sides) side.end(job, type)
    }
    const job =
      (type === 'cancel' || type === 'extract') && jobs.filter((one) => !keyed.held.has(one)).at(-1 - (step[1] % 8))
    if (type === 'cancel' && job) for (const side of sides) side.cancel(job, dueMs.get(job) ?? 0)
    if (type === 'extract' && job) packed.queue.run([packedOp('extract', [packed.queue.id(job)])])
    if (type === 'wait') for (const { queue } of sides) queue.timeMs += step[1]
    if (type === 'lose') for (const side of sides) side.loseWorker()
    if (type === 'rebuild') assertIndexFollowsKeys(packed.queue)
    if (type === 'roll-back') {
      const before = entriesOf(packed.queue)
      const failing = [
        takeOp(3, { ...WORKER, mark: 'x' }),
        ...groupedOps(['a']),
        delayedOp(['d'], 10 ** 9),
        FOREIGN_PUT,
      ]
      assert.equal(typeof packed.queue.attempt(failing), 'string')
      assert.deepEqual(entriesOf(packed.queue), before)
    }
    if (type === 'unbatch') {
      packed.queue.run([setOp({ batched: false, flow })])
      while (packed.queue.act(packedOp('unbatch')).isChanged);
      assert.equal(
        packed.queue.keys.store.queues.counts.totals(indexOf(packed.queue).find(utf8('q')) ?? assert.fail()).segments,
        0,
      )
      for (const name of packed.held.keys()) packed.held.set(name, '')
      packed.queue.run([setOp({ ...AUTOMATIC, flow })])
    }
    assert.deepEqual(packed.describe(jobs), keyed.describe(jobs), `after ${type}`)
  }
  assertIndexFollowsKeys(packed.queue)
}

test('packed jobs behave like jobs with keys, and their index follows from the keys', () => {
  const steps = fc.array(STEP, { minLength: 10, maxLength: 40 })
  fc.assert(
    fc.property(fc.nat(2), steps, (...given) => withLabChecks(() => compare(...given))),
    { seed: SEED, numRuns: 40 },
  )
})

test('a delayed segment costs one key, and joins the back of the queue when it is due', () => {
  const queue = new TestQueue('kinds', AUTOMATIC)
  queue.run([delayedOp(['second', 'third'], 1_020), delayedOp(['first'], 1_010)])
  assert.equal(queue.changes, '+segments/second +segments/first')
  queue.run([enqueueOp(['ready'])])
  queue.timeMs = 1_009
  const early = queue.take(1, { ...WORKER, mark: 'a' }, [enqueueOp(['also'])])
  assert.deepEqual([early.names, early.nextDueMs], ['ready', 1_010])
  queue.timeMs = 1_020
  assert.equal(queue.take(1, { ...WORKER, mark: 'b' }).names, 'also')
  queue.run([enqueueOp(['last'])])
  const due = queue.take(1, { ...WORKER, mark: 'c', spare: 2 })
  assert.equal(due.names, 'first second third')
  assert.deepEqual(
    due.jobs.map(({ about }) => about),
    [undefined, undefined, undefined],
  )
})

test('the take that finds a segment due claims from it, and promotes the rest', () => {
  const queue = new TestQueue('kinds', AUTOMATIC)
  queue.run([delayedOp(['a'], 1_010), delayedOp(['b', 'c'], 1_011), delayedOp(['d'], 1_012), delayedOp(['e'], 2_000)])
  queue.timeMs = 1_012
  const { names, waiting, nextDueMs } = queue.take(2, WORKER)
  assert.deepEqual([names, waiting, nextDueMs], ['a b', 2, 2_000])
  queue.run([enqueueOp(['new'])])
  assert.equal(queue.take(9, { ...WORKER, mark: 'b' }).names, 'c d new')
})

test('among many due segments, a job with a priority goes first', () => {
  const queue = new TestQueue('kinds', AUTOMATIC)
  for (const job of numbered(40)) queue.run([delayedOp([job], 1_010)])
  const urgent = `!0${'0'.repeat(16)}-${'0'.repeat(16)}`
  queue.run([putOp(`q/later/${urgent}`, 'urgent'), putOp(`q/due/000000000001020-${urgent}`, '')])
  queue.timeMs = 1_020
  assert.equal(queue.take(1, WORKER).names, 'urgent')
})

test('no job overtakes a segment that the same take has promoted', () => {
  const queue = open({ ...AUTOMATIC, flow: { concurrency: 5 } })
  const low = `q/jobs/~1${'0'.repeat(16)}-${'0'.repeat(16)}`
  queue.run([putOp(low, 'low'), delayedOp(['due'], 1_010)])
  queue.timeMs = 1_010
  const promoting = queue.take(1, { ...WORKER, mark: 'a' })
  assert.deepEqual([promoting.names, promoting.waiting], ['', 2])
  assert.equal(queue.take(2, { ...WORKER, mark: 'b' }).names, 'due low')
})

test('a group gets a key only if it has more jobs, and then takes turns', () => {
  const queue = open(AUTOMATIC)
  queue.run(groupedOps(['a1', 'b1', 'b2', 'b3']))
  queue.run(groupedOps(['c1']))
  assert.equal(queue.take(1, { ...WORKER, mark: 'a' }).names, 'a1')
  assert.doesNotMatch(queue.changes, /groups\/a/)
  const rest = ['b', 'c', 'd', 'e'].map((mark) => queue.take(1, { ...WORKER, mark }).names)
  assert.deepEqual(rest, ['b1', 'c1', 'b2', 'b3'])
})

test('the jobs of a group keep their order, however they are unpacked', () => {
  const queue = open(AUTOMATIC)
  queue.run(groupedOps(['a1', 'a2']))
  queue.take(2, WORKER)
  const unpack = (job: string): RequestOp => packedOp('unpack', [queue.id(job)], batchName(1n, 'm'))
  queue.run([unpack('a2')])
  queue.run([putOp('other', ''), unpack('a1')])
  queue.revoke(1n)
  assert.equal(queue.take(2, { ...WORKER, lease: 2n }).names, 'a1 a2')
})

test('the rate of a group counts the start of its only job', () => {
  const queue = open({ ...AUTOMATIC, flow: { groups: { rate: { limit: 1, windowMs: 100 } } } })
  queue.run(groupedOps(['a1']))
  assert.equal(queue.take(1, { ...WORKER, mark: 'a' }).names, 'a1')
  queue.run(groupedOps(['a2']))
  assert.equal(queue.take(1, { ...WORKER, mark: 'b' }).names, '')
  queue.timeMs += 100
  assert.equal(queue.take(1, { ...WORKER, mark: 'c' }).names, 'a2')
})

test('a take leaves a group alone whose next job is in a segment that its transaction has changed', () => {
  const queue = open(AUTOMATIC)
  queue.run(groupedOps(['a1', 'b1']))
  queue.run(groupedOps(['a2']))
  const taken = queue.take(3, WORKER, [packedOp('cancel', [queue.id('b1')])])
  assert.deepEqual([taken.names, taken.waiting], ['', 2])
})

test('a job has its own keys until a command of this release has indexed its queue, or if a user’s role is narrow', () => {
  const old = new TestQueue('nonces', AUTOMATIC)
  old.level = 'kinds'
  for (const queue of [old, new TestQueue('kinds', { batched: true }, { hasNarrowUser: () => true })]) {
    queue.run([delayedOp(['d'], 2_000), ...groupedOps(['a'])])
    assert.equal(queue.changes, '+about/d +later/d +due/000000000002000-d +about/a +jobs/a')
  }
})

test('older commands see every segment as ready, and the first new one files restored segments by their kind', () => {
  const queue = new TestQueue('nonces', AUTOMATIC)
  const restored = (job: string, sub: number, place: object): RequestOp => {
    const records = tableOf([utf8(recordWith(place))])
    const value = encodeSegment({ timeMs: 1, positions: Uint8Array.of(0), jobs: [utf8(job)], records })
    const op = putOp(`q/segments/${segmentName(900, sub, 1)}`, '')
    return op.type === 'put' ? { ...op, put: { ...op.put, value } } : op
  }
  queue.run([restored('d', 0, { atMs: 2_000 }), restored('a1', 1, { group: 'a' }), restored('a2', 2, { group: 'a' })])
  assert.equal(listed(queue, 'waiting').length, 3)
  queue.level = 'kinds'
  // The second builds the index of flow control, which the first has turned on.
  queue.run([packedOp('index')])
  queue.run([packedOp('index')])
  assert.deepEqual([listed(queue, 'due').length, indexOf(queue).find(utf8('q'))?.isControlled], [1, true])
  queue.run([setOp({ ...AUTOMATIC, ...ORDERED })])
  assert.equal(queue.take(3, WORKER).names, 'a1')
  assertIndexFollowsKeys(queue)
})

test('a page of delayed jobs has packed and extracted ones in order', () => {
  const queue = new TestQueue('kinds', AUTOMATIC)
  const jobs = numbered(10)
  queue.run([delayedOp(jobs, 2_000)])
  for (const job of ['j1', 'j3', 'j4', 'j5', 'j6', 'j7', 'j8'])
    assert.ok(queue.act(packedOp('extract', [queue.id(job)])).isChanged)
  assert.deepEqual(
    listed(queue, 'due'),
    jobs.map((job) => queue.id(job)),
  )
  assert.deepEqual(ask(queue, 'count'), { isChanged: false, waiting: 0, held: 0, delayed: 3, groups: [] })
})

test('an export gives delayed and grouped jobs the keys that a client would', () => {
  const queue = open({ batched: true })
  queue.run([delayedOp(['d'], 2_000), ...groupedOps(['a'])])
  const changes = [...unpackingChanges(queue.keys.engine, spaceId(0), queue.keys.store.revision)]
  const segmentOf = (job: string): string => `-q/segments/${locateJob(queue.id(job))?.segment}`
  assert.deepEqual(
    changes.map(({ key, put }) => (put === undefined ? '-' : '') + text(key)),
    [
      queue.key('about', 'a'),
      queue.key('jobs', 'a'),
      segmentOf('a'),
      queue.key('about', 'd'),
      queue.key('later', 'd'),
      `q/due/000000000002000-${queue.id('d')}`,
      segmentOf('d'),
    ],
  )
})

test('the jobs of a segment have one due time, or a group each, or neither', () => {
  const isValid = (...places: (object | undefined)[]): boolean => {
    const jobs = numbered(places.length)
    const records = Object.fromEntries(places.flatMap((place, i) => (place ? [[`j${i}`, recordWith(place)]] : [])))
    return validateTxn({ compare: [], success: [enqueueOp(jobs, records)], failure: [] }).ok
  }
  assert.ok(
    isValid({ atMs: 1 }, { atMs: 1, attempts: 2 }) && isValid({ group: 'a' }, { group: 'b' }) && isValid({}, undefined),
  )
  const mixed = [[{ atMs: 1 }, { atMs: 2 }], [{ atMs: 1 }, undefined], [{ group: 'a' }, {}], [{ group: 'a', atMs: 1 }]]
  const malformed = [
    { atMs: -1 },
    { atMs: '1' },
    { atMs: 10 ** 15 },
    { group: '' },
    { group: 1 },
    { group: 'a', slot: true },
  ]
  for (const places of [...mixed, ...malformed.map((place) => [place])])
    assert.ok(!isValid(...places), JSON.stringify(places))
})
