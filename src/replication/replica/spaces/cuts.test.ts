/** Shard splits at the store level, under random writes, duplicate entries and restarts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { crc32, EMPTY, groupId, spaceId, text, utf8 } from '../../../platform/base/index.ts'
import { putRequest, rangeRequest, readRange } from '../../../../test/support/mvcc-requests.ts'
import type { SortedEngine } from '../../../../test/support/sorted-engine.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { ALARM_ACTION, ALARM_TYPE, decodeRangeResponse } from '../../../protocol/etcd/index.ts'
import { openStore } from '../../../storage/mvcc/index.ts'
import type { CutEntry } from '../../../protocol/wire/index.ts'
import { decodeCutEntry, encodeCutEntry } from '../../../protocol/wire/index.ts'
import { openAlarms } from '../upkeep/alarms.ts'
import { loadBounds, misplacedChange, misplacedRead, writeBounds } from './bounds.ts'
import type { CutState } from './cuts.ts'
import { applyCut, hashScope, holdsOldVersions, loadCuts, resumeDiscards } from './cuts.ts'
import type { CutStep } from './cut-steps.ts'
import { nextCutSteps } from './cut-steps.ts'

const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 150)
const SPACE = spaceId(0)
const HEIR = groupId(9)
const AT = utf8('m/')
const ALL = new Uint8Array([0])

type Part = CutState & { readonly engine: SortedEngine }

function opened(engine: SortedEngine): Part {
  // A small batch size, so that a split spans several pages.
  const store = openStore(engine, SPACE, { maxPairsHanded: 2 })
  const cuts = loadCuts(engine, { space: SPACE })
  resumeDiscards(cuts, store)
  return { engine, store, cuts, bounds: loadBounds(engine, SPACE) }
}

function begun(start: Uint8Array): Part {
  const engine = createSortedEngine()
  writeBounds(engine.writer, SPACE, { start, end: EMPTY })
  return opened(engine)
}

/** Applies a split entry as if it came from the log. */
function log(part: Part, entry: CutEntry): void {
  const decoded = decodeCutEntry(encodeCutEntry(entry))
  assert.ok(decoded.ok)
  assert.ok(applyCut(part, SPACE, decoded.value, part.engine.writer).ok)
  part.store.saveCount(part.engine.writer)
}

const kvs = (part: Part, from = ''): readonly unknown[] => {
  const read = readRange(part.store, rangeRequest(from === '' ? Uint8Array.of(0) : from, ALL))
  assert.ok(read.ok)
  const response = decodeRangeResponse(read.value.body)
  assert.ok(response.ok)
  return response.value.kvs
}

const wanted = { heir: HEIR, at: AT }
const stepsOf = (giver: Part, heir: Part | undefined, isStuck = false): readonly CutStep[] =>
  nextCutSteps({ giver, heir: heir?.cuts, wanted, isStuck, isSlow: false })
const step = (giver: Part, heir: Part, isStuck = false): CutStep =>
  stepsOf(giver, heir, isStuck)[0] ?? assert.fail('there is a copy of the heir')

type Action =
  | { readonly type: 'put' | 'delete'; readonly key: string }
  | { readonly type: 'step' | 'partly' | 'again' | 'compact' | 'remove' | 'restart' }

const ENTRIES = ['step', 'partly', 'again', 'compact', 'remove', 'restart'] as const
const KEYS = ['a', 'l/9', 'm/', 'm/1', 'm/2', 'm/2\0', 'n', 'z/1', '\u{ff}']
const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ type: fc.constant('put' as const), key: fc.constantFrom(...KEYS) }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('delete' as const), key: fc.constantFrom(...KEYS) }) },
  { weight: 8, arbitrary: fc.constantFrom(...ENTRIES).map((type) => ({ type })) },
)

/** Writes as a client would. Returns false if the shard does not own the key. */
function write(part: Part, type: 'put' | 'delete', key: string, value: string): boolean {
  const { bounds, cuts, store, engine } = part
  assert.ok(bounds)
  const operation =
    type === 'put'
      ? ({ type, request: putRequest(key, value) } as const)
      : ({ type: 'deleteRange', request: { key: utf8(key), rangeEnd: EMPTY, prevKv: false } } as const)
  if (misplacedChange({ bounds, cuts }, operation) !== undefined) return false
  assert.ok(store.apply(operation, engine.writer).ok)
  store.saveCount(engine.writer)
  return true
}

