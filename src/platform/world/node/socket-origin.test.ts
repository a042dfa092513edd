/** The owner of a local connection, as the kernel's table of sockets shows it. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test } from 'node:test'
import type { Origin } from '../index.ts'
import { createOriginFinder } from './socket-origin.ts'

const skip = process.platform === 'linux' ? false : 'only Linux has the table'

test('a client that has closed its socket is not the owner, although its row shows root', { skip }, async (t) => {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [accepted] = (await once(server, 'connection')) as [Socket]
  t.after(() => accepted.destroy())
  const findOrigin = createOriginFinder()
  const origin = async (): Promise<Origin> => new Promise((resolve) => findOrigin(accepted, resolve))
  assert.equal(await origin(), 'owner')
  client.destroy()
  await once(accepted.resume(), 'end')
  assert.equal(await origin(), 'other-user')
})
