/** Tests the S3 service while the object metadata space has no quorum. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Blobs } from '../../storage/blobs/index.ts'
import type { HttpExchange, HttpRequest } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { createObjectService } from './service.ts'
import { createRequestCounts } from './request-metrics.ts'
import { createRuleCache } from './lifecycle/rule-cache.ts'
import { signedFields } from './signer.ts'
import { NO_USERS } from './memory-space.testkit.ts'
import type { Store } from './store.ts'

const SECRET = 'secret'
const BODY_BYTES = 1_048_576
const NO_BLOBS: Blobs = {
  begin: () => assert.fail(),
  ensureReplicated: () => assert.fail(),
  abandon() {},
  read: () => assert.fail(),
}

function signedPut(path: string, fields: Readonly<Record<string, string>> = {}): HttpRequest {
  const request = { method: 'PUT', path, fields: new Map(Object.entries({ host: 'server', ...fields })) }
  return { ...request, fields: signedFields(request, { id: 'KEY', secret: SECRET }, Date.now()) }
}

test('bodies of pending writes count towards the memory limit, even after their clients disconnect', async (t) => {
  const world = openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })
  t.after(() => world.stop())
  const waiting: Parameters<Store['commit']>[2][] = []
  const store: Store = {
    read: () => assert.fail(),
    commit: (_request, _patience, done) => void waiting.push(done),
    revision: () => 0,
  }
  const counts = createRequestCounts(world.clock)
  const service = createObjectService({
    world,
    counts,
    store,
    blobs: NO_BLOBS,
    quota: { inlineBytes: () => BODY_BYTES },
    secretOf: () => SECRET,
    users: NO_USERS,
    dayMs: 86_400_000,
    rules: createRuleCache(),
    hosts: () => [],
    hasTls: false,
  })
  const statuses: number[] = []
  const out: HttpOutput = {
    reply: ({ status }) => void statuses.push(status),
    sendContinue() {},
    begin() {},
    write: () => true,
    end() {},
    abort() {},
    pause() {},
    resume() {},
    hasRoom: () => true,
  }
  const put = (): HttpExchange => {
    const exchange = service.open(signedPut('/photos/a'), out)
    exchange.onBody(new Uint8Array(BODY_BYTES))
    exchange.onBodyEnd()
    return exchange
  }
  for (let i = 0; i < 64; i++) put().onCancel()
  assert.deepEqual([waiting.length, statuses], [64, []])
  put()
  assert.deepEqual([waiting.length, statuses], [64, [503]])
  waiting[0]?.({ ok: true, value: { succeeded: true, responses: [] } })
  put()
  assert.deepEqual([waiting.length, statuses], [65, [503, 200]])
  // An oversized `Content-Length` is rejected before the body arrives.
  service.open(signedPut('/photos/a', { 'content-length': '5368709121' }), out)
  await setImmediate()
  assert.deepEqual(statuses, [503, 200, 400])
  assert.equal(counts.metrics().open, 1)
  waiting[64]?.({ ok: true, value: { succeeded: true, responses: [] } })
  const { open, receivedBytes, operations } = counts.metrics()
  const { ended, seconds } = operations.get('PutObject') ?? assert.fail()
  // Requests of disconnected clients are not counted.
  assert.deepEqual(Object.fromEntries(ended), { OK: 1, SlowDown: 1, EntityTooLarge: 1 })
  assert.equal(seconds.count, 3)
  assert.deepEqual([open, receivedBytes], [0, 66 * BODY_BYTES])
})
