/**
 * Random `take` transactions and client-side claims, checked against a model without an index. Each run executes at
 * once and in time slices with reopening; both must leave the same records.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import { spaceId, text, toHex, utf8 } from '../../../platform/base/index.ts'
import { deleteOp, putOp, rangeOp } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import type { RequestOp, TakeResponse } from '../../../protocol/etcd/index.ts'
import { RANGE_RESPONSE, TXN_RESPONSE, RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { spaceInterval } from '../key-layout.ts'
import type { MvccOperation } from '../apply.ts'
import { openStore, type MvccStore } from '../store.ts'

const SPACE = spaceId(3)
const QUEUE = 'a/jobs/b'
const HIGH = `!2${'0'.repeat(16)}-${'0'.repeat(16)}`
const LOW = `~1${'0'.repeat(16)}-${'0'.repeat(16)}`
const IDS = ['x', 'y', 'z/jobs/1', HIGH, LOW, `${'0'.repeat(16)}-${'1'.repeat(16)}`]
const LEASES = [1n, 2n]
const START_MS = 1_000_000
/** Reading this many keys exceeds the per-write limit. */
const TOO_MANY = 40

/** Coverage counters across all runs, to guard against a vacuous test. */
const seen = { paused: 0, taken: 0, refused: 0, takenBack: 0 }

type Step =
  | {
      readonly type: 'push' | 'claim' | 'complete' | 'giveBack' | 'forget'
      readonly id: string
      readonly lease: bigint
    }
  | { readonly type: 'delay' | 'early'; readonly id: string; readonly inMs: number }
  | { readonly type: 'settings'; readonly id: string }
  | { readonly type: 'take'; readonly lease: bigint; readonly most: number; readonly spare: number }

type Action =
  | { readonly type: 'txn'; readonly steps: readonly Step[]; readonly fails: boolean; readonly passedMs: number }
  | { readonly type: 'revoke'; readonly lease: bigint }
  | { readonly type: 'compact' }

const id = fc.constantFrom(...IDS)
const lease = fc.constantFrom(...LEASES)
const inMs = fc.integer({ min: -20, max: 60 })
const take = fc.record({
  type: fc.constant('take' as const),
  lease,
  most: fc.integer({ min: 1, max: 3 }),
  spare: fc.nat({ max: 2 }),
})
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 3, arbitrary: take },
  fc.record({ type: fc.constantFrom('push', 'claim', 'complete', 'giveBack', 'forget' as const), id, lease }),
  { weight: 2, arbitrary: fc.record({ type: fc.constant('push' as const), id, lease }) },
  fc.record({ type: fc.constantFrom('delay', 'early' as const), id, inMs }),
  fc.record({
    type: fc.constant('settings' as const),
    id: fc.constantFrom('{"paused":true}', '{"paused":false}', '{}', 'null', 'paused', '[]'),
  }),
)
const action: fc.Arbitrary<Action> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      type: fc.constant('txn' as const),
      steps: fc.array(step, { minLength: 1, maxLength: 4 }),
      fails: fc.nat({ max: 9 }).map((drawn) => drawn === 0),
      passedMs: fc.nat({ max: 30 }),
    }),
  },
  { weight: 6, arbitrary: take.map((one) => ({ type: 'txn' as const, steps: [one], fails: false, passedMs: 1 })) },
  fc.record({ type: fc.constant('revoke' as const), lease }),
  fc.constant({ type: 'compact' as const }),
)

const key = (section: string, rest: string): string => `${QUEUE}/${section}/${rest}`
const due = (atMs: number, job: string): string => key('due', `${String(atMs).padStart(15, '0')}-${job}`)

type Pair = { value: string; created: number; version: number; place: number; changed: number; lease: bigint }

/** Reference model: all keys, with a transaction's changes applied one by one. */
class Model {
  revision = 1
  pairs = new Map<string, Pair>()
  #gone = new Map<string, number>()
  #place = 0

