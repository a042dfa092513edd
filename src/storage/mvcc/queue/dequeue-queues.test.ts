/** Several queues share one store and its job index. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { spaceId, text, utf8 } from '../../../platform/base/index.ts'
import { nameOf, putRequest } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { TXN_RESPONSE } from '../../../protocol/etcd/index.ts'
import { MAX_KEY_BYTES } from '../key-layout.ts'
import { openStore } from '../store.ts'

test('each queue dequeues its own jobs in order, also after a restart, and an unclaimable job stays', () => {
  const engine = createSortedEngine()
  let store = openStore(engine, spaceId(0))
  const names = ['a', 'b', 'b/c', 'mails']
  const put = (key: string): void =>
    assert.equal(nameOf(store.apply({ type: 'put', request: putRequest(key, '') }, engine.writer)), 'ok')
  const take = (name: string): string | undefined => {
    const asked = { queue: utf8(name), lease: 7n, mark: 'm', most: 1, spare: 0, ttl: 60 }
    const request = { compare: [], success: [{ type: 'take' as const, take: asked }], failure: [] }
    const result = store.apply({ type: 'do', request, timeMs: 1_000_000 }, engine.writer)
    const decoded = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    assert.ok(decoded.ok, nameOf(decoded))
    const [answer] = decoded.value.responses
    assert.ok(answer?.type === 'take' && !answer.take.isPreparing)
    const key = answer.take.jobs[0]?.job?.key
    return key && text(key)
  }
  for (const name of names) assert.equal(take(name), undefined)
  // This job's key has the maximum length, so its claim key would be too long.
  put('a/jobs/'.padEnd(MAX_KEY_BYTES, 'x'))
  for (const job of ['1', '2', '3', '4']) for (const name of names) put(`${name}/jobs/${job} of ${name}`)
  for (const job of ['1', '2', '3', '4']) {
    for (const name of names.toReversed()) assert.equal(take(name), `${name}/jobs/${job} of ${name}`)
    store = openStore(engine, spaceId(0))
  }
  for (const name of names) assert.equal(take(name), undefined)
})
