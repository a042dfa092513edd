/** The index of groups is a function of the queue's keys: after any write it equals what a model derives from them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, readU53, spaceId, startsWith, text, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { GroupRecord, QueueLimits } from '../../../protocol/wire/index.ts'
import { batchName, encodeGroupRecord, MAX_GROUP_BYTES, MAX_GROUPED_KEY_BYTES } from '../../../protocol/wire/index.ts'
import type { StoreOptions } from '../apply.ts'
import { readyKey } from '../key-layout.ts'
import type { GroupCounts } from './group-index.ts'
import { BATCHED, enqueueOp, packedOp, TestQueue } from './queue-commands.testkit.ts'
import { pushOps } from './queue-groups.testkit.ts'
import type { QueueIndex } from './queue-index.ts'
import { expiryMs, nextStartMs } from './start-rate.ts'

/** The priority in a generated id overrides that of the metadata. */
const GENERATED = `!0${'0'.repeat(16)}-${'0'.repeat(16)}`
const IDS = ['1', '2', '3', '4', '5', GENERATED]
const GROUPS = ['a', 'b', 'c']
const RATES = [1, 2].map((limit) => ({ limit, windowMs: 100 }))
const LIMITS: readonly QueueLimits[] = [{}, { concurrency: 1, rate: RATES[0] }, { concurrency: 2, rate: RATES[1] }]
const NOW_MS = 150

function open(options: StoreOptions = {}) {
  const queue = new TestQueue('order', { ...BATCHED, flow: { concurrency: 99 } }, options)
  const { queues } = queue.keys.store
  return { queue, index: (queues as QueueIndex).groups, indexed: queues.find(utf8('q')) ?? assert.fail() }
}

type About = { group?: string | undefined; slot?: boolean; priority?: number; front?: boolean }

/** The keys of a queue. `jobs` has their create revisions, and none that has a lease. */
class Model {
  readonly jobs = new Map<string, number>()
  readonly created = new Map<string, number>()
  readonly claims = new Set<string>()
  readonly later = new Set<string>()
  readonly about = new Map<string, About>()
  readonly keys = new Map<string, { readonly record: GroupRecord | undefined; readonly revision: number }>()

  group(name: string) {
    const ids = IDS.filter((id) => this.about.get(id)?.group === name)
    const claimed = ids.filter((id) => this.jobs.has(id) && this.claims.has(id))
    const delayed = ids.filter((id) => !this.jobs.has(id) && this.later.has(id))
    const hasSlot = (id: string): boolean => this.about.get(id)?.slot === true
    const placeOf = (id: string): readonly number[] => {
      const { priority = 0, front = false } = id === GENERATED ? { priority: 9 } : (this.about.get(id) ?? {})
      return [Number(!hasSlot(id)), -priority, (front ? -1 : 1) * (this.jobs.get(id) ?? 0)]
    }
    const ready = sortedBy(
      ids.filter((id) => this.jobs.has(id) && !this.claims.has(id)),
      placeOf,
    )
    const readyWithSlot = ready.filter(hasSlot).length
    const slots = readyWithSlot + claimed.length + delayed.filter(hasSlot).length
    const counts: GroupCounts = {
      ready: ready.length,
      readyWithSlot,
      claimed: claimed.length,
      delayed: delayed.length,
      slots,
    }
    const key = this.keys.get(name)
    const first = this.jobs.get(ready[0] ?? '') ?? 0
    const exists = ready.length + claimed.length + delayed.length > 0 || key?.record !== undefined
    const isForeign = key !== undefined && key.record === undefined
    return { name, ready, counts, record: key?.record, first, turn: key?.revision ?? first, exists, isForeign }
  }

  /** The groups of each list that `visitCandidates` passes, and the time that it returns. */
  candidates({ concurrency = Infinity, rate }: QueueLimits) {
    const waiting = GROUPS.map((name) => this.group(name)).filter(
      ({ ready, isForeign }) => ready.length > 0 && !isForeign,
    )
    const judged = waiting.map(({ name, counts, record, turn, first }) => {
      const needed = 1 + (counts.readyWithSlot > 0 ? counts.claimed : counts.slots)
      const untilMs = nextStartMs(record?.rate, record?.starts ?? [])
      const own = record?.rate?.limit ?? 0
      if (needed > (record?.concurrency ?? Infinity))
        return { name, first, list: 1, by: [needed], isSeen: needed <= concurrency }
      if (untilMs === 0) return { name, first, list: 0, by: [turn], isSeen: true }
      if (own !== rate?.limit) return { name, first, list: 2, by: [own, untilMs], isSeen: true }
      return { name, first, list: 3, by: [untilMs], isSeen: untilMs <= NOW_MS }
    })
    const sorted = sortedBy(judged, ({ list, by }) => [list, ...by])
    const nextMs = sorted.find(({ list, isSeen }) => list === 3 && !isSeen)?.by[0] ?? Infinity
    return { seen: sorted.filter(({ isSeen }) => isSeen), nextMs }
  }
}

