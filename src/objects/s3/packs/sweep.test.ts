/** Tests the sweep's state machine on a map of keys: what it seals, frees and rewrites, and in which order. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, fromLatin1, latin1 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { KeyValue, RangeRequest, RequestOp } from '../../../protocol/etcd/index.ts'
import { deleteOp, encodePointer, exists, ifOp, isFirstVersion, lostKey, putOp } from '../../metadata/index.ts'
import { PACK_RECORD, packKey, PACKS, type StoredBlob } from '../../metadata/index.ts'
import { freeBlobsOps } from '../write-unversioned.ts'
import { createSweep, type SweepAction, type SweepOptions, type SweepResult, type SweepCheckpoint } from './sweep.ts'

const OBJECT_BYTES = 600
const NOW_MS = 5_000
const OPTIONS = { packBytes: 2 * OBJECT_BYTES, pageRecords: 2, nowMs: NOW_MS, maxAgeMs: 1_000 }

/** A pack of eight objects. `live` has the content keys of those that are left. */
type Pack = {
  readonly live?: readonly string[]
  readonly ageMs?: number
  readonly isOpen?: boolean
  readonly isDamaged?: boolean
  /** In place of its record. */
  readonly value?: Uint8Array
}

const blobAt = (at: number): StoredBlob => ({ group: 0, id: String(at).padStart(32, '0'), sizeBytes: 8 * OBJECT_BYTES })
const recordOf = (at: number, ageMs = 0): Uint8Array =>
  PACK_RECORD.encode({ blobs: [blobAt(at)], createdMs: NOW_MS - ageMs })
const sealOf = ({ key, value }: KeyValue): RequestOp => ifOp(isFirstVersion(key), [putOp(key, value)])
const keysOf = (count: number, prefix = 'd/'): string[] => Array.from({ length: count }, (_, at) => `${prefix}${at}`)

function storedKeys(packs: readonly Pack[]): readonly KeyValue[] {
  const pair = (key: Uint8Array, value: Uint8Array, version = 1): KeyValue => ({
    key,
    value,
    version,
    createRevision: 1,
    modRevision: 7,
    lease: 0n,
  })
  return packs.flatMap(({ live = [], ageMs, isOpen, isDamaged, value }, at) => {
    const pointer = encodePointer({ pack: blobAt(at), offset: 0, length: OBJECT_BYTES })
    return [
      pair(packKey(blobAt(at)), value ?? recordOf(at, ageMs), isOpen === true ? 1 : 2),
      ...live.map((key) => pair(fromLatin1(key), key.endsWith('inline') ? EMPTY : pointer)),
      ...(isDamaged === true ? [pair(lostKey(blobAt(at)), EMPTY)] : []),
    ]
  })
}

