/** Tests blob transfers during shutdown and peer failure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import { createServerConnection } from '../../client/rpc/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { createPeers } from './peer-client.ts'

test('a read during shutdown fails without crashing the server', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  const connection = createServerConnection(world, 'S2:2379', undefined, 1_000)
  connection.close()
  let released = 0
  const peers = createPeers({
    world,
    token: () => '',
    borrow: () => ({ connection, release: () => void released++ }),
  })
  const codes: (string | undefined)[] = []
  const reading = peers.read('S2:2379', { group: 1, id: '0'.repeat(32) }, 0, 10)
  reading.next((read) => void codes.push(read.ok ? undefined : read.error.code))
  simulation.run()
  reading.close()
  assert.deepEqual([codes, released], [['connection-lost'], 1])
})

test('a peer’s write result is handled once, and releases its connection once', () => {
  const { world } = createSimulation({ seed: 1 }).process('S1')
  const [done, lost] = [Uint8Array.of(1), { status: { code: 14, message: 'gone' }, metadata: new Map() }]
  for (const [first, expected] of [
    ['message', 'kept'],
    ['end', 'failed'],
  ] as const) {
    const heard: string[] = []
    const lines: { onMessage(message: Uint8Array): void; onEnd(done: unknown): void }[] = []
    const connection = {
      stream(_asked: unknown, opened: (stream: object) => void, handlers: (typeof lines)[number]) {
        lines.push(handlers)
        opened({ send: () => true, halfClose() {} })
        return () => undefined
      },
    }
    const borrow = () => ({ connection, release: () => void heard.push('released') })
    const peers = createPeers({ world, token: () => '', borrow } as unknown as Parameters<typeof createPeers>[0])
    const events = { onRoom() {}, onFailure: () => void heard.push('failed') }
    const writer = peers.write('S2:2379', { group: 1, id: '0'.repeat(32) }, events)
    writer.write(Uint8Array.of(1, 2, 3))
    writer.finish(() => void heard.push('kept'))
    const [line] = lines
    line?.onMessage(EMPTY)
    assert.equal(writer.waitingBytes, 0)
    if (first === 'message') line?.onMessage(done)
    line?.onEnd(lost)
    line?.onMessage(done)
    assert.deepEqual(heard, ['released', expected])
  }
})