function sortedBy<T>(items: readonly T[], keyOf: (item: T) => readonly number[]): T[] {
  return items.toSorted(
    (a, b) =>
      keyOf(a)
        .map((part, at) => part - (keyOf(b)[at] ?? 0))
        .find(Boolean) ?? 0,
  )
}

type Choose = <T>(choices: readonly T[]) => T

/** Changes one key of the model at `revision`, and returns that write. */
function randomWrite(model: Model, revision: number, choose: Choose): RequestOp {
  const section = choose(['jobs', 'jobs', 'claims', 'later', 'about', 'about', 'groups', 'groups'] as const)
  const id = choose(section === 'groups' ? GROUPS : IDS)
  const key = `q/${section}/${id}`
  if (choose(section === 'claims' ? [true, true, false] : [true, false, false, false, false])) {
    model[section === 'groups' ? 'keys' : section].delete(id)
    if (section === 'jobs') model.created.delete(id)
    return deleteOp(key)
  }
  if (section === 'groups') {
    const limits = { concurrency: choose([undefined, 1, 1, 2]), rate: choose([undefined, ...RATES]) }
    const own: GroupRecord = { ...limits, starts: [[choose([40, 50, 51, 60]), choose([1, 2, 2])]] }
    const record = choose([own, own, own, own, undefined])
    model.keys.set(id, { record, revision })
    return putOp(key, record === undefined ? 'mine' : encodeGroupRecord(record))
  }
  if (section === 'about') {
    const place = choose([{}, {}, { priority: 5 }, { priority: 50 }, { priority: -50 }, { front: true }])
    model.about.set(id, { ...place, group: choose([...GROUPS, 'a', 'b', undefined]), slot: choose([true, false]) })
    return putOp(key, JSON.stringify({ attempts: 3, writes: 1, ...model.about.get(id) }))
  }
  if (section !== 'jobs') {
    model[section].add(id)
    return putOp(key, '')
  }
  // A key with a lease is a client's lock.
  const lease = choose([0n, 0n, 0n, 0n, 1n])
  const created = model.created.get(id) ?? revision
  model.created.set(id, created)
  if (lease === 0n) model.jobs.set(id, created)
  else model.jobs.delete(id)
  return putOp(key, '', { lease })
}

function check(model: Model, { index, indexed }: ReturnType<typeof open>): void {
  const groups = GROUPS.map((name) => model.group(name))
  const existing = groups.filter(({ exists }) => exists)
  assert.deepEqual(index.totals(indexed), { active: model.claims.size, groups: existing.length })
  for (const id of IDS) assert.equal(index.has(indexed, utf8(id)), model.about.get(id)?.group !== undefined)
  for (const { name, ready, counts, turn } of groups) {
    const found = index.group(indexed, utf8(name))
    const firstTwo = index.readyJobs(indexed, utf8(name), 2).map((id) => text(id))
    assert.deepEqual([found.counts, readU53(found.turn, 0), firstTwo], [counts, turn, ready.slice(0, 2)])
  }
  const listed: unknown[] = []
  index.visitGroups(indexed, (name, counts) => listed.push([text(name), counts]) < 2)
  assert.deepEqual(
    listed,
    existing.slice(0, 2).map(({ name, counts }) => [name, counts]),
  )

  const ready = groups.flatMap((group) => group.ready)
  const page = index.page(indexed, EMPTY, 9)
  const pages = [page, index.page(indexed, page[1]?.position ?? utf8('z'), 2)]
  assert.deepEqual(
    pages.map((one) => one.map(({ id }) => text(id))),
    [ready, ready.slice(1, 3)],
  )

  for (const limits of LIMITS) {
    const visited: string[] = []
    const nextMs = index.visitCandidates(indexed, limits, NOW_MS, (name, list) => visited.push(list + text(name)) > 0)
    const expected = model.candidates(limits)
    assert.deepEqual([visited, nextMs], [expected.seen.map(({ list, name }) => list + name), expected.nextMs])
  }
  const heads = model.candidates({}).seen.filter(({ list }, at, all) => all[at - 1]?.list !== list)
  assert.deepEqual(
    index.firstRevisions(indexed),
    heads.map(({ first }) => first),
  )

  const idle: unknown[] = []
  index.visitIdle(indexed, (name, atMs) => idle.push([text(name), atMs]) > 0)
  const finished = groups.flatMap(({ name, counts, record }) =>
    record !== undefined && counts.ready + counts.slots === 0 ? [[name, expiryMs(record)] as const] : [],
  )
  assert.deepEqual(
    idle,
    sortedBy(finished, ([, atMs]) => [atMs]),
  )
  const foreign = index.firstForeign(indexed)
  assert.equal(foreign && text(foreign), groups.find(({ isForeign }) => isForeign)?.name)
}

