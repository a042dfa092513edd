/** Shard splits at the store level, under random writes, duplicate entries and restarts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { crc32, EMPTY, groupId, spaceId, text, utf8 } from '../../../platform/base/index.ts'
import { putRequest, rangeRequest, readRange } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine, type SortedEngine } from '../../../../test/support/sorted-engine.ts'
import { ALARM_ACTION, ALARM_TYPE, RANGE_RESPONSE } from '../../../protocol/etcd/index.ts'
import { openStore } from '../../../storage/mvcc/index.ts'
import { decodeSplitEntry, encodeSplitEntry, type SplitEntry } from '../../../protocol/wire/index.ts'
import { openAlarms } from '../maintenance/alarms.ts'
import { loadBounds, checkWriteInShard, checkReadInShard, writeBounds } from './shard-bounds.ts'
import { applySplit, hashScope, holdsOldVersions, loadSplits, resumeDiscards, type SplitState } from './splits.ts'
import { nextSplitSteps, type SplitStep } from './split-steps.ts'

const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 150)
const SPACE = spaceId(0)
const CHILD = groupId(9)
const AT = utf8('m/')
const ALL = new Uint8Array([0])

type Shard = SplitState & { readonly engine: SortedEngine }

function opened(engine: SortedEngine): Shard {
  // A small batch size, so that a split spans several pages.
  const store = openStore(engine, SPACE, { maxPairsPerTransfer: 2 })
  const splits = loadSplits(engine, { space: SPACE })
  resumeDiscards(splits, store)
  return { engine, store, splits, bounds: loadBounds(engine, SPACE) }
}

function begun(start: Uint8Array): Shard {
  const engine = createSortedEngine()
  writeBounds(engine.writer, SPACE, { start, end: EMPTY })
  return opened(engine)
}

/** Applies a split entry as if it came from the log. */
function log(shard: Shard, entry: SplitEntry): void {
  const decoded = decodeSplitEntry(encodeSplitEntry(entry))
  assert.ok(decoded.ok)
  assert.ok(applySplit(shard, SPACE, decoded.value, shard.engine.writer).ok)
  shard.store.saveCount(shard.engine.writer)
}

const kvs = (shard: Shard, from = ''): readonly unknown[] => {
  const read = readRange(shard.store, rangeRequest(from === '' ? Uint8Array.of(0) : from, ALL))
  assert.ok(read.ok)
  const response = RANGE_RESPONSE.decode(read.value.body)
  assert.ok(response.ok)
  return response.value.kvs
}

const wanted = { child: CHILD, at: AT }
const stepsOf = (parent: Shard, child: Shard | undefined, isStuck = false): readonly SplitStep[] =>
  nextSplitSteps({ parent, child: child?.splits, wanted, isStuck, isSlow: false, window: 3 })
const step = (parent: Shard, child: Shard, isStuck = false): SplitStep =>
  stepsOf(parent, child, isStuck)[0] ?? assert.fail('there is a replica of the child')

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

/** A key that the child may already have is deleted and compacted away, after each of the split's first steps. */
const DELETIONS = [1, 2, 3, 4].map((steps): [Action[]] => [
  [
    { type: 'put', key: 'm/1' },
    ...Array.from({ length: steps }, (): Action => ({ type: 'step' })),
    { type: 'delete', key: 'm/1' },
    { type: 'put', key: 'a' },
    { type: 'compact' },
    { type: 'remove' },
    { type: 'remove' },
  ],
])

/** Writes as a client would. Returns false if the shard does not own the key. */
function write(shard: Shard, type: 'put' | 'delete', key: string, value: string): boolean {
  const { bounds, splits, store, engine } = shard
  assert.ok(bounds)
  const operation =
    type === 'put'
      ? ({ type, request: putRequest(key, value) } as const)
      : ({ type: 'deleteRange', request: { key: utf8(key), rangeEnd: EMPTY, prevKv: false } } as const)
  if (checkWriteInShard({ bounds, splits }, operation) !== undefined) return false
  assert.ok(store.apply(operation, engine.writer).ok)
  store.saveCount(engine.writer)
  return true
}