  begin(): () => void {
    const before = { pairs: new Map(this.pairs), gone: new Map(this.#gone) }
    this.#place = 0
    return () => {
      this.pairs = before.pairs
      this.#gone = before.gone
      this.#place = 0
    }
  }

  end(): void {
    if (this.#place > 0) this.revision++
  }

  put(name: string, value: string | undefined, onLease = 0n): void {
    const before = this.pairs.get(name)
    this.pairs.set(name, {
      value: value ?? before?.value ?? '',
      created: before?.created ?? this.revision + 1,
      version: (before?.version ?? 0) + 1,
      place: this.#place++,
      changed: this.revision + 1,
      lease: onLease,
    })
  }

  delete(name: string): void {
    if (!this.pairs.delete(name)) return
    this.#gone.set(name, this.revision + 1)
    this.#place++
  }

  hasChanged(name: string): boolean {
    return (this.pairs.get(name)?.changed ?? this.#gone.get(name) ?? 0) > this.revision
  }

  #idsIn(section: string): string[] {
    const prefix = key(section, '')
    return [...this.pairs.keys()].filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length))
  }

  take({ lease: onLease, most, spare }: Extract<Step, { type: 'take' }>, timeMs: number): string[] {
    if (this.pairs.get(`${QUEUE}/settings`)?.value === '{"paused":true}') {
      seen.paused++
      return []
    }
    const isDue = (item: string): boolean => Number(item.slice(0, 15)) <= timeMs
    for (const item of this.#idsIn('due').sort().filter(isDue)) {
      const job = item.slice(16)
      const [from, later, jobs] = [key('due', item), key('later', job), key('jobs', job)]
      if ([from, later, jobs].some((name) => this.hasChanged(name))) continue
      const waiting = this.pairs.get(later)
      if (waiting !== undefined && this.pairs.has(jobs)) {
        if (this.hasChanged(due(timeMs + 1_000, job))) continue
        this.put(due(timeMs + 1_000, job), '')
      } else if (waiting !== undefined) {
        this.put(jobs, waiting.value)
        this.delete(later)
      }
      this.delete(from)
    }
    const place = (job: string): (number | string)[] => {
      const pair = this.pairs.get(key('jobs', job)) as Pair
      return [job === HIGH ? 0 : job === LOW ? 2 : 1, pair.created, pair.place, job]
    }
    const free = this.#idsIn('jobs')
      .filter((job) => !this.pairs.has(key('claims', job)))
      .filter((job) => !this.hasChanged(key('claims', job)) && !this.hasChanged(key('about', job)))
      .map((job) => ({ job, place: place(job) }))
      .sort((a, b) => {
        const differs = a.place.findIndex((part, i) => part !== b.place[i])
        return (a.place[differs] as number) < (b.place[differs] as number) ? -1 : 1
      })
    const taken: string[] = []
    const early: [string, number][] = []
    for (const { job } of free) {
      const atMs = Number(this.pairs.get(key('about', job))?.value.match(/\d+/)?.[0] ?? 0)
      if (taken.length === most + spare) break
      if (atMs > timeMs) early.push([job, atMs])
      else if (taken.length >= most && this.pairs.has(key('about', job))) break
      else taken.push(job)
    }
    for (const [job, atMs] of early) {
      if ([due(atMs, job), key('later', job), key('jobs', job)].some((name) => this.hasChanged(name))) continue
      this.put(key('later', job), this.pairs.get(key('jobs', job))?.value)
      this.put(due(atMs, job), '')
      this.delete(key('jobs', job))
    }
    for (const job of taken) {
      this.put(key('claims', job), `m ${timeMs}`, onLease)
      if (this.pairs.has(key('about', job))) this.put(key('about', job), undefined)
    }
    return taken
  }
}

type Change = { readonly name: string; readonly value: string | undefined; readonly lease?: bigint }

/** The puts and deletions of a step; undefined if it takes jobs. */
function changesOf(one: Exclude<Step, { type: 'take' }>, timeMs: number): readonly Change[] {
  const { id: job } = one
  switch (one.type) {
    case 'push':
      return [{ name: key('jobs', job), value: job }]
    case 'claim':
      return [{ name: key('claims', job), value: 'old', lease: one.lease }]
    case 'giveBack':
      return [{ name: key('claims', job), value: undefined }]
    case 'complete':
      return [key('jobs', job), key('claims', job), key('about', job)].map((name) => ({ name, value: undefined }))
    case 'forget':
      return [{ name: key('jobs', job), value: undefined }]
    case 'delay':
      return [
        { name: key('later', job), value: `late ${job}` },
        { name: due(timeMs + one.inMs, job), value: '' },
      ]
    case 'settings':
      return [{ name: `${QUEUE}/settings`, value: job }]
    case 'early':
      return [{ name: key('about', job), value: `{"atMs":${timeMs + one.inMs}}` }]
    default:
      return one satisfies never
  }
}

/** The store under test: writes run in small time slices, with reopening in between. */
class Subject {
  readonly engine = createSortedEngine()
  #store: MvccStore
  readonly #left: number
  #applied = 0
  constructor(left: number) {
    this.#left = left
    this.#store = this.#open()
  }
  #open(): MvccStore {
    return openStore(this.engine, SPACE, { maxPairsPerWrite: TOO_MANY - 1, maxIndexed: 2 })
  }
  apply(operation: MvccOperation): ReturnType<MvccStore['apply']> {
    const slice = { writer: this.engine.writer, left: this.#left }
    for (let slices = 0; ; slices++) {
      const result = this.#store.applySlice(operation, { ...slice })
      if (result !== undefined) return result
      if (slices !== this.#applied++ % 4) continue
      this.#store = this.#open()
      if (this.#store.hasLeftovers()) seen.takenBack++
      while (this.#store.hasLeftovers()) this.#store.takeBackLeftovers({ ...slice })
    }
  }
  compact(): void {
    this.apply({ type: 'compact', request: { revision: this.#store.revision, physical: false } })
    // Each server removes old versions at its own pace.
    if (this.#left > 10) while (!this.#store.removeOldVersions(100, this.engine.writer));
  }
  pairs(): Map<string, Omit<Pair, 'place' | 'changed'>> {
    const cursor = this.#store.read({ ...RANGE_DEFAULTS, key: utf8(QUEUE), rangeEnd: utf8('b') })
    while (!cursor.step(1_000));
    const result = cursor.result()
    const decoded = result.ok ? RANGE_RESPONSE.decode(result.value.body) : result
    assert.ok(decoded.ok)
    return new Map(
      decoded.value.kvs.map((kv) => [
        text(kv.key),
        { value: text(kv.value), created: kv.createRevision, version: kv.version, lease: kv.lease },
      ]),
    )
  }
  /** The records of the queue index. */
  index(): string[] {
    const { start, end } = spaceInterval(SPACE)
    const cursor = this.engine.scan(start, end)
    const found: string[] = []
    while (cursor.next()) if ((cursor.key[3] as number) >= 8) found.push(`${toHex(cursor.key)}=${toHex(cursor.value)}`)
    return found
  }
}

function run(actions: readonly Action[]): void {
  const subjects = [new Subject(Number.POSITIVE_INFINITY), new Subject(3)]
  const model = new Model()
  const both = (operation: MvccOperation): ReturnType<MvccStore['apply']> => {
    const [one, other] = subjects.map((subject) => subject.apply(operation))
    assert.deepEqual(one, other)
    return one as ReturnType<MvccStore['apply']>
  }
  const grant = (each: bigint): unknown => both({ type: 'leaseGrant', request: { id: each, ttl: 60n } })
  for (const each of LEASES) grant(each)
  const many = Array.from({ length: TOO_MANY }, (_, i) => putOp(`many/${i}`, ''))
  both({ type: 'txn', request: { compare: [], success: many, failure: [] } })
  model.revision++
  let timeMs = START_MS
  let isReady = false
  let isRegistered = false
  let preparing = 0

  for (const one of actions) {
    if (one.type === 'compact') {
      for (const subject of subjects) subject.compact()
    } else if (one.type === 'revoke') {
      both({ type: 'leaseRevoke', request: { id: one.lease } })
      model.begin()
      for (const [name, pair] of [...model.pairs].sort(([a], [b]) => (a < b ? -1 : 1)))
        if (pair.lease === one.lease) {
          model.delete(name)
          const job = name.slice(key('claims', '').length)
          const about = key('about', job)
          const isLost = isReady || isRegistered
          if (isLost && model.pairs.has(key('jobs', job)) && !model.pairs.has(about))
            model.put(about, '{"attempts":10,"backoffMs":1000,"backoffFactor":2,"writes":0}')
        }
      model.end()
      grant(one.lease)
    } else {
      timeMs += one.passedMs
      const undo = model.begin()
      const success: RequestOp[] = []
      const touched = new Set<string>()
      const takes: { readonly at: number; readonly taken: string[] }[] = []
      for (const each of one.steps) {
        if (each.type === 'take') {
          const { lease: onLease, most, spare } = each
          const taken = isReady ? model.take(each, timeMs) : []
          takes.push({ at: success.length, taken })
          success.push({ type: 'take', take: { queue: utf8(QUEUE), lease: onLease, mark: 'm', most, spare, ttl: 0 } })
          // A client cannot know which jobs `take` will claim, so its own operations come first.
          break
        }
        const changes = changesOf(each, timeMs)
        if (changes.some(({ name }) => touched.has(name))) continue
        for (const { name, value, lease: onLease = 0n } of changes) {
          touched.add(name)
          success.push(value === undefined ? deleteOp(name) : putOp(name, value, { lease: onLease }))
          if (value === undefined) model.delete(name)
          else model.put(name, value, onLease)
        }
      }
      if (one.fails) success.push(rangeOp('many/', 'many0'))
      const result = both({ type: 'do', request: { compare: [], success, failure: [] }, timeMs })
      assert.equal(result.ok, !one.fails)
      if (!result.ok) {
        undo()
        seen.refused++
        continue
      }
      const response = TXN_RESPONSE.decode(result.value.body)
      assert.ok(response.ok)
      for (const { at, taken } of takes) {
        const answer: TakeResponse = (response.value.responses[at] as { take: TakeResponse }).take
        if (!isReady && !answer.isPreparing) {
          // Only a lone `take` builds the queue's index.
          assert.equal(success.length, 1)
          isReady = true
          taken.push(...model.take(one.steps[0] as Extract<Step, { type: 'take' }>, timeMs))
        }
        assert.equal(answer.isPreparing, !isReady)
        if (success.length === 1) isRegistered = true
        if (!isReady && success.length === 1) preparing++
        const ids = answer.jobs.map(({ job }) => text((job as { key: Uint8Array }).key).slice(key('jobs', '').length))
        assert.deepEqual(ids, taken)
        seen.taken += taken.length
      }
      model.end()
    }
    for (const subject of subjects) {
      const expected = [...model.pairs].map(
        ([name, { value, created, version, lease }]) => [name, { value, created, version, lease }] as const,
      )
      assert.deepEqual(subject.pairs(), new Map(expected.sort(([a], [b]) => (a < b ? -1 : 1))))
    }
    assert.deepEqual(subjects[0]?.index(), subjects[1]?.index())
  }
  assert.ok(preparing <= IDS.length * 2 + 1, `${preparing} takes found the queue not ready`)
}

test('take claims the same jobs as a model without an index', () => {
  fc.assert(fc.property(fc.array(action, { minLength: 1, maxLength: 60, size: 'max' }), run), {
    seed: SEED,
    numRuns: 100,
  })
  assert.ok(seen.taken > 300 && seen.paused > 50 && seen.refused > 50 && seen.takenBack > 50, JSON.stringify(seen))
})
