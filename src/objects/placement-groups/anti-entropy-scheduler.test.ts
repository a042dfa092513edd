/** Tests anti-entropy scheduling, orphan removal and the scrub cycle. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, err, failure, type FailureCode, memberId, ok } from '../../platform/base/index.ts'
import { type BlobName, type ChunkName, type ChunkStore, PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import { blobKey, encodeBlobRecord, encodeLostBlob, lostKey, placementGroupKey } from '../metadata/index.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { type SchedulerContext, createAntiEntropyScheduler } from './anti-entropy-scheduler.ts'
import { createDeletions } from './deletions.ts'
import { replicaOn, memoryMetadata } from './fake-space.testkit.ts'
import { encodePlacementGroup } from './records.ts'
import type { ScrubFile, ScrubProgress } from './scrub-progress.ts'
import { startScrubber } from './scrubber.ts'

const DAY_MS = 86_400_000
const SELF = memberId(1n)
const blobOf = (letter: string, group = 0): BlobName => ({ group, id: letter.repeat(32) })

/** Placement groups 0 to 39 are on this server, and 40 is not. Chunks are ten bytes. */
function begin() {
  const { around, metadata } = memoryMetadata()
  for (let group = 0; group <= 40; group++)
    around.plant(
      placementGroupKey(group),
      encodePlacementGroup({ copies: [replicaOn(group < 40 ? 1 : 3), replicaOn(2)] }),
    )
  const stage = {
    here: [] as ChunkName[],
    /** Injected faults: the peers' error code, and the local disk call that fails. */
    others: undefined as FailureCode | undefined,
    fails: '',
    deleted: 0,
    isUnreadable: false,
    listed: [] as string[],
    told: [] as string[],
  }
  const unless = <T>(call: string, value: T) => (stage.fails === call ? err(failure('disk-failed', call)) : ok(value))
  const chunks: Partial<ChunkStore> = {
    chunkBytes: 10,
    hasRoom: () => true,
    stateOf: ({ id }) => (id.startsWith('c') ? 'coming' : undefined),
    list(group, done) {
      stage.listed.push(`${group} at ${around.nowMs / 1_000}`)
      done(
        unless(
          'list',
          stage.here.filter(({ blob }) => blob.group === group),
        ),
      )
    },
    hasSize: (_chunk, _bytes, done) => done(ok(true)),
    sync: (_group, done) => done(unless('sync', undefined)),
    remove({ id }, count, done) {
      if (stage.fails !== 'remove')
        stage.here = stage.here.filter(({ blob, number }) => blob.id !== id || number >= count)
      done(unless('remove', undefined))
    },
    read: () => ({ next: (done) => done(err(failure('not-found', 'no chunk'))), close() {} }),
    restore: (chunk) => ({
      waitingBytes: 0,
      write: () => true,
      finish: (done) => (stage.here.push(chunk), done()),
      drop() {},
    }),
  }
  const comparisons = createAntiEntropyScheduler({
    tasks: { record() {} },
    world: around.world,
    self: SELF,
    metadata,
    chunks: chunks as ChunkStore,
    fetchSlots: (work, done) => work(done),
    readAnywhere: () => ({
      next: (done) => done(stage.others === undefined ? ok(EMPTY) : err(failure(stage.others, 'others'))),
      close() {},
    }),
    all: () => [0],
    isElsewhere: () => false,
    deletions: () => stage.deleted,
    onBegin() {},
    onUnreadable: () => void (stage.isUnreadable = true),
    onCompared: (_shard, { blobs, bytes, late, lost, repaired }) =>
      stage.told.push([blobs, bytes, late, lost, repaired].join(' ')),
  } satisfies SchedulerContext)
  const record = (blob: BlobName, sizeBytes: number): void =>
    around.plant(blobKey(blob), encodeBlobRecord({ sizeBytes }))
  return { around, metadata, stage, chunks: chunks as ChunkStore, comparisons, record }
}

