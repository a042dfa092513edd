/** Tests blob garbage collection with slow writes and backup pins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromLatin1, latin1, ok } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import { createTasks, processUptime } from '../../platform/tasks/index.ts'
import { collectGarbage, FREE_AFTER_MS, type GarbageContext } from './garbage-collector.ts'
import { contentSpace } from '../s3/content-space.testkit.ts'
import {
  blobKey,
  deleteOp,
  encodeBlobList,
  encodeBlobRecord,
  GARBAGE,
  garbageKey,
  prefixRange,
  putOp,
  BLOB_RECORDS,
} from '../metadata/index.ts'

const LEADER = { leads: (): boolean => true }

function collectThousand(role: typeof LEADER & Partial<Pick<GarbageContext, 'uptime'>>) {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const entries = new Map<string, KeyValue>()
  for (let at = 0; at < 1000; at++) {
    const id = String(at).padStart(32, '0')
    const value = encodeBlobList({ blobs: [{ group: 1, id, sizeBytes: 100_000 }] })
    const key = `${GARBAGE}${id}`
    entries.set(key, { key: fromLatin1(key), value, createRevision: 1, modRevision: 1, version: 1, lease: 0n })
  }
  let [reads, commits] = [0, 0]
  const files: Pick<GarbageContext['metadata'], 'read' | 'commit'> = {
    read(ranges, _untilMs, done) {
      reads++
      const [asked] = ranges
      const from = asked === undefined ? '' : latin1(asked.key)
      const kvs = Array.from(entries.values()).filter((entry) => latin1(entry.key) >= from)
      done(ok([{ kvs: kvs.slice(0, asked?.limit), more: false, count: 0 }]))
    },
    commit({ success }, _patience, done) {
      assert.ok(++commits <= 40 && success.length <= 128, `commit ${commits} has ${success.length} operations`)
      // Cross-region write latency.
      world.clock.setTimer(170, () => {
        for (const one of success) if (one.type === 'deleteRange') entries.delete(latin1(one.deleteRange.key))
        done(ok({ succeeded: true, responses: [] }))
      })
    },
  }
  const tasks = createTasks(world)
  collectGarbage({
    world,
    tasks,
    uptime: processUptime(world.clock),
    metadata: files as GarbageContext['metadata'],
    ...role,
  }).wake()
  return (untilMs: number) => {
    simulation.run({ untilMs })
    return { left: entries.size, reads }
  }
}

test('a thousand deleted objects are freed in 40 transactions, within seconds after the grace period', () => {
  const at = collectThousand(LEADER)
  assert.equal(at(FREE_AFTER_MS - 1_000).left, 1000)
  assert.equal(at(FREE_AFTER_MS + 65_000).left, 0)
})

test('a follower reads one page a minute, and frees what the leader has left for three more minutes', () => {
  const at = collectThousand({ ...LEADER, leads: () => false })
  assert.deepEqual(at(FREE_AFTER_MS + 170_000), { left: 1000, reads: 13 })
  assert.equal(at(FREE_AFTER_MS + 245_000).left, 0)
  const withoutReplica = collectThousand({ leads: () => false, uptime: { timers: () => undefined } })
  assert.deepEqual(withoutReplica(2 * FREE_AFTER_MS), { left: 1000, reads: 0 })
})

test('the grace period continues through elections, and restarts for a rewritten entry', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const entryOf = (name: string, modRevision: number): KeyValue => {
    const [key, value] = [fromLatin1(GARBAGE + name), encodeBlobList({ blobs: [{ group: 1, id: name, sizeBytes: 1 }] })]
    return { key, value, createRevision: modRevision, modRevision, version: 1, lease: 0n }
  }
  const [kept, rewritten] = ['a'.repeat(32), 'b'.repeat(32)]
  let garbage = [entryOf(kept, 1), entryOf(rewritten, 2)]
  const files: Pick<GarbageContext['metadata'], 'read' | 'commit'> = {
    read: (_ranges, _untilMs, done) => done(ok([{ kvs: garbage, more: false, count: 0 }])),
    commit({ compare: [compared] }, _patience, done) {
      garbage = garbage.filter(({ key }) => key !== compared?.key)
      done(ok({ succeeded: true, responses: [] }))
    },
  }
  const leads = (): boolean => simulation.nowMs % (FREE_AFTER_MS / 2) < FREE_AFTER_MS / 4
  const tasks = createTasks(world)
  collectGarbage({
    world,
    tasks,
    uptime: processUptime(world.clock),
    metadata: files as GarbageContext['metadata'],
    ...LEADER,
    leads,
  }).wake()
  const namesAfter = (periods: number): readonly string[] => {
    simulation.run({ untilMs: periods * FREE_AFTER_MS })
    return garbage.map(({ key }) => latin1(key).slice(GARBAGE.length))
  }
  assert.deepEqual(namesAfter(0.9), [kept, rewritten])
  garbage = garbage.with(1, entryOf(rewritten, 3))
  assert.deepEqual(namesAfter(1.25), [rewritten])
  assert.deepEqual(namesAfter(1.9), [rewritten])
  assert.deepEqual(namesAfter(2.5), [])
  tasks.close()
})

test('blobs deleted after a pin was created stay until it is released', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const stored = (name: string, revision: number): KeyValue => {
    const value = encodeBlobList({ blobs: [{ group: 1, id: name.slice(GARBAGE.length), sizeBytes: 1 }] })
    return { key: fromLatin1(name), value, createRevision: revision, modRevision: revision, version: 1, lease: 0n }
  }
  const garbage = [stored(`${GARBAGE}before`, 5), stored(`${GARBAGE}after`, 9)]
  let holds = [stored('h/backup', 7)]
  const freed: string[] = []
  const files: Pick<GarbageContext['metadata'], 'read' | 'commit'> = {
    read: (ranges, _untilMs, done) =>
      done(ok(ranges.map((_, at) => ({ kvs: at === 0 ? garbage : holds, more: false, count: 0 })))),
    commit({ success }, _patience, done) {
      for (const one of success) if (one.type === 'deleteRange') freed.push(latin1(one.deleteRange.key))
      done(ok({ succeeded: true, responses: [] }))
    },
  }
  const tasks = createTasks(world)
  collectGarbage({
    world,
    tasks,
    uptime: processUptime(world.clock),
    metadata: files as GarbageContext['metadata'],
    ...LEADER,
  }).wake()
  simulation.run({ untilMs: simulation.nowMs + 3 * FREE_AFTER_MS })
  assert.deepEqual([freed.includes(`${GARBAGE}before`), freed.includes(`${GARBAGE}after`)], [true, false])
  holds = []
  simulation.run({ untilMs: simulation.nowMs + 61_000 })
  tasks.close()
  assert.ok(freed.includes(`${GARBAGE}after`))
})

test('blobs stay if their garbage entry is removed after the collector has read it', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const { space } = contentSpace()
  const write = (success: readonly RequestOp[]): void =>
    space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
  const adopted = { group: 1, id: 'a'.repeat(32), sizeBytes: 1 }
  const garbage = { group: 1, id: 'b'.repeat(32), sizeBytes: 1 }
  for (const blob of [adopted, garbage])
    write([putOp(blobKey(blob), encodeBlobRecord(blob)), putOp(garbageKey(blob), encodeBlobList({ blobs: [blob] }))])
  space.settle()
  const racing: Pick<typeof space.store, 'read' | 'commit'> = {
    read: space.store.read,
    commit(request, options, done) {
      write([deleteOp(garbageKey(adopted))])
      space.store.commit(request, options, done)
    },
  }
  const tasks = createTasks(world)
  collectGarbage({
    world,
    tasks,
    uptime: processUptime(world.clock),
    metadata: racing as GarbageContext['metadata'],
    ...LEADER,
  }).wake()
  while (simulation.nowMs < 2 * FREE_AFTER_MS) {
    simulation.run({ untilMs: simulation.nowMs + 10_000 })
    space.settle()
  }
  tasks.close()
  const remaining: string[] = []
  space.store.read([prefixRange(BLOB_RECORDS)], 0, (read) => {
    assert.ok(read.ok)
    for (const { key } of read.value[0]?.kvs ?? []) remaining.push(latin1(key))
  })
  space.settle()
  assert.deepEqual(remaining, [latin1(blobKey(adopted))])
})