test('the child ends up with the parent’s data despite writes, duplicates and restarts', () => {
  fc.assert(
    fc.property(fc.array(action, { minLength: 10, maxLength: 80 }), (actions) => {
      let [giver, heir] = [begun(EMPTY), begun(AT)]
      log(heir, { type: 'receive' })
      /** Expected contents of both shards together. */
      const model = new Map<string, string>()
      const earlier: ReturnType<typeof step>[] = []
      let count = 0
      const take = (one: ReturnType<typeof step>): void => {
        if (one.to === 'giver') log(giver, one.entry)
        else if (one.to === 'heir') log(heir, one.entry)
      }
      const perform = (one: Action): void => {
        if ('key' in one) {
          const value = `${count++}`
          const isWritten = write(giver, one.type, one.key, value) || write(heir, one.type, one.key, value)
          if (isWritten && one.type === 'put') model.set(one.key, value)
          else if (isWritten) model.delete(one.key)
        } else if (one.type === 'step' || one.type === 'partly') {
          const steps = stepsOf(giver, heir)
          earlier.push(...steps)
          // Some of the entries that are proposed together may be lost.
          for (const [at, next] of steps.entries()) if (one.type === 'step' || (at + count) % 3 > 0) take(next)
        } else if (one.type === 'again') {
          // A deposed leader, or one that missed a response, re-proposes an earlier entry.
          const old = earlier[count % Math.max(1, earlier.length)]
          if (old !== undefined) take(old)
        } else if (one.type === 'compact') {
          giver.store.apply(
            { type: 'compact', request: { revision: giver.store.revision, physical: true } },
            giver.engine.writer,
          )
        } else if (one.type === 'remove') {
          for (const part of [giver, heir])
            if (!holdsOldVersions(part.cuts)) part.store.removeOldVersions(3, part.engine.writer)
        } else [giver, heir] = [opened(giver.engine), opened(heir.engine)]
      }
      for (const one of actions) perform(one)
      for (let steps = 0; step(giver, heir).to !== 'catalogue'; steps++) {
        assert.ok(steps < 100, 'the cut does not end')
        perform({ type: 'step' })
      }
      const [gift] = giver.cuts.gifts
      assert.ok(gift && heir.cuts.receiving === undefined && giver.bounds)
      assert.equal(text(giver.bounds.end), 'm/')
      assert.ok(heir.store.revision >= gift.revision)
      const before = kvs(heir, 'm/')
      log(giver, { type: 'discard', heir: HEIR })
      for (const part of [giver, heir]) while (!part.store.removeOldVersions(2, part.engine.writer));
      assert.deepEqual(kvs(heir, 'm/'), before, 'the removal of old versions changes nothing')
      const found = [...kvs(giver), ...kvs(heir)] as { key: Uint8Array; value: Uint8Array }[]
      assert.deepEqual(
        found.map(({ key, value }) => [text(key), text(value)]),
        [...model].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b))),
      )
      assert.equal(giver.store.keyCount, kvs(giver).length)
      assert.equal(heir.store.keyCount, kvs(heir).length)
      for (const part of [giver, heir]) {
        const { revision, keyCount } = opened(part.engine).store
        assert.deepEqual([revision, keyCount], [part.store.revision, part.store.keyCount])
      }
    }),
    { seed: SEED, numRuns: RUNS },
  )
})

test('after cutover the child gets all remaining changes at once and opens', () => {
  const [giver, heir] = [begun(EMPTY), begun(AT)]
  log(heir, { type: 'receive' })
  for (const key of ['m/1', 'm/2', 'n']) write(giver, 'put', key, '1')
  while (step(giver, heir).to !== 'giver' || giver.cuts.running === undefined) {
    const next = step(giver, heir)
    if (next.to !== 'catalogue') log(next.to === 'giver' ? giver : heir, next.entry)
  }
  // These writes arrive while the last entry before `give` is being committed.
  for (const key of ['m/3', 'm/4', 'm/5', 'a']) write(giver, 'put', key, '1')
  log(giver, { type: 'give', heir: HEIR })
  const steps = stepsOf(giver, heir)
  assert.deepEqual(
    steps.map((one) => one.to !== 'catalogue' && one.entry.type),
    ['take', 'take', 'open'],
  )
  for (const one of steps) if (one.to === 'heir') log(heir, one.entry)
  assert.equal(heir.cuts.receiving, undefined)
  assert.equal(kvs(heir).length, 6)
})

test('a key keeps its revisions and version in the child, where earlier revisions are compacted', () => {
  const [giver, heir] = [begun(EMPTY), begun(AT)]
  log(heir, { type: 'receive' })
  for (const value of ['1', '2', '3']) write(giver, 'put', 'm/1', value)
  write(giver, 'put', 'a', '1')
  const before = kvs(giver, 'm/')
  for (let next = step(giver, heir); next.to !== 'catalogue'; next = step(giver, heir))
    log(next.to === 'giver' ? giver : heir, next.entry)
  assert.deepEqual(kvs(heir), before)
  assert.deepEqual([heir.store.revision, heir.store.compactedRevision], [5, 5])
  write(heir, 'put', 'm/1', '4')
  assert.equal(heir.store.revision, 6)
})

