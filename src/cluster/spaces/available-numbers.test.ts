/** Extreme numbers from an offline client get a response and violate no server invariant. */
import assert from 'node:assert/strict'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { clusterTest } from '../member/scenario.testkit.ts'
import type { DevicePushRequest } from '../../protocol/wire/index.ts'
import { DEVICE_PUSH_RESPONSE, DEVICE_PUSH, PUSH_OUTCOME, VALUE_TYPE, WRITE_ACTION } from '../../protocol/wire/index.ts'
import { cartsAt, clientOf } from './available-replicas.testkit.ts'

const HUGE = Number.MAX_SAFE_INTEGER

clusterTest('an offline client that sends zero or huge numbers gets a response', { servers: 1 }, async (it) => {
  await it.leader()
  const { clusterId: life } = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 1 })
  const carts = cartsAt(it, 'S1')
  const token = await carts.deviceToken({ person: 'ann', write: ['ann/'] })
  const place = { type: VALUE_TYPE.register, name: utf8('ann/cart'), map: EMPTY }
  const write = { ...place, action: WRITE_ACTION.put, value: EMPTY, amount: 0n, timeMs: HUGE, seen: [], own: [] }
  const server = it.cluster.servers[0]?.running?.memberId ?? assert.fail('it runs')
  const batch = {
    life,
    server,
    door: 1n,
    attempt: 1,
    device: new Uint8Array(16),
    number: 1,
    writes: [write],
    person: '',
  }
  const changes: readonly Partial<DevicePushRequest>[] = [
    { server: 0n },
    { server: 2n ** 64n - 1n, door: 2n ** 64n - 1n },
    { number: HUGE, attempt: HUGE },
    { writes: [{ ...write, seen: [0, HUGE].map((number) => ({ run: 0n, number })), own: [2 ** 31] }] },
  ]
  for (const change of changes) {
    const answer = await carts.devices.push(
      token,
      DEVICE_PUSH.encode({ ...batch, ...change }),
      new AbortController().signal,
    )
    const pushed = DEVICE_PUSH_RESPONSE.decode(answer)
    assert.equal(pushed.ok && pushed.value.outcome, PUSH_OUTCOME.behind)
  }
})
