/** A restore adds a version below a delete marker, which a lifecycle rule has seen alone and is removing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import { encodeBucket, encodeObjectHead, markerKey, nextVersionId, pinKey, putOp } from '../../metadata/index.ts'
import { DELETE_MARKERS, NONCURRENT_VERSIONS, versionedBucketKey, VERSIONING } from '../../metadata/index.ts'
import type { OperationContext } from '../context.ts'
import { MemorySpace } from '../memory-space.testkit.ts'
import { internalRequest } from '../request.ts'
import { removeVersion } from '../versioning/delete-version.ts'
import { restoreObject } from './restore-object.ts'

const HOLD = '0'.repeat(32)
const OBJECT = { bucket: 'photos', key: 'cat' }
const OLD = {
  sizeBytes: 3,
  etag: 'old',
  modifiedMs: 1,
  fields: [],
  invocation: '',
  version: nextVersionId('', 'a'.repeat(16)),
}
const MARKER = { ...OLD, sizeBytes: 0, isMarker: true, version: nextVersionId(OLD.version, 'b'.repeat(16)) }
const WORLD = { clock: { monotonicMs: () => 0 }, random: { bytes: (length: number) => new Uint8Array(length) } }
/** More than the requests of both, with one conflict. */
const STEPS = 7

test('a deleted object stays deleted in every order of its restore and the expiration of its marker', () => {
  for (let order = 0; order < 2 ** STEPS; order++) {
    const space = new MemorySpace()
    const { store } = space
    const success = [
      putOp(pinKey(HOLD), EMPTY),
      putOp(versionedBucketKey('photos'), encodeBucket({ createdMs: 0, versions: VERSIONING.on })),
      putOp(markerKey('photos', 'cat'), encodeObjectHead(MARKER)),
    ]
    store.commit({ compare: [], success, failure: [] }, { untilMs: 1 }, () => {})
    space.settle()

    const results: boolean[] = []
    const onResult = ({ ok }: { readonly ok: boolean }): void => void results.push(ok)
    const request = internalRequest({ ...OBJECT, user: undefined, untilMs: 1 })
    removeVersion({ ...WORLD, store } as OperationContext, request, { version: MARKER.version, isOld: false }, onResult)
    const heads = { head: encodeObjectHead(OLD), currentHead: encodeObjectHead(MARKER) }
    const flags = { isOld: true, replaces: false, asks: false }
    const version = { ...OBJECT, ...heads, ...flags, hold: HOLD, file: HOLD, content: utf8('old'), blobs: EMPTY }
    restoreObject({ world: WORLD, store } as Parameters<typeof restoreObject>[0], version, 1, onResult)
    for (let step = 0; results.length === 0; step++) space.step((order >> step) & 1, 'answered')
    space.settle()

    const counts = ['o/', DELETE_MARKERS, NONCURRENT_VERSIONS].map((prefix) => space.under(prefix).length)
    assert.deepEqual({ results, counts }, { results: [true, true], counts: [0, 1, 1] }, `order ${order}`)
  }
})
