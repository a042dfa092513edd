/** Kills a real server at different moments of a defragmentation. No acknowledged write may be missing afterwards. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

const SETTLED_BYTES = 4_000_000
/** Delays from the call to the kill, spread so that some fall before, during and after the copy on any machine. */
const KILL_DELAYS_MS = [0, 4, 10, 20, 40, 80] as const

test('a server killed during defragmentation loses nothing and restarts with one database file', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const address = `127.0.0.1:${await freePortRange(1)}`
  const key = join(directory.path, 'cluster-key')
  assert.equal((await skein(['keygen', key])).code, 0)
  const data = join(directory.path, 'S1')
  const start = async (): Promise<ReturnType<typeof startSkein>> => {
    const server = startSkein([
      'server',
      '--name',
      'S1',
      '--data',
      data,
      '--cluster-key-file',
      key,
      '--cluster',
      `S1=${address}`,
      '--election-timeout',
      '100ms',
    ])
    t.after(() => server.child.kill('SIGKILL'))
    await server.line(/^serving/)
    // The server is alone, and elects itself.
    await untilTrue('it leads', async () => (await client.status(address)).leader !== 0n)
    return server
  }
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  t.after(() => world.stop())
  const client = connectClient(world, { endpoints: [address], timeoutMs: 20_000 })
  t.after(() => client.close())

  let server = await start()
  const acknowledged = new Map<string, string>()
  for (let i = 0; i < 200; i++) await client.put(`fill${i}`, 'x'.repeat(40_000))
  const settled = async (): Promise<boolean> => (await client.status(address)).dbSizeInUse < SETTLED_BYTES
  await untilTrue('all of it is in the file', async () => (await client.status(address)).dbSizeInUse < 12_000_000)
  const { header } = await client.deleteRange({ key: 'fill1', rangeEnd: 'fill9' })
  await client.compact(header?.revision ?? 0)
  await untilTrue('what was deleted is gone from the file', settled)
  assert.ok((await client.status(address)).dbSize > 2 * SETTLED_BYTES, 'there is something to give back')
  const metrics = await (await fetch(`http://${address}/metrics`)).text()
  const [, inUse] = /^etcd_mvcc_db_total_size_in_use_in_bytes (\d+)$/m.exec(metrics) ?? []
  assert.ok(Number(inUse) < SETTLED_BYTES, `the metric says ${inUse}`)
  acknowledged.set('fill0', 'x'.repeat(40_000))

  for (const [round, ms] of KILL_DELAYS_MS.entries()) {
    const defragmenting = client.maintenance.defragment(address).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
    })
    const putting = (async (): Promise<void> => {
      for (let i = 0; i < 50; i++) {
        const name = `round${round}/${i}`
        try {
          await client.put(name, `value ${i}`, { timeoutMs: 1_000 })
          acknowledged.set(name, `value ${i}`)
        } catch (error) {
          if (!(error instanceof SkeinError)) throw error
          return
        }
      }
    })()
    await new Promise((resolve) => setTimeout(resolve, ms))
    server.child.kill('SIGKILL')
    await server.ended()
    await Promise.all([defragmenting, putting])
    server = await start()
    for (const [name, value] of acknowledged) {
      const found = await client.get(name)
      assert.equal(found === undefined ? undefined : text(found.value), value, `${name} after ${ms} ms`)
    }
    const files = readdirSync(join(data, 'engine')).filter((name) => name.endsWith('.mdb'))
    assert.equal(files.length, 1, files.join())
  }
  await untilTrue('what was applied again is in the file', settled)
  const before = (await client.status(address)).dbSize
  await client.maintenance.defragment(address)
  const after = await client.status(address)
  assert.ok(after.dbSize <= before && after.dbSize < SETTLED_BYTES, `${before} bytes, then ${after.dbSize}`)
  assert.ok(after.dbSizeInUse <= after.dbSize)
})
