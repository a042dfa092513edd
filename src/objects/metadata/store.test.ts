/** Tests retries while the object metadata space is unavailable. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InnerCalls } from '../../api/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { createStore } from './store.ts'

const NO_LEADER = { code: GRPC_STATUS.unavailable, message: '', metadata: new Map([['skein-code', 'no-leader']]) }
const NOTHING = { compare: [], success: [], failure: [] }

test('a write is not retried after its client disconnects', async (t) => {
  const world = openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })
  t.after(() => world.stop())
  let [attempts, isDisconnected] = [0, false]
  const calls: InnerCalls = {
    ask(_outer, _method, _message, { decode, done }) {
      const described = decode(new Uint8Array())
      assert.ok(described.ok)
      done(described.value)
    },
    txn(_outer, _request, _done, fail) {
      attempts++
      if (attempts === 3) isDisconnected = true
      fail(NO_LEADER)
    },
    range: () => assert.fail(),
    stream: () => assert.fail(),
    watch: () => assert.fail(),
  }
  const store = createStore({ world, calls, token: () => '', hasSpace: () => assert.fail() })
  const untilMs = world.clock.monotonicMs() + 60_000
  const code = await new Promise((resolve) =>
    store.commit(NOTHING, { untilMs, isCancelled: () => isDisconnected }, (result) =>
      resolve(result.ok || result.error.code),
    ),
  )
  assert.deepEqual([attempts, code], [3, 'ServiceUnavailable'])
})
