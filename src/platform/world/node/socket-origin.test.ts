/** The owner of a local connection, as the kernel's table of sockets shows it. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import fs from 'node:fs'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import type { Origin } from '../index.ts'
import { createOriginFinder } from './socket-origin.ts'

const skip = process.platform === 'linux' ? false : 'only Linux has the table'

async function connectLocally(t: TestContext) {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.after(() => client.destroy())
  const [accepted] = (await once(server, 'connection')) as [Socket]
  t.after(() => accepted.destroy())
  const findOrigin = createOriginFinder()
  const origin = async (): Promise<Origin> => new Promise((resolve) => findOrigin(accepted, resolve))
  return { client, accepted, origin }
}

test('a client that has closed its socket is not the owner, although its row shows root', { skip }, async (t) => {
  const { client, accepted, origin } = await connectLocally(t)
  assert.equal(await origin(), 'owner')
  client.destroy()
  await once(accepted.resume(), 'end')
  assert.equal(await origin(), 'other-user')
})

test('a client whose user cannot be seen is not the owner', { skip }, async (t) => {
  const { origin } = await connectLocally(t)
  const read = t.mock.method(fs.promises, 'readFile', async () => '')
  assert.equal(await origin(), 'other-user')
  read.mock.mockImplementation(async () => Promise.reject(Object.assign(new Error(), { code: 'ERR_ACCESS_DENIED' })))
  assert.equal(await origin(), 'other-user')
})

test('on macOS, a local client passes for the owner only in development', async (t) => {
  const { origin } = await connectLocally(t)
  const { env, platform } = process
  t.after(() => Object.defineProperty(Object.assign(process, { env }), 'platform', { value: platform }))
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  process.env = {}
  assert.equal(await origin(), 'owner')
  process.env = { NODE_ENV: 'production' }
  assert.equal(await origin(), 'other-user')
})
