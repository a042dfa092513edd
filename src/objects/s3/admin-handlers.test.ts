/** Tests the admin RPCs in a cluster that may have no object metadata space yet. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, ok, type Result } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import { OBJECT_ADMIN_REQUEST, OBJECT_PATHS } from '../../protocol/wire/index.ts'
import { adminHandlers } from './admin-handlers.ts'
import type { S3Error } from './errors.ts'
import { MemorySpace, NO_USERS } from './memory-space.testkit.ts'

test('only creating a bucket or access key creates the metadata space, and every RPC gets a response', () => {
  const { world } = createSimulation({ seed: 1 }).process('a')
  const space = new MemorySpace()
  let prepared = 0
  const handlers = adminHandlers({
    world,
    store: space.store,
    prepare(_untilMs, done) {
      prepared++
      done(ok())
    },
    hasStorage: (_untilMs, done) => done(ok(true)),
    secretOf: (id) => id,
    users: NO_USERS,
  })
  const making = Object.values(OBJECT_PATHS).flatMap((path) => {
    const handler = handlers.get(path)
    if (handler === undefined) return []
    let responses = 0
    const answered = (): void => void responses++
    const call = { deadlineMs: 1e9, metadata: new Map(), respond: answered, fail: answered }
    prepared = 0
    handler(
      OBJECT_ADMIN_REQUEST.encode({ name: 'photos', user: '', right: 0 }),
      call as unknown as Parameters<UnaryHandler>[1],
    )
    space.settle()
    assert.equal(responses, 1, path)
    return prepared > 0 ? [path] : []
  })
  assert.deepEqual(new Set(making), new Set([OBJECT_PATHS.createBucket, OBJECT_PATHS.createKey]))
})

test('a listing is empty only if the catalogue has no metadata space, whatever the store reports', () => {
  const { world } = createSimulation({ seed: 1 }).process('a')
  const hidden: Result<never, S3Error> = err({ code: 'InvalidAccessKeyId', message: 'a peer hides the space' })
  const outcomeOf = (path: string, exists: Result<boolean, S3Error>): string => {
    const handlers = adminHandlers({
      world,
      store: { ...new MemorySpace().store, read: (_ranges, _untilMs, done) => done(hidden) },
      prepare: () => assert.fail(),
      hasStorage: (_untilMs, done) => done(exists),
      secretOf: (id) => id,
      users: NO_USERS,
    })
    let outcome = 'none'
    const call = {
      deadlineMs: 1e9,
      metadata: new Map(),
      respond: () => void (outcome = 'empty'),
      fail: () => void (outcome = 'error'),
    }
    const request = OBJECT_ADMIN_REQUEST.encode({ name: '', user: '', right: 0 })
    handlers.get(path)?.(request, call as unknown as Parameters<UnaryHandler>[1])
    return outcome
  }
  const unconfirmed: Result<never, S3Error> = err({ code: 'ServiceUnavailable', message: 'no leader' })
  for (const path of [OBJECT_PATHS.listBuckets, OBJECT_PATHS.listRestoring, OBJECT_PATHS.listKeys])
    assert.deepEqual(
      [ok(false), ok(true), unconfirmed].map((exists) => outcomeOf(path, exists)),
      ['empty', 'error', 'error'],
      path,
    )
})
