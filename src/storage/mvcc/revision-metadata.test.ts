/** Checks revision timestamps and users against a list of the true ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { spaceId, term } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { deleteRequest, putRequest } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { openStore } from './index.ts'

const SPACE = spaceId(3)

type Step =
  | { readonly type: 'put' | 'nothing'; readonly user: string }
  | { readonly type: 'note'; readonly afterMs: number }
  | { readonly type: 'compact'; readonly back: number }
  | { readonly type: 'reopen' }

const steps = fc.array(
  fc.oneof(
    { weight: 6, arbitrary: fc.record({ type: fc.constant('put' as const), user: fc.constantFrom('', 'ann', 'bob') }) },
    { weight: 2, arbitrary: fc.record({ type: fc.constant('nothing' as const), user: fc.constantFrom('ann', 'eve') }) },
    { weight: 3, arbitrary: fc.record({ type: fc.constant('note' as const), afterMs: fc.nat(3) }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constant('compact' as const), back: fc.nat(9) }) },
    { weight: 1, arbitrary: fc.constant({ type: 'reopen' as const }) },
  ),
  { maxLength: 60, size: 'max' },
)

function check(drawn: readonly Step[], maxRecords: number): void {
  const engine = createSortedEngine()
  const { writer } = engine
  let store = openStore(engine, SPACE)
  let nowMs = 1_000
  const notes: { revision: number; timeMs: number }[] = []
  const users = new Map<number, string>()
  for (const step of drawn) {
    if (step.type === 'put') {
      store.applySlice({ type: 'put', request: putRequest('k', 'v') }, { writer, left: 100, user: step.user })
      if (notes.length > 0) users.set(store.revision, step.user)
    } else if (step.type === 'nothing') {
      // Deleting a missing key creates no revision.
      const request = deleteRequest('missing')
      store.applySlice({ type: 'deleteRange', request }, { writer, left: 100, user: step.user })
    } else if (step.type === 'note') {
      nowMs += step.afterMs
      store.apply({ type: 'clock', request: { term: term(1) }, timeMs: nowMs }, writer)
      if (notes.at(-1)?.revision !== store.revision) notes.push({ revision: store.revision, timeMs: nowMs })
    } else if (step.type === 'compact') {
      const revision = Math.max(1, store.revision - step.back)
      if (revision <= store.compactedRevision) continue
      store.apply({ type: 'compact', request: { revision, physical: false } }, writer)
      while (!store.removeOldVersions(maxRecords, writer));
    } else store = openStore(engine, SPACE)
  }
  // A timestamp for the compacted revision may have been written after the last removal pass.
  while (!store.removeOldVersions(maxRecords, writer));
  for (let revision = Math.max(1, store.compactedRevision); revision <= store.revision; revision++) {
    const at = notes.findIndex((note) => note.revision >= revision)
    const expected = at < 0 ? undefined : { timeMs: notes[at]?.timeMs, isKnown: at > 0 }
    assert.deepEqual(store.notes.timeOf(revision), expected, `time of ${revision}`)
    assert.equal(store.notes.userOf(revision), users.get(revision) ?? '', `user of ${revision}`)
  }
  for (let timeMs = 990; timeMs <= nowMs + 1; timeMs++) {
    const last = notes.findLast((note) => note.timeMs <= timeMs)
    // Timestamps of compacted revisions are gone, so all remaining revisions count as later.
    const first = Math.max(store.compactedRevision, (last?.revision ?? -1) + 1)
    assert.equal(Math.max(store.compactedRevision, store.notes.firstAfter(timeMs)), first, `after ${timeMs}`)
  }
  const kept = engine.pairs.filter(({ key }) => key[3] === 10)
  const needed = notes.filter((_, at) => (notes[at + 1]?.revision ?? Infinity) > store.compactedRevision)
  if (store.compactedRevision > 0) assert.equal(kept.length, needed.length, 'notes of compacted revisions are removed')
}

test('each revision keeps its time and user across compaction and reopening', () => {
  fc.assert(fc.property(steps, fc.integer({ min: 1, max: 20 }), check), { seed: SEED, numRuns: 300 })
})

test('an unknown time is not recorded, and timestamps never decrease', () => {
  const engine = createSortedEngine()
  const store = openStore(engine, SPACE)
  const note = (timeMs: number): void =>
    void store.apply({ type: 'clock', request: { term: term(1) }, timeMs }, engine.writer)
  const put = (): void => void store.apply({ type: 'put', request: putRequest('k', 'v') }, engine.writer)
  note(0)
  assert.equal(store.notes.newest, undefined)
  note(5_000)
  put()
  note(4_000)
  assert.deepEqual(store.notes.timeOf(2), { timeMs: 5_000, isKnown: true })
})
