/**
 * What many groups and jobs cost a store, counted in engine operations, keys and bytes. With `SKEIN_CHECKS` the queue has
 * 10,000 groups, and the large one a million jobs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { rangeRequest, readRange, shown } from '../../../../test/support/mvcc-requests.ts'
import { spaceId } from '../../../platform/base/index.ts'
import { RANGE_RESPONSE } from '../../../protocol/etcd/index.ts'
import type { QueueLimits } from '../../../protocol/wire/index.ts'
import { directWriter, OrderedMap, type EngineReader, type EngineWriter } from '../../engine/index.ts'
import { readyKey } from '../key-layout.ts'
import { completeOps, CONTROL, driverOf, pushOps, settingsOp, type Driver } from './queue-groups.testkit.ts'
import { openStore } from '../store.ts'

const IS_FULL_SIZE = process.env['SKEIN_CHECKS'] !== undefined
const GROUPS = IS_FULL_SIZE ? 10_000 : 300
const LARGE_GROUP_JOBS = IS_FULL_SIZE ? 1_000_000 : 1_000
const FEW = 10
const SPACE = spaceId(1)
const RATE = { limit: 1, windowMs: 60_000 }
/** The cached scan starts of `IndexLists`, and the noise of the measurement. */
const MAX_STORE_BYTES = 4 * 1024 * 1024

type CountedQueue = Driver & {
  /** The engine operations of `step`. */
  readonly costOf: (step: () => void) => number
  readonly keys: () => readonly string[]
  readonly indexEntries: () => number
  /** Replaces the store with a new one on the same engine, which frees all its memory. */
  readonly reopen: () => void
}

function openQueue(groups: QueueLimits): CountedQueue {
  const map = new OrderedMap<Uint8Array>()
  let operations = 0
  const reader: EngineReader = {
    get: (key) => (operations++, map.get(key)),
    scan(start, end, options) {
      const cursor = map.cursor(start, end, options?.reverse === true)
      const next = cursor.next.bind(cursor)
      operations++
      return Object.assign(cursor, { next: () => (operations++, next()), close: () => undefined })
    },
  }
  const put: EngineWriter['put'] = (key, value) => (operations++, map.set(key, value))
  const remove: EngineWriter['remove'] = (key) => void (operations++, map.delete(key))
  const writer = directWriter(put, remove)
  let store = openStore(reader, SPACE, {})
  const driver = driverOf((operation) => store.applySlice(operation, { writer, left: Infinity }) ?? assert.fail())
  driver.run([CONTROL, settingsOp({ concurrency: 100_000, groups })])
  driver.take(1)
  return {
    ...driver,
    costOf(step) {
      const before = operations
      step()
      return operations - before
    },
    keys() {
      const result = readRange(store, rangeRequest('q/', 'q0'))
      const response = result.ok ? RANGE_RESPONSE.decode(result.value.body) : result
      return response.ok ? shown(response.value) : assert.fail(response.error.message)
    },
    indexEntries() {
      const cursor = map.cursor(readyKey(SPACE, 0, 0, 0), readyKey(SPACE, 2, 0, 0), false)
      let count = 0
      while (cursor.next()) count++
      return count
    },
    reopen: () => void (store = openStore(reader, SPACE, {})),
  }
}

const nameOf = (group: number): string => String(group).padStart(6, '0')

/** Gives each group the jobs `GROUP.a` and `GROUP.b`. */
function pushToGroups({ run }: Driver, groups: number): void {
  for (let i = 0; i < groups; i++) run(['a', 'b'].flatMap((job) => pushOps(`${nameOf(i)}.${job}`, nameOf(i))))
}

function withLargeGroup(groups: number, jobs: number): CountedQueue {
  const queue = openQueue({ concurrency: 10 })
  for (let i = 0; i < jobs; i += FEW)
    queue.run(Array.from({ length: FEW }, (_, n) => pushOps(`large.${i + n}`, 'large')).flat())
  pushToGroups(queue, groups - 1)
  return queue
}

function usedBytes(): number {
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  return process.memoryUsage().heapUsed
}

test('a large group among many costs a take nothing, delays no new group, and needs no memory', (t) => {
  const [few, many] = [withLargeGroup(FEW, FEW), withLargeGroup(GROUPS, LARGE_GROUP_JOBS)]
  const reopenAndCheckMemory = ({ reopen }: CountedQueue): void => {
    const bytesBefore = usedBytes()
    reopen()
    const storeBytes = bytesBefore - usedBytes()
    t.diagnostic(`the store held ${storeBytes} bytes`)
    assert.ok(storeBytes < MAX_STORE_BYTES, `${storeBytes} bytes`)
  }
  for (const expected of ['large.0', `${nameOf(0)}.a`]) {
    // Both start with a cold cache of scan starts if the groups overflow it.
    if (IS_FULL_SIZE) for (const queue of [few, many]) reopenAndCheckMemory(queue)
    const [low = 0, high = 0] = [few, many].map(({ costOf, take }) =>
      costOf(() => assert.deepEqual(take(1).ids, [expected])),
    )
    t.diagnostic(`${low} engine operations with ${FEW} groups, ${high} with ${GROUPS}`)
    assert.ok(high <= low, `${high} operations, against ${low}`)
  }

  many.run(pushOps('new.a', 'new'))
  const started: string[] = []
  while (started.length <= GROUPS) started.push(...many.take(16).ids.map((id) => id.split('.')[0] ?? ''))
  const before = started.slice(0, started.indexOf('new'))
  assert.equal(before.length, GROUPS, 'the new group starts after one turn of each other')
  assert.equal(new Set(before).size, GROUPS)

  // A smaller queue could not exceed the bound.
  if (!IS_FULL_SIZE) return
  reopenAndCheckMemory(many)
  assert.equal(many.take(1).ids.length, 1)
})

for (const [limit, limits] of Object.entries({ concurrency: { concurrency: 1 }, rate: { rate: RATE } }))
  test(`groups at their ${limit} limit cost a take nothing`, (t) => {
    const [low = 0, high = 0] = [FEW, GROUPS].map((groups) => {
      const queue = openQueue(limits)
      pushToGroups(queue, groups - 1)
      while (queue.take(16).ids.length > 0);
      queue.run(pushOps('free', 'free'))
      return queue.costOf(() => assert.deepEqual(queue.take(1).ids, ['free']))
    })
    t.diagnostic(`${low} engine operations with ${FEW} groups, ${high} with ${GROUPS}`)
    assert.ok(high <= low, `${high} operations, against ${low}`)
  })

test('finished groups leave no key and no index entry', () => {
  const queue = openQueue({ concurrency: 1, rate: RATE })
  const drain = (): number => {
    let completed = 0
    for (let taken = queue.take(16); taken.ids.length + taken.waiting > 0; taken = queue.take(16)) {
      queue.run(taken.ids.flatMap(completeOps))
      completed += taken.ids.length
    }
    queue.clock.timeMs += RATE.windowMs
    return completed
  }
  const [keys, entries] = [queue.keys(), queue.indexEntries()]
  pushToGroups(queue, GROUPS)
  assert.deepEqual([drain(), drain(), drain()], [GROUPS, GROUPS, 0])
  assert.deepEqual(queue.keys(), keys)
  // The queue's totals stay.
  assert.equal(queue.indexEntries(), entries + 1)
})
