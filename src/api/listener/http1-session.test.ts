/** Back-pressure on a connection that speaks HTTP/1.1, in the simulated world. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, text, utf8 } from '../../platform/base/index.ts'
import type { HttpExchange, HttpRequest } from '../../protocol/http/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { Connection, World } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { HttpOutput, Port } from './index.ts'
import { listen, makeKit } from './listener.testkit.ts'

type Exchange = Partial<HttpExchange>
type Stage = {
  readonly port: Port
  readonly connection: Connection
  readonly got: () => string
  readonly sleep: (ms: number) => Promise<void>
}

/** Connects a client to a port on which `serve` takes every request. */
async function on(
  serve: (out: HttpOutput, world: World) => Exchange,
  scenario: (stage: Stage) => Promise<void>,
): Promise<void> {
  const simulation = createSimulation({ seed: 'http1', yieldMacrotask })
  const { world } = simulation.process('server')
  const client = simulation.process('client')
  const kit = makeKit()
  const ignoring = { isOpenEnded: true, onBody() {}, onBodyEnd() {}, onWritable() {}, onCancel() {} }
  const objects = {
    isFor: () => true,
    open: (_request: HttpRequest, out: HttpOutput): HttpExchange => ({ ...ignoring, ...serve(out, world) }),
  }
  await simulation.runAsync(async () => {
    const services = { ...kit.services, objects }
    const port = await listen(world, { ...kit, services }, { listen: 'server:7701' })
    const got: Uint8Array[] = []
    const connection = await new Promise<Connection>((resolve) => {
      client.world.network.dial(port.address, { timeoutMs: 1000 }, (dialled) => {
        assert.ok(dialled.ok)
        resolve(dialled.value)
        return { onData: (bytes) => void got.push(bytes), onDrain() {}, onClose() {} }
      })
    })
    await scenario({ port, connection, got: () => text(concatBytes(got)), sleep: (ms) => simulation.sleep(ms) })
  })
  assert.deepEqual(simulation.findings, [])
}

test('a pause at the end of one request does not block the next', () =>
  on(
    (out, world) => ({
      onBody: () => out.pause(),
      onBodyEnd: () => world.endOfTurn(() => out.reply({ status: 200, contentType: '', body: utf8('taken;') })),
    }),
    async ({ connection, got, sleep }) => {
      for (let answers = 1; answers <= 3; answers++) {
        connection.write(utf8('PUT /a HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\n\r\nhello'))
        await sleep(1000)
        assert.equal(got().split('taken;').length - 1, answers)
      }
    },
  ))

test('the next request is answered although the client has read the end of a long answer late', () =>
  on(
    (out, world) => ({
      onBodyEnd: () =>
        world.endOfTurn(() =>
          out.reply({ status: 200, contentType: '', body: utf8(`${' '.repeat(3_000_000)}taken;`) }),
        ),
    }),
    async ({ connection, got, sleep }) => {
      for (let answers = 1; answers <= 3; answers++) {
        connection.write(utf8('GET /a HTTP/1.1\r\nhost: x\r\n\r\n'))
        connection.pause()
        await sleep(1000)
        connection.resume()
        await sleep(1000)
        assert.equal(got().split('taken;').length - 1, answers)
      }
    },
  ))

test('onWritable is called only after a write returned false', () => {
  const outputs: HttpOutput[] = []
  let heard = 0
  return on(
    (out) => {
      outputs.push(out)
      return { onWritable: () => void heard++ }
    },
    async ({ connection, sleep }) => {
      connection.write(utf8('GET /a HTTP/1.1\r\nhost: x\r\n\r\n'))
      await sleep(1000)
      const out = outputs[0] as HttpOutput
      out.begin({ status: 200, contentType: '' })
      assert.equal(out.write(new Uint8Array(1_000_000)), true)
      await sleep(1000)
      assert.equal(heard, 0)
      connection.pause()
      assert.equal(out.write(new Uint8Array(1_000_000)), true)
      await sleep(1000)
      assert.equal(out.write(new Uint8Array(1_000_000)), false)
      connection.resume()
      await sleep(1000)
      assert.equal(heard, 1)
      out.end()
    },
  )
})

test('a service can extend the read timeout for its clients', () =>
  on(
    (out, world) => ({
      readTimeoutMs: 60_000,
      onBodyEnd: () =>
        world.endOfTurn(() =>
          out.reply({ status: 200, contentType: '', body: utf8(`${' '.repeat(3_000_000)}taken;`) }),
        ),
    }),
    async ({ connection, got, sleep }) => {
      connection.pause()
      connection.write(utf8('GET /a HTTP/1.1\r\nhost: x\r\n\r\n'))
      await sleep(50_000)
      connection.resume()
      await sleep(1000)
      assert.equal(got().endsWith('taken;'), true)
    },
  ))

test('a slow client with Connection: close still gets the whole response', () =>
  on(
    (out, world) => ({
      onBodyEnd: () =>
        world.endOfTurn(() => {
          out.begin({ status: 200, contentType: '' })
          out.write(new Uint8Array(3_000_000))
          world.clock.setTimer(1000, () => out.end())
        }),
    }),
    async ({ connection, got, sleep }) => {
      connection.pause()
      connection.write(utf8('GET /a HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n'))
      await sleep(5000)
      connection.resume()
      await sleep(1000)
      assert.equal(got().endsWith('\r\n0\r\n\r\n'), true)
    },
  ))

test('unread bytes include output not yet written to the socket', () =>
  on(
    (out, world) => ({
      onBodyEnd: () =>
        world.endOfTurn(() => {
          out.begin({ status: 200, contentType: '' })
          for (let i = 0; i < 4; i++) out.write(new Uint8Array(1_000_000))
        }),
    }),
    async ({ port, connection, sleep }) => {
      connection.pause()
      connection.write(utf8('GET /a HTTP/1.1\r\nhost: x\r\n\r\n'))
      await sleep(1000)
      assert.ok(port.stats().unreadBytes > 3_000_000, String(port.stats().unreadBytes))
      connection.resume()
      await sleep(1000)
      assert.equal(port.stats().unreadBytes, 0)
    },
  ))