test('the child ends up with the parent’s data despite writes, duplicates and restarts', () => {
  fc.assert(
    fc.property(fc.array(action, { minLength: 10, maxLength: 80 }), (actions) => {
      let [parent, child] = [begun(EMPTY), begun(AT)]
      log(child, { type: 'receive' })
      /** Expected contents of both shards together. */
      const model = new Map<string, string>()
      const earlier: ReturnType<typeof step>[] = []
      let count = 0
      const take = (one: ReturnType<typeof step>): void => {
        if (one.to === 'parent') log(parent, one.entry)
        else if (one.to === 'child') log(child, one.entry)
      }
      const perform = (one: Action): void => {
        if ('key' in one) {
          const value = `${count++}`
          const isWritten = write(parent, one.type, one.key, value) || write(child, one.type, one.key, value)
          if (isWritten && one.type === 'put') model.set(one.key, value)
          else if (isWritten) model.delete(one.key)
        } else if (one.type === 'step' || one.type === 'partly') {
          const steps = stepsOf(parent, child)
          earlier.push(...steps)
          // Some of the entries that are proposed together may be lost.
          for (const [at, next] of steps.entries()) if (one.type === 'step' || (at + count) % 3 > 0) take(next)
        } else if (one.type === 'again') {
          // A deposed leader, or one that missed a response, re-proposes an earlier entry.
          const old = earlier[count % Math.max(1, earlier.length)]
          if (old !== undefined) take(old)
        } else if (one.type === 'compact') {
          parent.store.apply(
            { type: 'compact', request: { revision: parent.store.revision, physical: true } },
            parent.engine.writer,
          )
        } else if (one.type === 'remove') {
          for (const shard of [parent, child])
            if (!holdsOldVersions(shard.splits)) shard.store.removeOldVersions(3, shard.engine.writer)
        } else [parent, child] = [opened(parent.engine), opened(child.engine)]
      }
      for (const one of actions) perform(one)
      for (let steps = 0; step(parent, child).to !== 'catalogue'; steps++) {
        assert.ok(steps < 100, 'the cut does not end')
        perform({ type: 'step' })
      }
      const [handoff] = parent.splits.handoffs
      assert.ok(handoff && child.splits.receiving === undefined && parent.bounds)
      assert.equal(text(parent.bounds.end), 'm/')
      assert.ok(child.store.revision >= handoff.revision)
      const before = kvs(child, 'm/')
      log(parent, { type: 'discard', child: CHILD })
      for (const shard of [parent, child]) while (!shard.store.removeOldVersions(2, shard.engine.writer));
      assert.deepEqual(kvs(child, 'm/'), before, 'the removal of old versions changes nothing')
      const found = [...kvs(parent), ...kvs(child)] as { key: Uint8Array; value: Uint8Array }[]
      assert.deepEqual(
        found.map(({ key, value }) => [text(key), text(value)]),
        [...model].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b))),
      )
      assert.equal(parent.store.keyCount, kvs(parent).length)
      assert.equal(child.store.keyCount, kvs(child).length)
      for (const shard of [parent, child]) {
        const { revision, keyCount } = opened(shard.engine).store
        assert.deepEqual([revision, keyCount], [shard.store.revision, shard.store.keyCount])
      }
    }),
    { seed: SEED, numRuns: RUNS, examples: DELETIONS },
  )
})

test('before cutover, pages are pipelined, but the parent releases its keys only once the child has them', () => {
  const [parent, child] = [begun(EMPTY), begun(AT)]
  log(child, { type: 'receive' })
  for (let i = 0; i < 10; i++) write(parent, 'put', `m/${i}`, '1')
  const rounds: string[] = []
  while (parent.splits.handoffs.length === 0) {
    const steps = stepsOf(parent, child)
    rounds.push(steps.map((one) => one.to !== 'catalogue' && one.entry.type).join())
    for (const one of steps) if (one.to !== 'catalogue') log(one.to === 'parent' ? parent : child, one.entry)
  }
  assert.deepEqual(rounds, ['begin', 'take,take,take', 'take,take', 'give'])
})

test('after cutover the child gets all remaining changes at once and opens', () => {
  const [parent, child] = [begun(EMPTY), begun(AT)]
  log(child, { type: 'receive' })
  for (const key of ['m/1', 'm/2', 'n']) write(parent, 'put', key, '1')
  while (step(parent, child).to !== 'parent' || parent.splits.running === undefined) {
    const next = step(parent, child)
    if (next.to !== 'catalogue') log(next.to === 'parent' ? parent : child, next.entry)
  }
  // These writes arrive while the last entry before `give` is being committed.
  for (const key of ['m/3', 'm/4', 'm/5', 'a']) write(parent, 'put', key, '1')
  log(parent, { type: 'give', child: CHILD })
  const steps = stepsOf(parent, child)
  assert.deepEqual(
    steps.map((one) => one.to !== 'catalogue' && one.entry.type),
    ['take', 'take', 'open'],
  )
  for (const one of steps) if (one.to === 'child') log(child, one.entry)
  assert.equal(child.splits.receiving, undefined)
  assert.equal(kvs(child).length, 6)
})

