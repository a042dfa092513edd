/** WebSockets on the listener, in the simulator, with misbehaving clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, latin1, utf8 } from '../../platform/base/index.ts'
import { clientFrame, serverFrames, upgradeFields, upgradeRequest } from '../../protocol/http/websocket.testkit.ts'
import { createSimulation, type Simulation } from '../../lab/index.ts'
import type { Connection, World } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { ConsolePage, Port } from './index.ts'
import { listen, makeKit, type Kit } from './listener.testkit.ts'

const ADDRESS = 'server:7701'
const PAGE: ConsolePage = {
  answer: () => undefined,
  addresses: () => [ADDRESS],
  names: [],
}
const UPGRADE = upgradeRequest(upgradeFields(ADDRESS))
const PREFACE = utf8('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
/** An empty SETTINGS frame. */
const SETTINGS = Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 0, 0)

type Browser = {
  readonly connection: Connection
  /** The frames that the server sent after its 101 response, each as `OPCODE TEXT`. */
  readonly frames: () => readonly string[]
  readonly isClosed: () => boolean
}
type Stage = {
  readonly simulation: Simulation
  readonly kit: Kit
  readonly port: Port
  /** The server's log events about rejected clients. */
  readonly refusals: readonly unknown[]
  /** Connects, sends these bytes at once, and waits for the answer 101. */
  readonly open: (bytes: Uint8Array) => Promise<Browser>
}

async function on(scenario: (stage: Stage) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 'socket', yieldMacrotask, giveUpMs: 600_000 })
  const made = makeKit()
  const kit = { ...made, services: { ...made.services, console: PAGE } }
  const { world } = simulation.process('browser')
  const open: Stage['open'] = (bytes) =>
    new Promise((resolve, reject) => {
      world.network.dial(ADDRESS, { timeoutMs: 1_000 }, (dialled) => {
        if (!dialled.ok) return reject(new Error(dialled.error.message)) as undefined
        const connection = dialled.value
        let got: Uint8Array = new Uint8Array()
        let isClosed = false
        let begins = 0
        const frames = (): readonly string[] =>
          serverFrames(got.slice(begins)).frames.map(({ opcode, payload }) => `${opcode} ${latin1(payload)}`)
        connection.write(bytes)
        return {
          onData(more) {
            got = concatBytes([got, more])
            if (begins > 0) return
            begins = latin1(got).indexOf('\r\n\r\n') + 4
            if (latin1(got).startsWith('HTTP/1.1 101 ')) resolve({ connection, frames, isClosed: () => isClosed })
            else reject(new Error(latin1(got)))
          },
          onDrain() {},
          onClose: () => void (isClosed = true),
        }
      })
    })
  await simulation.runAsync(async () => {
    const refusals: unknown[] = []
    const diagnostics: World['diagnostics'] = {
      enabled: () => true,
      log: (_level, event, details) => void (event === 'client-refused' && refusals.push(details?.['reason'])),
    }
    const port = await listen({ ...simulation.process('server').world, diagnostics }, kit, { listen: ADDRESS })
    await scenario({ simulation, kit, port, open, refusals })
  })
  assert.deepEqual(simulation.findings, [])
}

test('bytes right after the upgrade request belong to the WebSocket', () =>
  on(async ({ open, simulation, port }) => {
    const early = await open(concatBytes([UPGRADE, clientFrame(2, concatBytes([PREFACE, SETTINGS]))]))
    await simulation.sleep(50)
    assert.ok(early.frames().length > 0 && early.frames().every((frame) => frame.startsWith('2 ')))
    assert.deepEqual([early.isClosed(), port.stats().connections], [false, 1])
  }))

test('a WebSocket carries only client HTTP/2, never the peer protocol', () =>
  on(async ({ open, simulation, kit, port }) => {
    for (const words of ['SKEIN! and more of a handshake', 'GET /health HTTP/1.1\r\nhost: x\r\n\r\n']) {
      const one = await open(UPGRADE)
      one.connection.write(clientFrame(2, utf8(words)))
      await simulation.sleep(50)
      assert.equal(one.isClosed(), true, words)
    }
    assert.deepEqual([kit.peers, port.stats().connections], [[], 0])
  }))

test('pings get pongs, and a close frame is echoed', () =>
  on(async ({ open, simulation, port }) => {
    const one = await open(UPGRADE)
    one.connection.write(concatBytes([clientFrame(9, utf8('one')), clientFrame(9, utf8('two'))]))
    await simulation.sleep(50)
    assert.deepEqual(
      one.frames().filter((frame) => frame.startsWith('10 ')),
      ['10 two'],
    )
    one.connection.write(clientFrame(8, Uint8Array.of(3, 232)))
    await simulation.sleep(50)
    assert.equal(one.frames().at(-1), `8 ${latin1(Uint8Array.of(3, 232))}`)
    assert.deepEqual([one.isClosed(), port.stats().connections], [true, 0])
  }))

test('a frame without a mask ends the connection with the reason', () =>
  on(async ({ open, simulation, port }) => {
    const one = await open(UPGRADE)
    one.connection.write(Uint8Array.of(0x82, 1, 65))
    await simulation.sleep(50)
    assert.match(one.frames().at(-1) ?? '', /^8 .*its frames have no mask$/s)
    assert.deepEqual([one.isClosed(), port.stats().connections], [true, 0])
  }))

test('an idle page is pinged, and disconnected if it stays silent', () =>
  on(async ({ open, simulation, port }) => {
    const one = await open(UPGRADE)
    await simulation.sleep(60_000 - 1_000)
    assert.equal(port.stats().connections, 1)
    await simulation.sleep(60_000)
    assert.deepEqual([one.isClosed(), port.stats().connections], [true, 0])
  }))

test('a stopping server sends GOAWAY to its pages', () =>
  on(async ({ open, simulation, port }) => {
    const one = await open(concatBytes([UPGRADE, clientFrame(2, concatBytes([PREFACE, SETTINGS]))]))
    await simulation.sleep(50)
    let isDone = false
    port.drain(10_000, () => void (isDone = true))
    await simulation.sleep(50)
    // HTTP/2 asks with a PING whether the client has heard it. The answer has the same bytes, and a flag.
    const [, asked = ''] = one.frames().join('').split('\0\0\b\u0006\0\0\0\0\0')
    const response = `\0\0\b\u0006\u0001\0\0\0\0${asked.slice(0, 8)}`
    one.connection.write(
      clientFrame(
        2,
        Uint8Array.from(response, (character) => character.charCodeAt(0)),
      ),
    )
    await simulation.sleep(50)
    assert.deepEqual([isDone, one.isClosed()], [true, true])
    assert.match(one.frames().at(-1) ?? '', /^8 /)
  }))

test('a foreign origin is rejected and logged once', () =>
  on(async ({ open, refusals }) => {
    const foreign = upgradeRequest({ ...upgradeFields(ADDRESS), origin: 'https://elsewhere.example' })
    for (let i = 0; i < 3; i++) await assert.rejects(open(foreign), /^Error: HTTP\/1.1 403 /)
    const reason = 'it shows a page of https://elsewhere.example, which is neither of this cluster nor in --cors'
    assert.deepEqual(refusals, [reason])
  }))
