/** The watch hub's contract with its sinks: batch sizes, backpressure and compaction notices. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, spaceId, text, utf8 } from '../../platform/base/index.ts'
import { deleteOp, deleteRequest, nameOf, putOp, putRequest, txnRequest } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { WATCH_RESPONSE } from '../../protocol/etcd/index.ts'
import type { MvccOperation, MvccStore, WatchHub, WatchSink, WatchSpec } from './index.ts'
import { createWatchHub, openStore } from './index.ts'
import { MAX_DELIVERIES_PER_TURN, MAX_WATCHERS } from './limits.ts'

type Subject = {
  readonly store: MvccStore
  readonly hub: WatchHub
  /** How often the hub has asked for a turn. */
  wakes: number
  readonly apply: (operation: MvccOperation) => void
  readonly put: (key: string, value?: string) => void
}

function subject(): Subject {
  const engine = createSortedEngine()
  const store = openStore(engine, spaceId(0), { onWritten: (changes) => it.hub.record(changes) })
  const it: Subject = {
    store,
    hub: createWatchHub(store, () => it.wakes++),
    wakes: 0,
    apply: (operation) => assert.equal(nameOf(store.apply(operation, engine.writer)), 'ok'),
    put: (key, value = '') => it.apply({ type: 'put', request: putRequest(key, value) }),
  }
  return it
}

const spec = (key: string, more: Partial<WatchSpec> = {}): WatchSpec => ({
  key: utf8(key),
  rangeEnd: EMPTY,
  startRevision: 0,
  watchId: 0,
  noPut: false,
  noDelete: false,
  ...more,
})

/** A sink that records events as `id:key@revision`. */
function sinkInto(received: string[], more: Partial<WatchSink> = {}): WatchSink {
  return {
    onEvents(id, events) {
      for (const { key, main } of events) received.push(`${id}:${text(key)}@${main}`)
      return true
    },
    onCompacted: (id, revision) => void received.push(`${id} ends at ${revision}`),
    onSynced: (revision) => void received.push(`synced ${revision}`),
    ...more,
  }
}

test('a turn delivers a limited number of events, but whole revisions, and the rest follows', () => {
  const { apply, put, hub } = subject()
  const received: string[] = []
  const stream = hub.open(sinkInto(received))
  const watchers = 1_000
  for (let i = 0; i < watchers; i++) assert.ok(stream.create(spec('k', { rangeEnd: utf8('l') })).ok)
  const ops = ['k1', 'k2', 'k3'].map((key) => putOp(key, ''))
  for (let i = 0; i < 6; i++) apply({ type: 'txn', request: txnRequest([], ops) })
  put('k')
  // Seven revisions have 3,000 events each, with which the limit is reached in the middle of one.
  const perRevision = 3 * watchers
  const first = Math.ceil(MAX_DELIVERIES_PER_TURN / perRevision) * perRevision
  put('other')
  assert.equal(hub.stats().pending, 6 * 3 + 1)
  assert.equal(hub.turn(), false)
  assert.equal(received.length, 6 * perRevision + watchers)
  received.length = 0
  for (let i = 0; i < 9; i++) apply({ type: 'txn', request: txnRequest([], ops) })
  assert.equal(hub.turn(), true, 'more wait')
  assert.deepEqual([received.length, new Set(received).size], [first, first])
  assert.equal(stream.isSynced(0), false)
  assert.equal(hub.turn(), false)
  assert.deepEqual([received.length, new Set(received).size], [9 * perRevision, 9 * perRevision])
  assert.equal(stream.isSynced(0), true)
  assert.deepEqual(
    [hub.stats().sent, hub.stats().puts, hub.stats().deletes],
    [6 * perRevision + watchers + received.length, 47, 0],
  )
})

test('a sink’s pending events are flushed before new ones, however often it blocks', () => {
  const it = subject()
  const received: string[] = []
  let isFull = true
  const stream = it.hub.open(
    sinkInto(received, {
      onEvents(_id, events) {
        received.push(`events ${events.length}`)
        return !isFull
      },
      onRest() {
        received.push('rest')
        return !isFull
      },
    }),
  )
  assert.ok(stream.create(spec('k')).ok)
  it.put('k', '1')
  it.hub.turn()
  it.put('k', '2')
  it.hub.turn()
  assert.deepEqual(received, ['events 1'])
  const { wakes } = it
  stream.resume(true)
  assert.equal(it.wakes, wakes + 1, 'the rest is sent in a turn')
  it.hub.turn()
  assert.deepEqual(received.splice(1), ['rest'])
  it.hub.turn()
  assert.deepEqual(received.splice(1), [], 'it is asked again only when it says so')
  isFull = false
  stream.resume(true)
  it.hub.turn()
  assert.deepEqual(received.splice(1), ['rest', 'events 1'])
  stream.resume()
  stream.resume(true)
  it.hub.turn()
  assert.deepEqual(received.splice(1), [], 'who takes everything is not asked for a rest')
  isFull = true
  it.put('k', '3')
  it.hub.turn()
  stream.resume(true)
  stream.close()
  stream.resume()
  it.hub.turn()
  assert.deepEqual(received.splice(1), ['events 1'], 'nothing comes after the end')
})