test('a key keeps its revisions and version in the child, where earlier revisions are compacted', () => {
  const [parent, child] = [begun(EMPTY), begun(AT)]
  log(child, { type: 'receive' })
  for (const value of ['1', '2', '3']) write(parent, 'put', 'm/1', value)
  write(parent, 'put', 'a', '1')
  const before = kvs(parent, 'm/')
  for (let next = step(parent, child); next.to !== 'catalogue'; next = step(parent, child))
    log(next.to === 'parent' ? parent : child, next.entry)
  assert.deepEqual(kvs(child), before)
  assert.deepEqual([child.store.revision, child.store.compactedRevision], [5, 5])
  write(child, 'put', 'm/1', '4')
  assert.equal(child.store.revision, 6)
})

test('of an abort and a cutover, the first in the log wins', () => {
  const [parent, child]: Shard[] = [begun(EMPTY), begun(AT)]
  assert.ok(parent && child)
  log(child, { type: 'receive' })
  log(parent, { type: 'begin', ...wanted })
  assert.equal(step(parent, child, true).to, 'parent')
  log(parent, { type: 'drop', child: CHILD })
  log(parent, { type: 'give', child: CHILD })
  assert.equal(JSON.stringify(parent.splits), '{"highest":9,"handoffs":[]}')
  log(parent, { type: 'begin', ...wanted })
  assert.equal(parent.splits.running, undefined, 'the number of a child shard is never used again')
  assert.deepEqual(step(parent, child), { to: 'catalogue', isOpen: false })
  const next = groupId(10)
  log(parent, { type: 'begin', child: next, at: AT })
  log(parent, { type: 'give', child: next })
  log(parent, { type: 'drop', child: next })
  assert.equal(parent.splits.handoffs[0]?.child, next)
  log(parent, { type: 'discard', child: next })
  assert.equal(parent.splits.handoffs[0]?.phase, 'closed', 'nobody else is known to have the keys yet')
})

test('a split whose child never starts on the leader’s server is aborted for good', () => {
  const parent = begun(EMPTY)
  const next = (isStuck: boolean): unknown => stepsOf(parent, undefined, isStuck)[0]
  assert.equal(next(false), undefined)
  assert.deepEqual(next(true), { to: 'parent', entry: { type: 'drop', child: CHILD } })
  log(parent, { type: 'drop', child: CHILD })
  assert.deepEqual(next(false), { to: 'catalogue', isOpen: false })
  log(parent, { type: 'begin', ...wanted })
  assert.equal(parent.splits.running, undefined)
})

test('while replicas diverge no split starts or deletes keys, but one past cutover completes', () => {
  const { engine } = begun(EMPTY)
  const alarms = openAlarms(engine, SPACE)
  const refused = (): readonly string[] => {
    const entries: readonly SplitEntry[] = [
      { type: 'begin', ...wanted },
      { type: 'take', from: { type: 'key', key: AT }, to: { type: 'change', main: 2, sub: 0 }, pairs: [] },
      { type: 'open', revision: 1 },
      ...(['drop', 'give', 'given', 'discard'] as const).map((type) => ({ type, child: CHILD })),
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
  const [parent, child] = [begun(EMPTY), begun(AT)]
  log(child, { type: 'receive' })
  const read = (shard: Shard, key: string): unknown => {
    const { bounds, splits } = shard
    assert.ok(bounds)
    const { code, details } = checkReadInShard({ bounds, splits }, rangeRequest(key)) ?? {}
    return [code, details]
  }
  assert.deepEqual(read(child, 'm/1'), ['transfer-in-progress', undefined])
  assert.equal(write(child, 'put', 'm/1', '1'), false)
  log(parent, { type: 'begin', ...wanted })
  log(parent, { type: 'give', child: CHILD })
  assert.deepEqual(read(parent, 'm/1'), ['part-moved', { child: CHILD, revision: 1 }])
  assert.deepEqual(read(parent, 'a'), [undefined, undefined])
})

test('replicas have equal hashes while each deletes the moved keys at its own pace', () => {
  const copies = [begun(EMPTY), begun(EMPTY)]
  const child = begun(AT)
  const hash = (shard: Shard, revision = 0): unknown => {
    const cursor = shard.store.hash(revision, crc32, () => hashScope(shard))
    while (!cursor.step(2));
    const result = cursor.result()
    return result.ok ? result.value : result.error.code
  }
  for (const shard of copies) for (const key of KEYS) write(shard, 'put', key, '1')
  log(child, { type: 'receive' })
  assert.equal(hash(child), 'compacted')
  for (const shard of copies) {
    log(shard, { type: 'begin', ...wanted })
    log(shard, { type: 'give', child: CHILD })
    assert.equal(hash(shard), 'compacted')
    log(shard, { type: 'given', child: CHILD })
    log(shard, { type: 'discard', child: CHILD })
    write(shard, 'put', 'a', '2')
  }
  const [first, second] = copies as [Shard, Shard]
  while (!first.store.removeOldVersions(100, first.engine.writer));
  assert.equal(typeof hash(first), 'object')
  assert.deepEqual(hash(first), hash(second))
})