test('of an abort and a cutover, the first in the log wins', () => {
  const [giver, heir]: Part[] = [begun(EMPTY), begun(AT)]
  assert.ok(giver && heir)
  log(heir, { type: 'receive' })
  log(giver, { type: 'begin', ...wanted })
  assert.equal(step(giver, heir, true).to, 'giver')
  log(giver, { type: 'drop', heir: HEIR })
  log(giver, { type: 'give', heir: HEIR })
  assert.equal(JSON.stringify(giver.cuts), '{"highest":9,"gifts":[]}')
  log(giver, { type: 'begin', ...wanted })
  assert.equal(giver.cuts.running, undefined, 'the number of an heir is never used again')
  assert.deepEqual(step(giver, heir), { to: 'catalogue', isOpen: false })
  const next = groupId(10)
  log(giver, { type: 'begin', heir: next, at: AT })
  log(giver, { type: 'give', heir: next })
  log(giver, { type: 'drop', heir: next })
  assert.equal(giver.cuts.gifts[0]?.heir, next)
  log(giver, { type: 'discard', heir: next })
  assert.equal(giver.cuts.gifts[0]?.phase, 'closed', 'nobody else is known to have the keys yet')
})

test('a split whose child never starts on the leader’s server is aborted for good', () => {
  const giver = begun(EMPTY)
  const next = (isStuck: boolean): unknown => stepsOf(giver, undefined, isStuck)[0]
  assert.equal(next(false), undefined)
  assert.deepEqual(next(true), { to: 'giver', entry: { type: 'drop', heir: HEIR } })
  log(giver, { type: 'drop', heir: HEIR })
  assert.deepEqual(next(false), { to: 'catalogue', isOpen: false })
  log(giver, { type: 'begin', ...wanted })
  assert.equal(giver.cuts.running, undefined)
})

test('while replicas diverge no split starts or deletes keys, but one past cutover completes', () => {
  const { engine } = begun(EMPTY)
  const alarms = openAlarms(engine, SPACE)
  const refused = (): readonly string[] => {
    const entries: readonly CutEntry[] = [
      { type: 'begin', ...wanted },
      { type: 'take', from: { type: 'key', key: AT }, to: { type: 'change', main: 2, sub: 0 }, pairs: [] },
      { type: 'open', revision: 1 },
      ...(['drop', 'give', 'given', 'discard'] as const).map((type) => ({ type, heir: HEIR })),
    ]
    return entries.filter((request) => alarms.refusal({ type: 'cut', request }) !== undefined).map(({ type }) => type)
  }
  const raise = (alarm: number): unknown =>
    alarms.apply({ action: ALARM_ACTION.activate, memberId: 1n, alarm }, engine.writer)
  raise(ALARM_TYPE.nospace)
  assert.deepEqual(refused(), [], 'a cut makes room')
  raise(ALARM_TYPE.corrupt)
  assert.deepEqual(refused(), ['begin', 'give', 'discard'])
})

test('a parent redirects moved keys to the child, which rejects all requests until it opens', () => {
  const [giver, heir] = [begun(EMPTY), begun(AT)]
  log(heir, { type: 'receive' })
  const read = (part: Part, key: string): unknown => {
    const { bounds, cuts } = part
    assert.ok(bounds)
    const { code, details } = misplacedRead({ bounds, cuts }, rangeRequest(key)) ?? {}
    return [code, details]
  }
  assert.deepEqual(read(heir, 'm/1'), ['transfer-in-progress', undefined])
  assert.equal(write(heir, 'put', 'm/1', '1'), false)
  log(giver, { type: 'begin', ...wanted })
  log(giver, { type: 'give', heir: HEIR })
  assert.deepEqual(read(giver, 'm/1'), ['part-moved', { heir: HEIR, revision: 1 }])
  assert.deepEqual(read(giver, 'a'), [undefined, undefined])
})

test('replicas have equal hashes while each deletes the moved keys at its own pace', () => {
  const copies = [begun(EMPTY), begun(EMPTY)]
  const heir = begun(AT)
  const hash = (part: Part, revision = 0): unknown => {
    const cursor = part.store.hash(revision, crc32, () => hashScope(part))
    while (!cursor.step(2));
    const result = cursor.result()
    return result.ok ? result.value : result.error.code
  }
  for (const part of copies) for (const key of KEYS) write(part, 'put', key, '1')
  log(heir, { type: 'receive' })
  assert.equal(hash(heir), 'compacted')
  for (const part of copies) {
    log(part, { type: 'begin', ...wanted })
    log(part, { type: 'give', heir: HEIR })
    assert.equal(hash(part), 'compacted')
    log(part, { type: 'given', heir: HEIR })
    log(part, { type: 'discard', heir: HEIR })
    write(part, 'put', 'a', '2')
  }
  const [first, second] = copies as [Part, Part]
  while (!first.store.removeOldVersions(100, first.engine.writer));
  assert.equal(typeof hash(first), 'object')
  assert.deepEqual(hash(first), hash(second))
})
