import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pair } from './grpc.testkit.ts'
import { FRAME } from './http2-constants.ts'
import { describe, frame } from './http2.testkit.ts'

const NO_METADATA = new Map<string, string>()
const PATH = '/etcdserverpb.KV/Put'

test('grpc-go’s bandwidth PING is answered with the response that completes 48 KiB, or before any other PING', () => {
  const p = pair()
  const id = p.client.open(PATH, NO_METADATA, undefined) as number
  p.exchange()
  const probe = (): void => p.server.receive(frame(FRAME.ping, 0, 0, [2, 4, 16, 16, 9, 14, 7, 7]), 0)
  const framesAfter = (act: () => unknown): readonly string[] => {
    act()
    return describe(p.server.takeOutput()).map((line) => line.split(' ')[0] ?? '')
  }
  const send = (): unknown => p.server.sendMessage(id, new Uint8Array(10_000))
  assert.deepEqual(framesAfter(probe), [])
  for (let i = 0; i < 4; i++) assert.ok(!framesAfter(send).includes('ping'))
  assert.deepEqual(framesAfter(send), ['data', 'ping'])
  probe()
  assert.deepEqual(
    framesAfter(() => p.server.ping(() => {})),
    ['ping', 'ping'],
  )
})