/** Runs a sweep. A key that ends in `lost` cannot be loaded, and one that ends in `inline` is no pointer. */
function sweepOf(packs: readonly Pack[], options: Partial<SweepOptions> = {}, abandonsAt = -1) {
  const stored = storedKeys(packs)
    .map((pair) => ({ name: latin1(pair.key), pair }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const read = ({ key, rangeEnd, limit }: RangeRequest): readonly KeyValue[] => {
    const [from, to] = [latin1(key), latin1(rangeEnd)]
    return stored.flatMap(({ name, pair }) => (name >= from && name < to ? [pair] : [])).slice(0, limit)
  }
  const seals = stored.flatMap(({ name, pair }) => (name.startsWith(PACKS) && pair.version === 1 ? [sealOf(pair)] : []))
  const sweep = createSweep({ ...OPTIONS, ...options })
  const steps: string[] = []
  const commits: (readonly RequestOp[])[] = []
  const moved: string[] = []
  const checkpoints: { readonly resumeFrom: SweepCheckpoint; readonly moved: readonly string[] }[] = []
  const perform = (action: Exclude<SweepAction, { type: 'done' }>): readonly [string, SweepResult] => {
    if (action.type === 'read') {
      const from = latin1(action.page.key).replace(/0{31}/, '').replace('\0', '+')
      // An open pack can get a pointer behind the scan's cursor, and would be freed with it.
      if (!from.startsWith(PACKS))
        assert.deepEqual(commits.flat().slice(0, seals.length), seals, 'the scan runs while a pack is open')
      return [from, { type: 'read', page: read(action.page) }]
    }
    if (action.type === 'commit') {
      commits.push(action.operations)
      return [`commit ${action.operations.length}`, { type: 'commit' }]
    }
    if (action.type === 'load') {
      const readable = action.entries.filter(({ key }) => !key.endsWith('lost'))
      const contents = readable.map(({ key, revision }) => ({ key, revision, bytes: new Uint8Array(OBJECT_BYTES) }))
      return [`load ${action.entries.map(({ key }) => key).join(' ')}`, { type: 'load', contents }]
    }
    assert.ok(action.contents.every(({ revision }) => revision === 7))
    moved.push(...action.contents.map(({ key }) => key))
    return [`pack ${action.contents.map(({ key }) => key).join(' ')}`, { type: 'pack' }]
  }
  for (;;) {
    if (steps.length === abandonsAt) sweep.abandonRewriting()
    const resumeFrom = sweep.checkpoint()
    if (resumeFrom !== undefined) checkpoints.push({ resumeFrom, moved: [...moved] })
    const action = sweep.next()
    for (const type of ['read', 'commit', 'load', 'pack'] as const)
      if (type !== action.type && steps.length < 20)
        assert.throws(() => sweep.step({ type, page: [], contents: [] }), /sweep-result-expected/)
    if (action.type === 'done')
      return { steps, commits, moved, checkpoints, outcome: action.outcome, hasPostponed: sweep.hasPostponedPacks() }
    const [step, result] = perform(action)
    assert.ok(steps.push(step) < 100, 'the sweep never completes')
    sweep.step(result)
  }
}

const MIXED: readonly Pack[] = [
  { live: ['d/a', 'd/b', 'd/c', 'w/a'] },
  { isOpen: true },
  { live: ['d/d', 'd/e', 'd/inline', 'w/b'] },
]
const MIXED_STEPS = [
  ['i/', 'commit 1', 'i/1+'],
  ['d/', 'd/b+', 'd/d+', 'd/inline+', 'w/', 'w/b+', 'commit 1'],
  ['d/', 'd/b+', 'load d/d', 'd/d+', 'load d/e', 'pack d/d d/e', 'd/inline+', 'w/', 'load w/b', 'w/b+', 'pack w/b'],
].flat()

test('a sweep seals every pack, then scans every pointer, and only then frees and rewrites', () => {
  const { steps, commits, outcome, hasPostponed } = sweepOf(MIXED)
  assert.deepEqual(steps, MIXED_STEPS)
  const key = packKey(blobAt(1))
  assert.deepEqual(commits, [
    [ifOp(isFirstVersion(key), [putOp(key, recordOf(1))])],
    [ifOp(exists(key), [deleteOp(key), ...freeBlobsOps([blobAt(1)])])],
  ])
  assert.deepEqual([outcome, hasPostponed], [{ packs: 3, pointers: 7, freedPacks: 1, movedObjects: 3 }, false])
})

test('a sweep seals the open packs wherever they sort, and frees exactly those without pointers', () => {
  const shapes = fc.array(fc.record({ isOpen: fc.boolean(), pointers: fc.constantFrom(0, 1, 4) }), { maxLength: 8 })
  const seen = new Set<string>()
  const property = fc.property(shapes, fc.integer({ min: 2, max: 5 }), (drawn, pageRecords) => {
    const packs = drawn.map(({ isOpen, pointers }, at) => ({ isOpen, live: keysOf(pointers, `d/${at}-`) }))
    const frees = packs.flatMap(({ live }, at) => {
      const key = packKey(blobAt(at))
      return live.length === 0 ? [ifOp(exists(key), [deleteOp(key), ...freeBlobsOps([blobAt(at)])])] : []
    })
    const { commits, moved } = sweepOf(packs, { pageRecords })
    assert.deepEqual(commits.flat().slice(packs.filter(({ isOpen }) => isOpen).length), frees)
    assert.deepEqual(
      moved,
      packs.flatMap(({ live }) => (live.length === 1 ? live : [])),
    )
    const firstPage = packs.slice(0, pageRecords).map(({ isOpen }) => (isOpen ? 'open' : 'sealed'))
    if (firstPage.length > 1) seen.add(`${firstPage[0]} to ${firstPage.at(-1)}`)
  })
  fc.assert(property, { seed: SEED, numRuns: 60 })
  assert.equal(seen.size, 4, `the first pages ran only from ${[...seen].join(', ')}`)
})

test('a sweep can be abandoned only while it loads or packs', () => {
  for (const [at, step] of MIXED_STEPS.entries())
    assert.deepEqual(sweepOf(MIXED, {}, at).steps, /^(load|pack)/.test(step) ? MIXED_STEPS.slice(0, at) : MIXED_STEPS)
})

test('a sweep skips the steps that have nothing to do', () => {
  const table: readonly (readonly [readonly Pack[], readonly string[]])[] = [
    [[], ['i/']],
    [[{}], ['i/', 'd/', 'w/', 'commit 1']],
    [[{ live: keysOf(4) }], ['i/', 'd/', 'w/']],
    [[{ live: ['d/lost'] }], ['i/', 'd/', 'w/', 'd/', 'load d/lost', 'w/']],
    [[{ live: keysOf(3, 'w/') }], ['i/', 'd/', 'w/', 'd/', 'w/', 'load w/0 w/1 w/2', 'pack w/0 w/1', 'pack w/2']],
  ]
  for (const [packs, steps] of table) {
    const found = sweepOf(packs, { pageRecords: 9 })
    assert.deepEqual([found.steps, found.hasPostponed], [steps, false])
  }
})

test('a pack whose record is unreadable, or names another blob, is neither freed nor rewritten', () => {
  for (const value of [Uint8Array.of(0xff), PACK_RECORD.encode({ blobs: [], createdMs: 1 }), recordOf(9)]) {
    const packs = [{ value }, { value, live: ['d/a'], isDamaged: true }, { live: keysOf(4) }]
    const { outcome } = sweepOf(packs, { hasLosses: true })
    assert.deepEqual(outcome, { packs: 1, pointers: 4, freedPacks: 0, movedObjects: 0 })
  }
})

test('a pack is rewritten if it is sparse, damaged, or old with dead bytes', () => {
  const table: readonly (readonly [live: number, Pack, isRewritten: boolean])[] = [
    [3, {}, true],
    [4, {}, false],
    [7, { ageMs: 999 }, false],
    [7, { ageMs: 1_000 }, true],
    [7, { ageMs: -1_000 }, true],
    [8, { ageMs: 1_000 }, false],
    [8, { isDamaged: true }, true],
  ]
  for (const [live, pack, isRewritten] of table) {
    const { moved, commits } = sweepOf([{ ...pack, live: keysOf(live) }], { hasLosses: true })
    assert.deepEqual([moved, commits], [isRewritten ? keysOf(live) : [], []], JSON.stringify([live, pack]))
  }
})

test('loss markers are read page by page, and a damaged pack without pointers is only freed', () => {
  const damaged = { isDamaged: true }
  const listing = ['i/', 'i/1+', 'm/', 'm/00/1+', 'd/', 'w/', 'commit 3']
  assert.deepEqual(sweepOf([damaged, damaged, damaged], { hasLosses: true }).steps, listing)
  const { moved } = sweepOf([damaged, damaged, { ...damaged, live: keysOf(8) }], { hasLosses: true })
  assert.deepEqual(moved, keysOf(8))
})

test('a transaction seals or frees at most 100 packs', () => {
  const packs = Array.from({ length: 101 }, () => ({ isOpen: true }))
  const { steps, commits, outcome } = sweepOf(packs, { pageRecords: 1_000 })
  assert.deepEqual([commits.map(({ length }) => length), outcome.freedPacks], [[100, 1, 100, 1], 101], steps.join())
  assert.notDeepEqual(commits[3]?.[0], commits[2]?.[0])
})

test('a sweep rewrites 512 packs, the old and then the sparsest first, and all damaged ones besides', () => {
  const packs: readonly Pack[] = [
    { live: keysOf(3, 'd/fuller') },
    ...keysOf(510).map((key) => ({ live: [key] })),
    { live: keysOf(2, 'd/sparser') },
    { live: keysOf(3, 'd/fuller-too') },
    { live: keysOf(7, 'd/old'), ageMs: 1_000 },
    { live: ['d/damaged'], isDamaged: true },
  ]
  const { moved, hasPostponed } = sweepOf(packs, { pageRecords: 1_000, packBytes: 2 ** 20, hasLosses: true })
  const due = packs.flatMap(({ live = [] }) => live).filter((key) => !key.includes('fuller'))
  assert.deepEqual([moved, hasPostponed], [due.toSorted(), true])
})

test('a sweep resumes from each checkpoint, and spares a pack that was written since', () => {
  const whole = sweepOf(MIXED)
  assert.equal(whole.checkpoints.length, 12)
  for (const [at, { resumeFrom, moved }] of whole.checkpoints.entries()) {
    // The only pointer to the new pack lies before the cursor.
    const resumed = sweepOf([...MIXED, { live: ['d/0'] }], { resumeFrom })
    assert.deepEqual(resumed.commits, whole.commits)
    assert.deepEqual([...moved, ...resumed.moved], whole.moved)
    assert.equal(resumed.outcome.pointers, whole.outcome.pointers)
    if (at > 6) assert.ok(!resumed.steps.includes('d/'), 'it scans from the start')
  }
})

test('with little room a sweep empties the sparsest packs that fit, and on full disks also fuller ones', () => {
  const packs = [{ live: keysOf(3, 'd/a') }, { live: keysOf(2, 'd/b') }, { live: keysOf(6, 'd/c') }]
  const movedWith = (objects: number, isFull: boolean) => {
    const { moved, hasPostponed } = sweepOf(packs, { room: { bytes: objects * OBJECT_BYTES, isFull } })
    return [moved.map((key) => key.charAt(2)).join(''), hasPostponed]
  }
  assert.deepEqual(movedWith(1, true), ['', true])
  assert.deepEqual(movedWith(4, true), ['bb', true])
  assert.deepEqual(movedWith(99, false), ['aaabb', false])
  assert.deepEqual(movedWith(99, true), ['aaabbcccccc', false])
})
