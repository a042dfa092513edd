/** Tests restoring objects and buckets into a cluster that has changed since the backup. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8, type Result } from '../../../platform/base/index.ts'
import {
  bucketKey,
  contentKey,
  encodeBucket,
  encodeObjectHead,
  FIRST_VERSION_ID,
  headKey,
  pinKey,
  VERSIONING,
  versionedBucketKey,
  noncurrentNullKey,
  putOp,
  versionKey,
} from '../../metadata/index.ts'
import { MemorySpace } from '../memory-space.testkit.ts'
import { restoreObject } from './restore-object.ts'
import type { RestoreOutcome } from './restore-version.ts'

const HOLD = '0'.repeat(32)
const FILE = '1'.repeat(32)
const headOf = (etag: string, modifiedMs: number): Uint8Array =>
  encodeObjectHead({ sizeBytes: 3, etag, modifiedMs, fields: [], invocation: '' })

/** A bucket with an object that predates versioning. */
function spaceWith(...records: readonly (readonly [Uint8Array, Uint8Array])[]): MemorySpace {
  const space = new MemorySpace()
  const success = [[pinKey(HOLD), EMPTY] as const, ...records].map(([key, value]) => putOp(key, value))
  space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
  space.settle()
  return space
}

/** Restores the version `old`, which predates `new`. */
function restoreOld(space: MemorySpace, wish: { readonly isOld: boolean; readonly replaces: boolean }): RestoreOutcome {
  const told: Result<RestoreOutcome>[] = []
  const file = { hold: HOLD, file: FILE, bucket: 'photos', key: 'cat', asks: false, ...wish }
  const saved = { ...file, head: headOf('old', 1), content: utf8('old'), blobs: EMPTY }
  const world = { random: { bytes: (length: number) => new Uint8Array(length) } }
  restoreObject({ world, store: space.store } as Parameters<typeof restoreObject>[0], saved, 0, (done) =>
    told.push(done),
  )
  space.settle()
  const [done] = told
  return done?.ok === true ? done.value : assert.fail()
}

const KEPT = [versionedBucketKey('photos'), encodeBucket({ createdMs: 0, versions: VERSIONING.on })] as const
const CONTENT = [contentKey('photos', 'cat'), utf8('new')] as const

test('an overwritten object stays as a noncurrent version, even if neither version has an id', () => {
  const space = spaceWith(KEPT, [headKey('photos', 'cat'), headOf('new', 2)], CONTENT)
  assert.equal(restoreOld(space, { isOld: false, replaces: false }), 'kept')
  assert.equal(restoreOld(space, { isOld: false, replaces: true }), 'new')
  assert.deepEqual(space.under('d/'), [['d/photos/cat', utf8('new')]])
  assert.deepEqual(
    space.under('w/').map(([, value]) => value),
    [utf8('old')],
  )
  assert.equal(space.under('v/').length, 1)
})

test('a restored noncurrent version never replaces another, and is reported as left out', () => {
  const current = [headKey('photos', 'cat'), encodeObjectHead({ ...NAMED, sizeBytes: 0 })] as const
  const there = [versionKey('photos', 'cat', FIRST_VERSION_ID), headOf('new', 2)] as const
  const space = spaceWith(KEPT, current, there, [noncurrentNullKey('photos', 'cat'), utf8(FIRST_VERSION_ID)], CONTENT)
  for (const replaces of [false, true]) assert.equal(restoreOld(space, { isOld: true, replaces }), 'left-out')
  assert.deepEqual(space.under('d/'), [['d/photos/cat', utf8('new')]])
  const plain = spaceWith([bucketKey('photos'), encodeBucket({ createdMs: 0, versions: VERSIONING.never })])
  assert.equal(restoreOld(plain, { isOld: true, replaces: true }), 'left-out')
})
const NAMED = { etag: 'newest', modifiedMs: 3, fields: [], invocation: '', version: 'fffffffe'.padEnd(24, '0') }
