/** Tests creating, reading and deleting placement group, blob and loss records, with lost responses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, ok, type Result, utf8 } from '../../platform/base/index.ts'
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import * as records from '../metadata/index.ts'
import { createTasks, processUptime, FIRST_POLL_MS } from '../../platform/tasks/index.ts'
import { replicaOn, memoryMetadata, storedAs } from './fake-space.testkit.ts'
import { collectMetrics } from './metrics.ts'
import { collectGarbage } from './garbage-collector.ts'
import { type BlobState, recordLoss, recordRecovery } from './lost-blobs.ts'
import { createClosableClock } from './closable-clock.ts'
import { encodePlacementGroup } from './records.ts'
import { createPlacementMap, type PlacementMapContext } from './placement-map.ts'
import { readBlobState, readGroup, type GroupBlobs } from './group-scan.ts'

const SELF = memberId(1n)
const blobOf = (number: number) => ({ group: 3, id: String(number).padStart(32, '0'), sizeBytes: 9 })
const BLOB = { group: 3, id: blobOf(0).id }
const shardOn = (...servers: readonly number[]): Uint8Array =>
  encodePlacementGroup({ copies: servers.map((one) => replicaOn(one)) })
const placesOf = (...servers: readonly number[]) =>
  servers.map((one) => ({ server: memberId(BigInt(one)), address: `${one}`, awayMs: 0 })) as unknown as ReturnType<
    PlacementMapContext['places']
  >

function withBlobs(count: number): ReturnType<typeof memoryMetadata> {
  const { around, metadata } = memoryMetadata()
  around.plant(records.placementGroupKey(3), shardOn(1, 2, 3))
  for (let i = 0; i < count; i++) {
    around.plant(records.blobKey(blobOf(i)), records.encodeBlobRecord({ sizeBytes: 9 }))
    if (i % 2 === 1) around.plant(records.lostKey(blobOf(i)), records.encodeLostBlob({ lostBytes: i, wholeOn: [] }))
  }
  return { around, metadata }
}

test('a group scan returns all blobs and loss markers, with the final replica set', () => {
  for (const event of ['none', 'moves', 'lost', 'damaged'])
    for (const at of [0, 1, 2]) {
      const { around, metadata } = withBlobs(502)
      let questions = 0
      around.onRequest = () => {
        if (questions++ !== at || event === 'none') return 'answered'
        around.plant(records.placementGroupKey(3), event === 'damaged' ? Uint8Array.of(0xff) : shardOn(2, 3, 4))
        return event === 'lost' ? 'lost before' : 'answered'
      }
      const told: Result<GroupBlobs>[] = []
      readGroup({ world: around.world, self: SELF, metadata }, 3, (read) => told.push(read))
      around.settle()
      const [read = assert.fail(), ...more] = told
      assert.deepEqual([read.ok, more], [event === 'none' || event === 'moves', []])
      if (!read.ok) continue
      assert.deepEqual([read.value.isHere, questions], [event === 'none', event === 'none' || at === 0 ? 3 : 4 + at])
      const notes = Array.from(read.value.blobs, ([id, note]) => [id, note.sizeBytes, note.lost?.lostBytes])
      assert.deepEqual(
        notes,
        Array.from({ length: 502 }, (_, i) => [blobOf(i).id, 9, i % 2 === 1 ? i : undefined]),
      )
    }
})

test('a loss marker is written only if the records are unchanged, and stays until two servers have the blob', () => {
  const { around, metadata } = withBlobs(1)
  const contextOf = (server: number) => ({ world: around.world, self: memberId(BigInt(server)), metadata })
  const once = <T>(start: (done: (told: T) => void) => void): T => {
    const told: T[] = []
    start((one) => told.push(one))
    around.settle()
    assert.equal(told.length, 1)
    return told[0] as T
  }
  const state = (blob = BLOB): BlobState | undefined => once((done) => readBlobState(contextOf(1), blob, done))
  /** Without `lostBytes`, reports that the server has recovered the blob. */
  const note = (server: number, lostBytes?: number, between = (): void => {}): string => {
    const asked = state() ?? assert.fail()
    between()
    const before = around.store.revision()
    const isNoted = once<boolean>((done) =>
      lostBytes === undefined
        ? recordRecovery(contextOf(server), asked, done)
        : recordLoss(contextOf(server), asked, lostBytes, done),
    )
    around.onRequest = () => {}
    const { lost } = state()?.note ?? {}
    return isNoted
      ? `${lost?.lostBytes} on ${lost?.wholeOn.join()}${before === around.store.revision() ? ' as before' : ''}`
      : 'refused'
  }
  assert.equal(note(1), 'undefined on undefined as before')
  for (const between of [
    () => around.plant(records.placementGroupKey(3), shardOn(1, 2, 3)),
    () => around.plant(records.blobKey(BLOB), records.encodeBlobRecord({ sizeBytes: 9 })),
    () => void (around.onRequest = () => 'lost before'),
    () => around.plant(records.lostKey(BLOB), records.encodeLostBlob({ lostBytes: 1, wholeOn: [9n] })),
  ])
    assert.equal(note(1, 5, between), 'refused')
  assert.deepEqual(
    [note(1, 5), note(2, 5), note(1), note(1), note(1, 5), note(2), note(3)],
    ['5 on 9', '5 on 9 as before', '5 on 1', '5 on 1 as before', '5 on ', '5 on 2', 'undefined on undefined'],
  )
  assert.deepEqual([state(blobOf(7)), state({ ...BLOB, group: 4 })], [undefined, undefined])
  around.onRequest = () => 'lost before'
  assert.equal(state(), undefined)
})

