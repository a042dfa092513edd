import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import { streamContract, type Rig } from '../../../../test/support/world-contract.ts'
import type { Connection, ConnectionHandlers } from '../index.ts'
import { openNodeWorld, startThread } from './index.ts'
import { createRingMemory, RING_BYTES, SharedRing } from './shared-ring.ts'
import { routeToThread } from './thread-listeners.ts'

const ECHO_THREAD = new URL(import.meta.url.replace('thread-connection.test', 'echo-thread.testkit'))

streamContract('between threads', async (): Promise<Rig> => {
  const { port1, port2: hostPort } = new MessageChannel()
  const unroute = routeToThread(port1)
  const [here, there] = [openNodeWorld({ onFail: assert.fail }), openNodeWorld({ onFail: assert.fail, hostPort })]
  return {
    here,
    there,
    hereHost: '127.0.0.1',
    thereHost: '127.0.0.1',
    settle: async (start) => new Promise(start),
    async end() {
      here.stop()
      there.stop()
      unroute()
    },
  }
})

async function dialEcho(t: TestContext, handlers: Partial<ConnectionHandlers>) {
  let thread!: ReturnType<typeof startThread>
  const address = await new Promise<string>((resolve, reject) => {
    thread = startThread(ECHO_THREAD, undefined, { onMessage: (sent) => resolve(String(sent)), onEnd: reject })
  })
  const world = openNodeWorld({ onFail: assert.fail })
  t.after(async () => (world.stop(), thread.end()))
  const connection = await new Promise<Connection>((resolve) => {
    world.network.dial(address, { timeoutMs: 60_000 }, (dialled) => {
      resolve(dialled.ok ? dialled.value : assert.fail(dialled.error.message))
      return { onData() {}, onDrain() {}, onClose() {}, ...handlers }
    })
  })
  assert.equal(connection.localAddress, address, 'a socket would have a port of its own')
  return { connection, thread }
}

test('another thread echoes many rings of bytes, in writes of every size', async (t) => {
  const source = randomBytes(3 * RING_BYTES)
  const [sent, received] = [createHash('sha256'), createHash('sha256')]
  let missingBytes = 0
  let onProgress = (): void => undefined
  const { connection } = await dialEcho(t, {
    onData(bytes) {
      received.update(bytes)
      missingBytes -= bytes.length
      onProgress()
    },
  })
  for (let round = 0; round < 40; round++) {
    for (const size of [0, 1, round, 1_000, RING_BYTES - round, RING_BYTES, 13_001 * round]) {
      const bytes = source.subarray(round, round + size)
      sent.update(bytes)
      missingBytes += size
      connection.write(bytes)
    }
    await new Promise<void>((resolve) => (onProgress = () => void (missingBytes === 0 && resolve())))
  }
  assert.equal(received.digest('hex'), sent.digest('hex'))
})

test('a connection closes when the other thread exits', async (t) => {
  let onClose = (): void => undefined
  const closed = new Promise<void>((resolve) => (onClose = resolve))
  const { connection, thread } = await dialEcho(t, { onClose })
  connection.write(new Uint8Array(4 * RING_BYTES))
  thread.send('exit')
  await closed
  assert.equal(connection.bufferedBytes(), 0)
})

test('a ring keeps its order beyond 2 GiB, where its positions wrap around', () => {
  const memory = createRingMemory()
  new Int32Array(memory, RING_BYTES, 2).fill(2 ** 31 - 2)
  const ring = new SharedRing(memory)
  assert.deepEqual([ring.write(Uint8Array.of(1, 2, 3)), ring.write(Uint8Array.of(3)), ring.sizeBytes], [2, 1, 3])
  assert.deepEqual([...ring.read(9), ...ring.read(9), ring.sizeBytes], [1, 2, 3, 0])
})

test('a value of a megabyte does not wait for the reader', async (t) => {
  const { connection } = await dialEcho(t, {})
  connection.write(new Uint8Array(1_000_000))
  assert.equal(connection.bufferedBytes(), 0)
})
