/** Tests writes that are delayed between servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { crc32 } from '../../platform/base/index.ts'
import type { S3Request } from './request.ts'
import { digestsOf } from './digests.ts'
import { writeObject } from './write-object.ts'
import { knowsVersions } from './memory-space.testkit.ts'
import type { Store } from './store.ts'
import { headKey, notModifiedSince } from '../metadata/index.ts'

const NO_BLOBS: Blobs = {
  begin: () => assert.fail(),
  ensureReplicated: () => assert.fail(),
  abandon() {},
  read: () => assert.fail(),
}

test('an unconditional write overwrites a newer object only if its client is still connected', () => {
  const sent: TxnRequest[] = []
  let isDisconnected = false
  const store: Store = {
    read: () => assert.fail(),
    revision: () => 7,
    commit(request, _patience, done) {
      sent.push(request)
      const kv = {
        key: new Uint8Array(),
        value: new Uint8Array(),
        createRevision: 1,
        modRevision: 9,
        version: 1,
        lease: 0n,
      }
      const range = { type: 'range', range: { kvs: [kv], more: false, count: 1 } } as const
      done({ ok: true, value: { succeeded: sent.length === 3, responses: [range, range, range] } })
    },
  }
  const req: S3Request = {
    method: 'PUT',
    bucket: 'photos',
    key: 'a',
    origin: '',
    path: '',
    parameters: new Map(),
    fields: new Map(),
    accessKey: 'KEY',
    user: undefined,
    right: 'write',
    untilMs: 0,
    isCancelled: () => isDisconnected,
  }
  const key = headKey('photos', 'a')
  const change = (): boolean => {
    let result: boolean | undefined
    const asked = { request: req, isDone: () => false }
    writeObject(
      {
        store,
        blobs: NO_BLOBS,
        clock: { wallMs: () => 0, monotonicMs: () => 0 },
        random: { bytes: () => assert.fail() },
        digests: digestsOf({ checksum: crc32 }),
        ...knowsVersions(),
      },
      asked,
      ({ ok }) => (result = ok),
    )
    return result ?? assert.fail()
  }
  assert.equal(change(), true)
  const isGuarded = sent.map(
    ({ compare }) => compare.length === 5 && compare[2]?.target === notModifiedSince(key, 7).target,
  )
  assert.deepEqual(isGuarded, [true, true, false])
  sent.length = 0
  isDisconnected = true
  assert.equal(change(), false)
  assert.equal(sent.length, 1)
})