test('an object with many blobs is fully freed after ten minutes, whichever response is lost', () => {
  for (const lost of [0, 1, 2, 3, 4, 'none']) {
    const { around, metadata } = withBlobs(151)
    const blobs = Array.from({ length: 150 }, (_, i) => blobOf(i))
    around.plant(records.garbageKey(BLOB), records.encodeBlobList({ blobs }))
    let leads = true
    collectGarbage({
      world: around.world,
      tasks: createTasks(around.world),
      metadata,
      leads: () => leads,
      uptime: processUptime(around.world.clock),
    })
    const leftAfter = (ms: number): readonly number[] => (
      around.pass(ms),
      ['c/', 'm/', 'g/'].map((one) => around.space.under(one).length)
    )
    around.pass(300_000)
    leads = false
    around.pass(60_000)
    leads = true
    assert.deepEqual(leftAfter(240_000 + FIRST_POLL_MS - 1), [151, 75, 1])
    let questions = 0
    around.onRequest = () => (questions++ === lost ? 'lost before' : 'answered')
    assert.deepEqual(leftAfter(lost === 'none' ? 1 : 60_000), [1, 0, 0])
    // A garbage entry that reappears under the same key gets a full grace period again.
    around.pass(60_000)
    around.plant(records.garbageKey(BLOB), records.encodeBlobList({ blobs: [blobOf(150)] }))
    assert.deepEqual(leftAfter(590_000), [1, 0, 1])
  }
})

/** A placement map whose watch events the test controls. */
function mapOf(servers: readonly number[], more: Partial<PlacementMapContext> = {}) {
  const { around, metadata } = memoryMetadata()
  const heard: string[] = []
  const followers = new Set<records.PrefixWatcher>()
  const follow = (follower: records.PrefixWatcher) => (followers.add(follower), () => void followers.delete(follower))
  const map = createPlacementMap({
    world: around.world,
    metadata: { ...metadata, follow },
    places: () => placesOf(...servers),
    passFence: (done) => done(ok(0)),
    onChange: (group, before) => heard.push(`${group.number} from ${before.copies.length} to ${group.copies.length}`),
    onNew: ({ number }) => heard.push(`new ${number}`),
    onLoad: () => heard.push('load'),
    ...more,
  })
  const whenCreated = (): void => map.whenCreated((made) => heard.push(made.ok ? 'made' : made.error.code))
  return { around, map, heard, followers, whenCreated }
}