test('anti-entropy reruns with backoff after a problem, rarely for lost blobs, and daily', () => {
  for (const [trouble, seconds, told] of [
    [{}, [0], '1 15 0 0 1'],
    [{ fails: 'list' }, [0, 2, 6, 14, 30, 60, 90], undefined],
    [{ fails: 'remove' }, [0, 2, 6, 14, 30, 60, 90], undefined],
    // The retry lists no chunk, and so needs no fsync.
    [{ fails: 'sync' }, [0, 2], '1 15 0 0 1'],
    [{ others: 'connection-lost' }, [0, 2, 6, 14, 30, 60, 90], '1 15 1 0 0'],
    [{ others: 'not-found' }, [0, 30, 630], '1 15 0 1 0'],
    [{ deletes: true }, [0, 30], '1 15 0 0 1'],
  ] as const) {
    const { around, stage, comparisons, record } = begin()
    record(blobOf('a'), 15)
    record(blobOf('b'), 0)
    stage.here.push({ blob: blobOf('f'), number: 0 })
    Object.assign(stage, trouble)
    around.onRequest = () => void (stage.deleted += Number('deletes' in trouble))
    for (let i = 0; i < 2; i++) comparisons.begin(0)
    around.pass(700_000)
    assert.deepEqual(
      [stage.listed.slice(0, Math.max(3, seconds.length)), stage.told[0]],
      [seconds.map((at) => `0 at ${at}`), told],
    )
    assert.equal(stage.isUnreadable, 'fails' in trouble)
    comparisons.close()
    comparisons.begin(0)
    const { length } = stage.listed
    around.pass(DAY_MS)
    assert.equal(stage.listed.length, length)
  }
  const { around, stage, comparisons } = begin()
  comparisons.beginLater(1)
  around.pass(10_000)
  comparisons.beginLater(1)
  around.pass(2 * DAY_MS)
  assert.deepEqual(stage.listed, ['1 at 30', '0 at 86400', '0 at 172800'])
})

test('dozens of groups are checked concurrently, and one that falls due meanwhile is checked again', () => {
  const { around, stage, comparisons } = begin()
  comparisons.begin(0)
  around.settle()
  Object.assign(stage, { listed: [], told: [] })
  const begun: number[] = []
  around.onRequest = () => {
    if (begun.push(stage.listed.length) === 1) comparisons.begin(0)
  }
  for (let group = 0; group < 40; group++) comparisons.begin(group)
  around.settle()
  assert.deepEqual([begun[0], stage.told.length, stage.listed.at(-1)], [32, 41, '0 at 0'])
  assert.equal(begun.length, 2, 'concurrent passes share a metadata read')
})

test('the more blobs a placement group has, the fewer groups are held at once, and two until that is known', () => {
  const { around, stage, comparisons } = begin()
  stage.here = Array.from({ length: 40_000 }, (_, number) => ({ blob: blobOf('a'), number }))
  const held: number[] = []
  around.onRequest = () => void held.push(stage.listed.length - stage.told.length)
  for (let group = 0; group < 40; group++) comparisons.begin(group)
  around.settle()
  assert.deepEqual([held[0], Math.max(...held), stage.told.length], [2, 5, 40])
})

test('a former replica keeps only lost blobs, and uploads in progress that have a record', () => {
  const { around, stage, comparisons, record } = begin()
  const [plain, lost, coming, unnamed] = ['a', 'b', 'c', 'cd'].map((name) => ({ group: 40, id: name.padEnd(32, '0') }))
  assert.ok(plain && lost && coming && unnamed)
  for (const blob of [plain, lost, coming]) record(blob, 30)
  around.plant(lostKey(lost), encodeLostBlob({ lostBytes: 1, wholeOn: [] }))
  stage.here = [plain, lost, coming, unnamed].flatMap((blob) => [0, 2, 1].map((number) => ({ blob, number })))
  comparisons.begin(40)
  around.settle()
  assert.deepEqual([[...new Set(stage.here.map(({ blob }) => blob))], stage.told], [[lost, coming], ['0 0 0 0 0']])
})

test('a failed chunk removal is reported, and only recent deletions are remembered', () => {
  for (const fails of ['list', 'remove', '']) {
    const { stage, chunks } = begin()
    const deletions = createDeletions(chunks)
    stage.here = [2, 0].map((number) => ({ blob: blobOf('a', 5), number }))
    stage.fails = fails
    deletions.record(blobOf('a', 5), 0)
    const failed: number[] = []
    for (let i = 0; i < 2; i++) deletions.flush((group) => failed.push(group))
    assert.deepEqual([failed, stage.here.length], fails === '' ? [[], 0] : [[5], 2])
    if (fails !== '') continue
    for (let i = 0; i < 20_000; i++) deletions.record({ group: 1, id: `${i}` }, 0)
    assert.deepEqual(
      [blobOf('a', 5), { group: 1, id: '0' }].map((blob) => deletions.has(blob)),
      [false, true],
    )
    assert.deepEqual(
      [5, 1, 2].map((group) => deletions.countOf(group)),
      [1, 20_000, 0],
    )
  }
})

function memoryFile(): ScrubFile {
  let stored: ScrubProgress = {}
  return { load: (done) => done({ ...stored }), save: (progress) => void (stored = { ...progress }) }
}

