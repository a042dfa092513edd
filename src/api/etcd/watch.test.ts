/** Watch flow control, fragmentation and progress notifications. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, spaceId, utf8 } from '../../platform/base/index.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { createWatchHub, openStore, type MvccOperation } from '../../storage/mvcc/index.ts'
import type { StreamCall } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { WATCH_RESPONSE, WATCH_REQUEST, PUT_DEFAULTS, type WatchResponse } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createWatchService } from './watch.ts'

const VALUE_BYTES = 1_000_000

/** A store with the watch service, and a client that reads one response at a time. */
function open() {
  const engine = createSortedEngine()
  const store = openStore(engine, spaceId(1), { onWritten: (changes) => hub.record(changes) })
  const hub = createWatchHub(store, () => undefined)
  const endings: (() => void)[] = []
  const timers: (() => void)[] = []
  const clock = { setTimer: (_ms: number, act: () => void) => (timers.push(act), { cancel() {} }) }
  const world = { clock, random: { fraction: () => 0 }, endOfTurn: (act: () => void) => void endings.push(act) }
  const requests = {
    clusterId: 1n,
    memberId: 1n,
    status: () => ({ term: 1, revision: store.revision, leader: 1n }),
    term: () => 1,
    watch: (_by: unknown, sink: Parameters<typeof hub.open>[0]) => hub.open(sink),
  }
  const sent: WatchResponse[] = []
  const state = { isPaused: false, isOver: false }
  const call = {
    metadata: new Map(),
    sendParts(parts: readonly Uint8Array[]) {
      const response = WATCH_RESPONSE.decode(concatBytes(parts))
      assert.ok(response.ok)
      sent.push(response.value)
      return response.value.events.length === 0
    },
    pause: () => void (state.isPaused = true),
    resume: () => void (state.isPaused = false),
    finish: () => void (state.isOver = true),
  }
  const service = createWatchService(world as unknown as World, requests as unknown as Requests)
  const stream = service.handler(call as unknown as StreamCall)
  const turn = (): void => {
    while (hub.turn());
    for (const act of endings.splice(0)) act()
  }
  const apply = (operation: MvccOperation): void => {
    assert.ok(store.apply(operation, engine.writer).ok)
    turn()
  }
  const put = (key: string, bytes = 1): void =>
    apply({ type: 'put', request: { ...PUT_DEFAULTS, key: utf8(key), value: new Uint8Array(bytes) } })
  const create = (key: string, more: object): void =>
    stream.onMessage(
      WATCH_REQUEST.encode({
        type: 'create',
        create: {
          key: utf8(key),
          rangeEnd: utf8('z'),
          startRevision: 0,
          filters: [],
          watchId: 0,
          prevKv: true,
          fragment: true,
          progressNotify: true,
          ...more,
        },
      }),
    )
  const next = (): void => {
    stream.onWritable()
    turn()
  }
  const passInterval = (): void => timers.shift()?.()
  const requestProgress = (): void => {
    stream.onMessage(WATCH_REQUEST.encode({ type: 'progress' }))
    turn()
  }
  return { store, service, stream, sent, state, apply, put, create, next, passInterval, requestProgress }
}

const deletion: MvccOperation = {
  type: 'deleteRange',
  request: { key: utf8('k'), rangeEnd: utf8('l'), prevKv: false },
}

test('one revision’s events are sent at the client’s pace, however large their previous values', () => {
  const { sent, state, apply, put, create, next } = open()
  for (let i = 0; i < 12; i++) put(`k${String(i).padStart(2, '0')}`, VALUE_BYTES)
  create('k', {})
  sent.length = 0
  apply(deletion)
  put('k00')
  assert.equal(sent.length, 1, 'nothing more is sent or encoded before the client has taken that')
  const keys: (string | undefined)[] = []
  for (let responses = 0; sent.length > 0; responses++) {
    const response = sent.shift() as WatchResponse
    const [{ kv } = { kv: undefined }] = response.events
    const isLast = keys.length + response.events.length >= 12
    assert.equal(response.fragment, !isLast)
    assert.ok(response.events.length <= 2, 'a response stays below 2 MiB')
    for (const event of response.events) {
      if (keys.length < 12) assert.equal(event.prevKv?.value.length, VALUE_BYTES)
      keys.push(event.kv === undefined ? undefined : new TextDecoder().decode(event.kv.key))
    }
    assert.ok(kv !== undefined && state.isPaused)
    next()
  }
  assert.deepEqual(keys, [...Array.from({ length: 12 }, (_, i) => `k${String(i).padStart(2, '0')}`), 'k00'])
  assert.equal(state.isPaused, false)
})

