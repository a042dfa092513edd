import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, fromLatin1 } from '../../../platform/base/index.ts'
import { type StepDone, processUptime } from '../../../platform/tasks/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { decodePackingState, encodePackingState, PACKING, type PrefixWatcher } from '../../metadata/index.ts'
import { createPacking } from './packing.ts'
import { bodyOf, openService, PACK_BYTES, packIds, pointersIn } from './packs.testkit.ts'

const MAX_BACKLOG_PACKS = 4

test('objects spill during a snapshot only once much content was written in it', () => {
  const service = openService()
  const { store, blobs, world, space } = service
  const steps = new Map<string, (done: StepDone) => void>()
  const watchers: PrefixWatcher[] = []
  let isSending = false
  let revision = 1
  const packing = createPacking(() => ({
    room: () => ({ bytes: Infinity, isFull: false }),
    uptime: processUptime(world.clock),
    store,
    blobs,
    clock: world.clock,
    diagnostics: world.diagnostics,
    tasks: { begin: ({ name, step }) => (steps.set(name, step), { wake() {}, end() {} }) },
    follow: (watcher) => (watchers.push(watcher), () => {}),
    leads: () => true,
    isDue: () => true,
    isSendingSnapshot: () => isSending,
    packBytes: PACK_BYTES,
    maxBacklogBytes: MAX_BACKLOG_PACKS * PACK_BYTES,
    pageRecords: 3,
    sweepMs: 1_000,
  }))
  const pairOf = (key: string, value: Uint8Array): KeyValue => ({
    key: fromLatin1(key),
    value,
    createRevision: 1,
    modRevision: ++revision,
    version: 1,
    lease: 0n,
  })
  /** Overwrites one object, so that no backlog grows, and returns the state that the leader then publishes. */
  const afterWrites = (count: number): string => {
    for (let i = 0; i < count; i++)
      watchers[0]?.onChange({
        stored: pairOf('d/photos/a', new Uint8Array(PACK_BYTES)),
        isDeleted: false,
        before: undefined,
      })
    steps.get('start-packing')?.(() => {})
    service.settle()
    const value = space.under(PACKING)[0]?.[1] ?? encodePackingState('packing')
    packing.follower.onRead([pairOf(PACKING, value)])
    return decodePackingState(value)
  }
  packing.follower.onRead([pairOf(PACKING, encodePackingState('packing'))])
  assert.deepEqual([afterWrites(0), afterWrites(2 * MAX_BACKLOG_PACKS)], ['packing', 'packing'])
  isSending = true
  assert.deepEqual([afterWrites(MAX_BACKLOG_PACKS), afterWrites(1)], ['packing', 'spilling'])
  isSending = false
  assert.equal(afterWrites(0), 'packing')
})

test('packs are written concurrently, and only one that fails is written again', () => {
  const names = Array.from('abcdefghijkl')
  const service = openService(names)
  const { store, blobs, world } = service
  const steps = new Map<string, (done: StepDone) => void>()
  const watchers: PrefixWatcher[] = []
  let uploads = 0
  const packing = createPacking(() => ({
    room: () => ({ bytes: Infinity, isFull: false }),
    uptime: processUptime(world.clock),
    store,
    blobs: {
      ...blobs,
      begin(events) {
        const upload = blobs.begin(events)
        if (++uploads !== 3) return upload
        return { ...upload, finish: () => (upload.drop(), events.onFailure(failure('disk-full', 'full'))) }
      },
    },
    clock: world.clock,
    diagnostics: world.diagnostics,
    tasks: { begin: ({ name, step }) => (steps.set(name, step), { wake() {}, end() {} }) },
    follow: (watcher) => (watchers.push(watcher), () => {}),
    leads: () => true,
    isDue: () => true,
    isSendingSnapshot: () => false,
    packBytes: PACK_BYTES,
    maxBacklogBytes: 8 * PACK_BYTES,
    pageRecords: 100,
    sweepMs: 1_000,
  }))
  packing.follower.onRead([{ key: fromLatin1(PACKING), value: encodePackingState('packing') } as KeyValue])
  steps.get('start-packing')?.(() => {})
  watchers[0]?.onRead([])
  /** Returns the step's outcome, the uploads that it began at once, and the packed objects at its end. */
  const step = (): unknown[] => {
    const before = uploads
    const ends: unknown[][] = []
    steps.get('pack-objects')?.((result) => void ends.push([result?.ok, pointersIn(service).size]))
    const begun = uploads - before
    service.settle()
    return [begun, ...ends]
  }
  assert.deepEqual(
    [step(), step(), step(), step()],
    [
      [0, [true, 0]],
      [3, [false, 8]],
      [0, [true, 8]],
      [1, [true, 12]],
    ],
  )
  assert.equal(packIds(service).length, 3)
  for (const name of names) assert.equal(service.must(`GET /photos/${name}`).text, bodyOf(name))
})