test('the scrubber reads each committed local blob once a month, even if a response is lost', () => {
  const { around, metadata, record } = begin()
  for (let group = 41; group < PLACEMENT_GROUPS; group++)
    around.plant(placementGroupKey(group), encodePlacementGroup({ copies: [replicaOn(1)] }))
  const blobs = [
    blobOf('a', 128),
    blobOf('b', 128),
    blobOf('a', PLACEMENT_GROUPS - 1),
    blobOf('a', 0),
    blobOf('a', 127),
  ]
  for (const blob of [...blobs, blobOf('a', 40)]) record(blob, 1)
  record(blobOf('c', 0), 0)
  let questions = 0
  around.onRequest = () => (questions++ === 0 ? 'lost before' : 'answered')
  const checked: BlobName[] = []
  const { world } = around
  startScrubber({
    scrubFile: memoryFile(),
    world,
    self: SELF,
    metadata,
    tasks: createTasks(world),
    check: ({ blob }, done) => (checked.push(blob), done('intact')),
  })
  around.pass(30 * DAY_MS + 60_000)
  // The wall clock decides where the cycle begins.
  const first = blobs.findIndex(({ group }) => group === checked[0]?.group)
  assert.deepEqual(checked, [...blobs.slice(first), ...blobs.slice(0, first)])
})

test('a server that restarts often scrubs every placement group in a month', () => {
  for (const uptimeMs of [DAY_MS / 48, DAY_MS]) {
    const { around, metadata, record } = begin()
    const groups = Array.from({ length: PLACEMENT_GROUPS }, (_, group) => group)
    for (const group of groups) {
      around.plant(placementGroupKey(group), encodePlacementGroup({ copies: [replicaOn(1)] }))
      record(blobOf('a', group), 1)
    }
    const checked = new Set<number>()
    const { world } = around
    const context = { world, self: SELF, metadata, tasks: createTasks(world) }
    for (let passedMs = 0; passedMs <= 30 * DAY_MS; passedMs += uptimeMs) {
      const task = startScrubber({
        ...context,
        scrubFile: memoryFile(),
        check: ({ blob }, done) => (checked.add(blob.group), done('intact')),
      })
      around.pass(uptimeMs)
      task.end()
    }
    assert.deepEqual(checked, new Set(groups), `with an uptime of ${uptimeMs} ms`)
  }
})

test('an interrupted scrub resumes at its blob, and makes up for the turns that it missed', () => {
  const { around, metadata, record } = begin()
  const blobs = [3, 4, 5, 20].flatMap((group) => ['a', 'b', 'c'].map((letter) => blobOf(letter, group)))
  for (const blob of blobs) record(blob, 1)
  const { world } = around
  const context = { world, self: SELF, metadata, tasks: createTasks(world), scrubFile: memoryFile() }
  const checked = new Set<string>()
  // The server runs for four hours a day, and stops in its second blob.
  for (let day = 0; day < 50; day++) {
    let started = 0
    const scrubber = startScrubber({
      ...context,
      check({ blob }, done) {
        if (started++ > 0) return
        checked.add(JSON.stringify(blob))
        done('intact')
      },
    })
    around.pass(DAY_MS / 6)
    scrubber.end()
    around.pass((DAY_MS * 5) / 6)
  }
  assert.deepEqual(checked, new Set(blobs.map((blob) => JSON.stringify(blob))))
})

test('a scrub on demand counts each blob once across a restart, and only lasting damage as unrepaired', () => {
  const { around, metadata, record } = begin()
  for (const letter of 'abcd') record(blobOf(letter, 7), 10)
  const verdicts = [
    'busy',
    'repaired',
    undefined,
    'unrepaired',
    'intact',
    'unrepaired',
    'unrepaired',
    'intact',
  ] as const
  const { world } = around
  const context = { world, self: SELF, metadata, tasks: createTasks(world), scrubFile: memoryFile() }
  let checked = ''
  const start = () =>
    startScrubber({
      ...context,
      check({ blob }, done) {
        const verdict = verdicts[checked.length]
        checked += blob.id.charAt(0)
        if (verdict !== undefined) done(verdict)
      },
    })
  const first = start()
  first.request('one')
  around.pass(10_000)
  assert.equal(first.request('joins').blobs, 1)
  first.end()
  const second = start()
  around.pass(10_000)
  assert.equal(checked, 'aabbbccd')
  const counts = { groups: PLACEMENT_GROUPS, blobs: 4, bytes: 40, repaired: 1, unrepaired: 1, isComplete: true }
  for (const id of ['one', 'joins']) assert.deepEqual(second.request(id), { ...counts, memberId: SELF, error: '' })
  assert.equal(second.request('new').isComplete, false)
})
