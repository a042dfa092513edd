/** An object whose content is on no server cannot be copied, and must not keep a new server unready. */
import assert from 'node:assert/strict'
import type { EmbeddedServer } from '../../src/server/embedded/index.ts'
import { addressOf, machinesTest, type Machines } from './machines.testkit.ts'

const OPTIONS = { objectQuotaBytes: 2_000_000, tuning: { files: { inlineBytes: 60_000, packFromBytes: 2 ** 40 } } }
const JOIN = { ...OPTIONS, join: [addressOf('a1')] }
const BLOB_BYTES = 70_000

async function foundWithBlob(it: Machines): Promise<EmbeddedServer> {
  const [server] = await it.startAll(['a1'], OPTIONS)
  await server.client.buckets.create('documents')
  await server.client.bucket('documents').put('large', new Uint8Array(BLOB_BYTES))
  return server
}

function loseBlob(it: Machines): void {
  const { disk } = it.simulation.process('a1')
  const chunk = disk.files().find(({ path, size }) => path.includes('/files/') && size >= BLOB_BYTES) ?? assert.fail()
  disk.discard(chunk.path)
}

async function untilReason(it: Machines, server: EmbeddedServer, expected: RegExp): Promise<void> {
  const reason = async (): Promise<string> => (await server.readiness()).reason ?? 'ready'
  for (let polls = 0; polls < 90 && !expected.test(await reason()); polls++) await it.simulation.sleep(1_000)
  assert.match(await reason(), expected)
}

machinesTest('a lost blob does not hold a new server back if the object metadata is full', async (it) => {
  const bucket = (await foundWithBlob(it)).client.bucket('documents')
  for (let count = 0; count < 36; count++) await bucket.put(`inline/${count}`, new Uint8Array(50_000))
  for (const keyBytes of [1_000, 0]) {
    const fill = async (): Promise<void> => {
      for (let count = 0; count < 500; count++) await bucket.put(`${count}`.padEnd(keyBytes, '-'), '')
    }
    await assert.rejects(fill, /quota|full/)
  }
  loseBlob(it)
  await untilReason(it, await it.start('a2', JOIN), /^ready$/)
  assert.doesNotMatch(it.events, /cannot restore/)
})

machinesTest('a lost blob does not hold a new server back if another new one is down', async (it) => {
  await foundWithBlob(it)
  const disks = ['a2', 'a3'].map((machine) => it.simulation.process(machine).disk)
  for (const disk of disks)
    disk.fault = (operation, path) => (operation === 'write' && path.includes('/files/') ? 'disk-failed' : undefined)
  const [second, third] = await it.startAll(['a2', 'a3'], JOIN)
  await untilReason(it, third, /waiting for object content$/)
  it.simulation.process('a3').crash({ keepWrites: true, silent: false })
  loseBlob(it)
  for (const disk of disks) disk.fault = undefined
  await untilReason(it, second, /^ready$/)
  assert.match(it.events, /a2 warning: .*no reachable server has all the data/)
})
