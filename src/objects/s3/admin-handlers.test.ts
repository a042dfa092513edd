/** Tests which admin RPCs create the object metadata space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import { OBJECT_ADMIN_REQUEST, OBJECT_PATHS } from '../../protocol/wire/index.ts'
import { adminHandlers } from './admin-handlers.ts'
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