function seededChoice(): Choose {
  let state = SEED
  return (choices) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return choices[Math.floor((state / 2 ** 32) * choices.length)] as (typeof choices)[number]
  }
}

// A worker's slot relies on this when it joins a long poll without a `take`.
test('every write after which more jobs may start wakes idle workers', () => {
  const choose = seededChoice()
  const flows = [{ concurrency: 1 }, { concurrency: 2 }, ...LIMITS.map((groups) => ({ concurrency: 3, groups }))]
  for (const flow of flows) {
    let wakes = 0
    const [model, queue] = [new Model(), new TestQueue('order', { ...BATCHED, flow }, { onJob: () => void wakes++ })]
    const { store } = queue.keys
    const indexed = store.queues.find(utf8('q')) ?? assert.fail()
    const startable = (): number => store.planTake(indexed, NOW_MS, 100).turns.length
    let gains = 0
    for (let step = 0; step < 400; step++) {
      const before = startable()
      wakes = 0
      queue.run([randomWrite(model, store.revision + 1, choose)])
      if (startable() <= before) continue
      gains++
      assert.ok(wakes > 0, `SKEIN_SEED=${SEED}, step ${step} under ${JSON.stringify(flow)}: ${queue.changes}`)
    }
    assert.ok(gains > 0)
  }
})

test('after any write, the index has what follows from the keys', () => {
  const choose = seededChoice()
  const [model, subject] = [new Model(), open()]
  for (let step = 0, revision = subject.queue.get('q/settings')?.modRevision ?? 0; step < 300; step++) {
    subject.queue.run([randomWrite(model, revision + 1, choose)])
    if (subject.queue.changes !== '') revision++
    check(model, subject)
  }
})

test('jobs and groups that have come and gone leave no record in the index but its totals', () => {
  const { queue, indexed } = open()
  const prefix = readyKey(spaceId(0), indexed.number, 0, 0).subarray(0, -1)
  const records = (): number => queue.keys.engine.pairs.filter(({ key }) => startsWith(key, prefix)).length
  const before = records()
  queue.run(pushOps('1', 'a'))
  queue.take(1)
  queue.run([putOp('q/groups/b', 'mine')])
  queue.run(['jobs/1', 'about/1', 'claims/1', 'groups/a', 'groups/b'].map((key) => deleteOp(`q/${key}`)))
  assert.equal(records(), before + 1)
})

test('the jobs of a batch count as active', () => {
  const { queue, index, indexed } = open()
  queue.run([enqueueOp(['a', 'b', 'c'])])
  queue.take(3)
  const before = index.totals(indexed).active
  queue.run([packedOp('complete', [queue.id('a')], batchName(1n, 'm'))])
  assert.deepEqual([before, index.totals(indexed).active], [3, 2])
})

test('idle workers are woken when a group may start a job, or a claim ends', () => {
  let wakes = 0
  const { queue } = open({ onJob: () => void wakes++ })
  const transcript: readonly (readonly [RequestOp, wakes: boolean])[] = [
    [pushOps('1', 'a')[1] as RequestOp, false],
    [putOp('q/jobs/1', ''), true],
    [putOp('q/later/1', ''), false],
    [putOp('q/claims/1', ''), false],
    [putOp('q/claims/1', 'again'), false],
    [deleteOp('q/jobs/1'), false],
    [deleteOp('q/claims/1'), true],
  ]
  for (const [at, [op, expected]] of transcript.entries()) {
    wakes = 0
    queue.run([op])
    assert.equal(wakes > 0, expected, `${at}`)
  }
})

test('reserved and impossible names are no groups, and a job whose index keys would be too long has none', () => {
  const { queue, index, indexed } = open()
  const longest = 'g'.repeat(3 * MAX_GROUP_BYTES)
  for (const name of ['%rate', '%ungrouped', 'a\0', `${longest}g`, longest]) {
    queue.run([putOp(`q/groups/${name}`, encodeGroupRecord({ starts: [] }))])
    assert.equal(index.totals(indexed).groups, name === longest ? 1 : 0)
  }
  const isGrouped = [0, 1].map((excess) => {
    const id = 'j'.repeat(MAX_GROUPED_KEY_BYTES - 'q/a'.length + excess)
    queue.run(pushOps(id, 'a'))
    return index.has(indexed, utf8(id))
  })
  assert.deepEqual(isGrouped, [true, false])
})

test('a job is in one list only, when it joins or leaves a group', () => {
  const { queue } = open()
  queue.run([putOp('q/jobs/1', '1'), ...pushOps('2', 'a')])
  queue.run([pushOps('1', 'b')[1] as RequestOp, deleteOp('q/about/2')])
  assert.deepEqual([queue.take(9).names, queue.take(9).waiting], ['1 2', 0])
})
