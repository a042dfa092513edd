import assert from 'node:assert/strict'
import { connect, createServer, type Socket } from 'node:net'
import { once } from 'node:events'
import { test } from 'node:test'
import { openProxy, type Proxy } from './proxy.ts'

/** Starts a server that sends back what it gets, opens a proxy in front of it, and connects through that. */
async function withEcho(use: (proxy: Proxy, socket: Socket, said: () => string) => Promise<void>): Promise<void> {
  const sockets = new Set<Socket>()
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined)
    socket.pipe(socket)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const proxy = await openProxy((server.address() as { port: number }).port)
  const socket = connect(proxy.port, '127.0.0.1')
  let heard = ''
  socket.setEncoding('utf8').on('data', (text: string) => (heard += text))
  try {
    await use(proxy, socket, () => heard)
  } finally {
    socket.destroy()
    await proxy.close()
    for (const one of sockets) one.destroy()
    server.close()
  }
}

async function heard(socket: Socket, said: () => string, expected: string): Promise<void> {
  while (said() !== expected) {
    assert.ok(expected.startsWith(said()), `another text came: ${said().slice(0, 100)}`)
    await once(socket, 'data')
  }
}

test('forwards bytes and each side’s FIN', async () => {
  await withEcho(async (_, socket, said) => {
    socket.end('hello')
    await once(socket, 'end')
    assert.equal(said(), 'hello')
  })
})

for (const direction of ['up', 'down', undefined] as const) {
  test(`a cut ${direction ?? 'both ways'} holds bytes back until it is mended, and loses none`, async () => {
    await withEcho(async (proxy, socket, said) => {
      socket.write('a')
      await heard(socket, said, 'a')
      proxy.set({ type: 'cut', ...(direction !== undefined && { direction }) })
      socket.write('b')
      // Without the partition the echo would arrive within this time.
      await new Promise((resolve) => setTimeout(resolve, 60))
      assert.equal(said(), 'a')
      proxy.set(undefined)
      await heard(socket, said, 'ab')
    })
  })
}

test('a delay holds each byte for its time at least, in order; a throttle passes no more than its rate', async () => {
  await withEcho(async (proxy, socket, said) => {
    proxy.set({ type: 'delay', ms: 40 })
    const began = performance.now()
    socket.write('a')
    socket.write('b')
    await heard(socket, said, 'ab')
    assert.ok(performance.now() - began >= 78, 'each way takes 40 ms')
  })
  await withEcho(async (proxy, socket, said) => {
    proxy.set({ type: 'throttle', bytesPerSecond: 10_000 })
    const text = 'x'.repeat(2_000)
    const began = performance.now()
    socket.write(text)
    await heard(socket, said, text)
    assert.ok(performance.now() - began >= 150, '2,000 bytes at 10,000 a second')
    proxy.set(undefined)
    const more = 'y'.repeat(1_000_000)
    socket.write(more)
    await heard(socket, said, text + more)
  })
})

test('a reset breaks open connections, and new ones are accepted', async () => {
  await withEcho(async (proxy, socket, said) => {
    socket.write('a')
    await heard(socket, said, 'a')
    const ended = once(socket, 'error')
    proxy.reset()
    assert.equal(((await ended)[0] as NodeJS.ErrnoException).code, 'ECONNRESET')
    const again = connect(proxy.port, '127.0.0.1')
    again.write('c')
    assert.equal(String((await once(again, 'data'))[0]), 'c')
    again.destroy()
  })
})