test('a watch cancelled between fragments closes after the last one', () => {
  const { sent, stream, apply, put, create, next } = open()
  for (let i = 0; i < 5; i++) put(`k${i}`, VALUE_BYTES)
  create('k', {})
  create('other', {})
  sent.length = 0
  apply(deletion)
  // The client sent the cancel before the stream was paused.
  stream.onMessage(WATCH_REQUEST.encode({ type: 'cancel', cancel: { watchId: 0 } }))
  for (let i = 0; i < 10; i++) next()
  const told = sent.map(({ events, fragment, canceled }) => [events.length, fragment, canceled])
  assert.deepEqual(told, [
    [2, true, false],
    [2, true, false],
    [1, false, false],
    [0, false, true],
  ])
  put('other')
  assert.equal(sent.at(-1)?.watchId, 1)
})

test('an oversized unfragmented response cancels the watch with a reason', () => {
  const { sent, apply, put, create } = open()
  for (let i = 0; i < 68; i++) put(`k${i}`, VALUE_BYTES)
  create('k', { fragment: false })
  apply(deletion)
  assert.match(sent.at(-1)?.cancelReason ?? '', /more than 67108864 bytes.*watch with fragments/)
})

test('idle watches get progress after a compaction, even if blocked at the time, and at shutdown', () => {
  const { store, service, sent, state, apply, put, create, next } = open()
  create('k', {})
  create('q', {})
  create('q', { progressNotify: false })
  sent.length = 0
  const positions = (): unknown =>
    sent.splice(0).map(({ watchId, events, header }) => [watchId, events.length, header?.revision])
  put('a')
  apply({ type: 'compact', request: { revision: store.revision, physical: false } })
  assert.deepEqual(positions(), [
    [0, 0, 2],
    [1, 0, 2],
  ])
  put('k')
  assert.deepEqual(positions(), [[0, 1, 3]])
  apply({ type: 'compact', request: { revision: store.revision, physical: false } })
  assert.deepEqual(positions(), [], 'the client has not taken the event yet')
  next()
  assert.deepEqual(positions(), [
    [0, 0, 3],
    [1, 0, 3],
  ])
  put('a')
  service.stop()
  assert.deepEqual(positions(), [
    [0, 0, 4],
    [1, 0, 4],
  ])
  assert.ok(state.isOver)
})

const progressIn = (sent: WatchResponse[]): unknown =>
  sent
    .splice(0)
    .flatMap(({ watchId, created, canceled, header }) => (created || canceled ? [] : [[watchId, header?.revision]]))

test('a watch that starts in the future gets no periodic, compaction or shutdown progress until then', () => {
  const { store, service, sent, apply, put, create, passInterval } = open()
  create('k', { startRevision: 4 })
  create('k', {})
  create('k', { startRevision: 100 })
  put('a')
  passInterval()
  apply({ type: 'compact', request: { revision: store.revision, physical: false } })
  assert.deepEqual(progressIn(sent), [
    [1, 2],
    [1, 2],
  ])
  put('a')
  passInterval()
  assert.deepEqual(progressIn(sent), [
    [0, 3],
    [1, 3],
  ])
  service.stop()
  assert.deepEqual(progressIn(sent), [
    [0, 3],
    [1, 3],
  ])
})

test('requested progress waits until every watch of the stream has started or is cancelled', () => {
  const { stream, sent, put, create, next, requestProgress } = open()
  create('k', {})
  create('k', { startRevision: 4 })
  requestProgress()
  put('a')
  assert.deepEqual(progressIn(sent), [])
  put('a')
  assert.deepEqual(progressIn(sent), [[-1, 3]])
  create('k', { startRevision: 100 })
  requestProgress()
  assert.deepEqual(progressIn(sent), [])
  stream.onMessage(WATCH_REQUEST.encode({ type: 'cancel', cancel: { watchId: 2 } }))
  next()
  assert.deepEqual(progressIn(sent), [[-1, 3]])
})