test('the first upload creates all placement groups once, evenly spread, or fails with the reason', () => {
  for (const servers of [[], [1]]) {
    const { around, heard, followers, whenCreated } = mapOf(servers)
    around.onRequest = () => 'lost before'
    whenCreated()
    for (const { onRead } of followers) onRead([])
    around.settle()
    whenCreated()
    around.settle()
    assert.deepEqual([heard, around.space.under('')], [['load', 'no-leader', 'no-leader'], []])
  }
  const { around, map, heard, followers, whenCreated } = mapOf([1, 2, 3, 4])
  let questions = 0
  around.onRequest = () => void questions++
  for (let i = 0; i < 2; i++) whenCreated()
  around.settle()
  const [follower = assert.fail(), ...others] = followers
  assert.deepEqual([questions, others], [0, []])
  follower.onRead([])
  whenCreated()
  around.settle()
  assert.deepEqual([questions, heard], [4, ['load']])
  for (const [key, value] of around.space.under('s/'))
    follower.onChange({ stored: storedAs(utf8(key), value), isDeleted: false, before: undefined })
  whenCreated()
  assert.deepEqual(heard.slice(PLACEMENT_GROUPS), [`new ${PLACEMENT_GROUPS - 1}`, 'made', 'made', 'made', 'made'])
  const copies = map.all().flatMap((group) => group.copies)
  assert.deepEqual(
    [1n, 2n, 3n, 4n].map((id) => copies.filter(({ server }) => server === id).length),
    [192, 192, 192, 192],
  )
})

test('the placement map ignores older records, and reports a server as empty only while its watch is connected', () => {
  const { around, map, heard, followers } = mapOf([])
  const at = (modRevision: number, value: Uint8Array) => ({
    ...storedAs(records.placementGroupKey(17), value),
    modRevision,
  })
  const isOn = (): readonly boolean[] => [1n, 2n].map((id) => map.isOn(memberId(id)))
  assert.deepEqual(isOn(), [true, true])
  around.settle()
  const [follower = assert.fail()] = followers
  follower.onRead([at(5, shardOn(1))])
  assert.deepEqual(isOn(), [true, true])
  follower.onConnected?.(true)
  for (const [stored, isDeleted] of [
    [at(5, shardOn(2)), false],
    [at(6, shardOn(2)), true],
    [at(6, Uint8Array.of(0xff)), false],
  ] as const)
    follower.onChange({ stored, isDeleted, before: undefined })
  assert.deepEqual(isOn(), [true, false])
  follower.onRead([at(7, shardOn(2, 3)), { ...at(7, shardOn(3)), key: records.placementGroupKey(1) }])
  assert.deepEqual(
    [isOn(), heard],
    [
      [false, true],
      ['load', '17 from 1 to 2', 'load'],
    ],
  )
  map.close()
  map.start()
  assert.equal(followers.size, 0)
})

test('metrics sum over placement groups, and count blobs with unreachable or incomplete replicas as under-replicated', () => {
  const all = [
    [replicaOn(1), replicaOn(2)],
    [replicaOn(1), replicaOn(3)],
    [replicaOn(1), replicaOn(2, 'joining')],
    [replicaOn(1)],
    [replicaOn(2)],
  ]
  const map = { all: () => all.map((copies, number) => ({ copies, number, revision: 1 })) }
  const get = (group: number) => (group < 3 ? { blobs: 10 ** group, bytes: 5, late: 2, lost: 1 } : undefined)
  const places = () => Array.from(placesOf(1, 2, 3), (place, at) => ({ ...place, awayMs: at === 2 ? 1 : 0 }))
  const context = { self: SELF, places, expected: () => 2 }
  const damage = { found: 2, repaired: 1 }
  const loaded = { ...map, isLoading: () => false }
  assert.equal(collectMetrics({ all: () => [], isLoading: () => true }, undefined, context).stored.uncheckedGroups, 256)
  assert.deepEqual(collectMetrics(loaded, { tallies: { get }, damage }, context), {
    stored: { blobs: 111, bytes: 15, late: 6, lost: 3, underReplicated: 110, uncheckedGroups: 1 },
    weakest: { number: 1, margin: 0 },
    damage,
  })
  assert.deepEqual(collectMetrics(loaded, undefined, context), {
    stored: { blobs: 0, bytes: 0, late: 0, lost: 0, underReplicated: 0, uncheckedGroups: 4 },
    weakest: { number: 1, margin: 0 },
    damage: { found: 0, repaired: 0 },
  })
})

test('a closed clock fires no timers and does not keep the process alive', () => {
  const { around } = memoryMetadata()
  const { clock, close } = createClosableClock(around.world.clock)
  const ran: number[] = []
  const timers = [1, 2, 3].map((ms) => clock.setTimer(ms, () => ran.push(ms)))
  timers[1]?.cancel()
  around.pass(2)
  close()
  clock.setTimer(1, () => ran.push(4))
  assert.deepEqual([ran, around.timers], [[1], 0])
})