test('each stream is notified of a compaction once, when it has caught up', () => {
  const it = subject()
  const heard = (): { readonly told: string[]; readonly sink: WatchSink; isFull: boolean } => {
    const received: string[] = []
    const one = {
      told: received,
      isFull: false,
      sink: sinkInto(received, { onCompaction: (to) => void received.push(`compacted, ${to}`) }),
    }
    const { sink } = one
    const onEvents: WatchSink['onEvents'] = (...received) => sink.onEvents(...received) && !one.isFull
    return Object.assign(one, { sink: { ...sink, onEvents } })
  }
  const [quick, slow, gone] = [heard(), heard(), heard()]
  const streams = [quick, slow, gone].map(({ sink }) => it.hub.open(sink))
  for (const stream of streams) assert.ok(stream.create(spec('k')).ok)
  slow.isFull = true
  gone.isFull = true
  it.put('k', '1')
  it.hub.turn()
  it.put('other')
  it.apply({ type: 'compact', request: { revision: 3, physical: false } })
  it.hub.turn()
  it.hub.turn()
  assert.deepEqual(quick.told, ['0:k@2', 'compacted, 3'])
  assert.deepEqual([slow.told, gone.told], [['0:k@2'], ['0:k@2']])
  streams[2]?.close()
  slow.isFull = false
  const { wakes } = it
  streams[1]?.resume()
  assert.equal(it.wakes, wakes + 1)
  it.hub.turn()
  it.hub.turn()
  assert.deepEqual([slow.told.slice(1), gone.told.slice(1)], [['compacted, 3'], []])
})

test('old versions wait for watchers that read history, for a limited number of turns', () => {
  const it = subject()
  for (let i = 0; i < 5; i++) it.put('k', `${i}`)
  const stream = it.hub.open(sinkInto([]))
  assert.ok(stream.create(spec('k', { startRevision: 3 })).ok)
  assert.equal(it.hub.needsHistory(), false)
  it.apply({ type: 'compact', request: { revision: 6, physical: false } })
  assert.equal(it.hub.needsHistory(), true)
  it.hub.turn()
  assert.equal(it.hub.needsHistory(), false)
  // A watcher that starts below the compacted revision does not hold back old versions.
  assert.ok(stream.create(spec('k', { startRevision: 2 })).ok)
  it.put('k')
  it.apply({ type: 'compact', request: { revision: 7, physical: false } })
  assert.equal(it.hub.needsHistory(), false)
})

test('assigned watch ids skip those chosen by the client', () => {
  const it = subject()
  const stream = it.hub.open(sinkInto([]))
  const ids = [0, 2, 0, 0, 7, 0].map((watchId) => {
    const created = stream.create(spec('k', { watchId }))
    return created.ok ? created.value : created.error.code
  })
  assert.deepEqual(ids, [0, 2, 1, 3, 7, 4])
})

test('the watches of one server are limited, on all streams together', () => {
  const it = subject()
  const stream = it.hub.open(sinkInto([]))
  const each = spec('k')
  for (let i = 0; i < MAX_WATCHERS; i++) stream.create(each)
  const refused = it.hub.open(sinkInto([])).create(spec('k'))
  assert.equal(nameOf(refused), 'too-many-requests')
  assert.ok(stream.cancel(7))
  assert.ok(stream.create(spec('k')).ok)
  stream.close()
  assert.equal(it.hub.stats().watchers, 0)
})

test('prev_kv is the pair from before the transaction, however large', () => {
  const it = subject()
  const large = 'x'.repeat(20_000)
  const before: (string | undefined)[] = []
  const stream = it.hub.open(
    sinkInto([], {
      onEvents(_id, events) {
        for (const event of events) {
          const first = event.encoded(true)
          event.forget()
          assert.deepEqual(event.encoded(true), first)
          const decoded = WATCH_RESPONSE.decode(first)
          assert.ok(decoded.ok)
          const value = decoded.value.events[0]?.prevKv?.value
          before.push(value && text(value))
        }
        return true
      },
    }),
  )
  assert.ok(stream.create(spec('k')).ok)
  for (const value of [large, 'small', large]) it.put('k', value)
  it.apply({ type: 'deleteRange', request: deleteRequest('k') })
  it.put('k', 'new')
  // Only a deletion without an upper bound may follow a put of its key.
  it.apply({ type: 'txn', request: txnRequest([], [putOp('k', 'between'), deleteOp('k', Uint8Array.of(0))]) })
  it.hub.turn()
  assert.deepEqual(before, [undefined, large, 'small', large, undefined, 'new', 'new'])
})

test('the hub schedules a turn whenever a stream has output, and answers each progress request once', () => {
  const it = subject()
  const received: string[] = []
  let takes = true
  const sink = sinkInto(received)
  const stream = it.hub.open({ ...sink, onEvents: (...events) => sink.onEvents(...events) && takes })
  /** Runs the step and returns what the turns that it schedules deliver. */
  const after = (step: () => unknown): readonly string[] => {
    it.wakes = 0
    step()
    if (it.wakes > 0) while (it.hub.turn());
    return received.splice(0)
  }
  const closed = it.hub.open(sink)
  it.put('a')
  assert.deepEqual(
    after(() => stream.create(spec('a', { startRevision: 2 }))),
    ['0:a@2'],
  )
  assert.deepEqual(
    after(() => [stream.whenSynced(), closed.whenSynced(), closed.close()]),
    ['synced 2'],
  )
  takes = false
  for (let i = 0; i < 2; i++) {
    it.put('a')
    it.hub.turn()
    // The sink may still have accepted events to flush.
    assert.equal(stream.isSynced(0), false)
  }
  assert.deepEqual([after(() => stream.whenSynced()), stream.isSynced(0)], [['0:a@3'], false])
  assert.deepEqual(it.hub.stats(), { watchers: 1, behind: 1, streams: 1, pending: 0, sent: 2, puts: 3, deletes: 0 })
  takes = true
  assert.deepEqual([after(() => stream.resume()), stream.isSynced(0)], [['0:a@4', 'synced 4'], true])
  it.hub.turn()
  assert.deepEqual([received, stream.cancel(0), stream.cancel(0), it.hub.stats().watchers], [[], true, false, 0])
})
