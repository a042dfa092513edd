import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test, type TestContext } from 'node:test'
import type { Connection, Listener } from '../index.ts'
import { openNodeWorld } from './index.ts'
import { createReadBudget } from './read-budget.ts'

const LARGE = 40
const LARGE_BYTES = 50_000

/** Resolves with the bytes of bulk transfers that are read before a later message. */
async function bytesBefore(t: TestContext, messageBytes: number, hasPriority: boolean): Promise<number> {
  const world = openNodeWorld({ onFail: assert.ifError })
  t.after(() => world.stop())
  const open: Connection[] = []
  let largeBytes = 0
  let passedBytes: number | undefined
  let tellEnd = () => {}
  const end = new Promise<void>((resolve) => (tellEnd = resolve))
  const listener = await new Promise<Listener>((resolve) =>
    world.network.listen(
      '127.0.0.1:0',
      {},
      (connection) => {
        connection.pause()
        const isLast = open.push(connection) > LARGE
        if (isLast && hasPriority) connection.prioritize?.()
        return {
          onData(bytes) {
            if (isLast) passedBytes = largeBytes
            else largeBytes += bytes.length
            if (passedBytes !== undefined && largeBytes === LARGE * LARGE_BYTES) tellEnd()
          },
          onDrain() {},
          onClose() {},
        }
      },
      (result) => resolve(result.ok ? result.value : assert.fail(result.error.message)),
    ),
  )
  const send = async (sizeBytes: number): Promise<void> => {
    const socket = connect(Number(listener.address.split(':').at(-1)), '127.0.0.1')
    t.after(() => socket.destroy())
    await once(socket, 'connect')
    await new Promise((resolve) => void socket.write(new Uint8Array(sizeBytes), resolve))
  }
  for (let i = 0; i < LARGE; i++) await send(LARGE_BYTES)
  await send(messageBytes)
  while (open.length <= LARGE) await new Promise(setImmediate)
  for (const connection of open) connection.resume()
  await end
  return Number(passedBytes)
}

for (const [title, messageBytes, hasPriority] of [
  ['a small message is not starved by concurrent bulk transfers', 1, false],
  ['a large message on a connection with priority is not starved by concurrent bulk transfers', LARGE_BYTES, true],
] as const)
  test(title, async (t) => {
    const passedBytes = await bytesBefore(t, messageBytes, hasPriority)
    // Without the read budget it would wait for all of them. The OS may also deliver it an iteration or two late.
    assert.ok(passedBytes <= (LARGE * LARGE_BYTES) / 2, `it waited for ${passedBytes} bytes`)
  })

test('bulk data over TLS counts against the budget, although it arrives in 16 KiB records', () => {
  const rounds = createReadBudget()
  const taken = Array.from({ length: 20 }, () => rounds.take(16_384, () => {}))
  assert.equal(taken.indexOf(false), 16)
})
