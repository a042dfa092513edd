import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok, utf8 } from '../../platform/base/index.ts'
import type { Call } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { TXN_REQUEST, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { kvHandlers } from './kv.ts'

test('large concurrent transaction responses are sent at the client’s pace', () => {
  const body = new Uint8Array(1_000_000)
  const requests = {
    term: () => 1,
    sizeOfEntries: () => 0,
    clusterId: 1n,
    memberId: 1n,
    write: (_write: unknown, done: Parameters<Requests['write']>[1]) => done(ok({ body, revision: 2 })),
  } as unknown as Requests
  let unread = 0
  let waiting: (() => void)[] = []
  const call = {
    metadata: new Map(),
    deadlineMs: Number.POSITIVE_INFINITY,
    respond: () => void unread++,
    hasRoom(callback: () => void) {
      if (unread > 0) waiting.push(callback)
      return unread === 0
    },
  } as unknown as Call
  const txn = kvHandlers(requests).get('/etcdserverpb.KV/Txn')
  const range = { ...RANGE_DEFAULTS, key: utf8('a') }
  const put = { ...PUT_DEFAULTS, key: utf8('a') }
  const request = TXN_REQUEST.encode({
    compare: [],
    success: [
      { type: 'range', range },
      { type: 'put', put },
    ],
    failure: [],
  })
  for (let i = 0; i < 100; i++) txn?.(request, call)
  for (let i = 0; i < 100; i++) {
    assert.equal(unread, 1, `after ${i}`)
    unread = 0
    const told = waiting
    waiting = []
    for (const tell of told) tell()
  }
  assert.deepEqual([unread, waiting.length], [0, 0])
})
