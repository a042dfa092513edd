/** A backup from any server has all writes acknowledged before it was requested. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, crc32, SkeinError } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import { createSimCluster, createSimulation } from '../../../lab/index.ts'
import { createBackupDecoder } from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'

test('a lagging server catches up before a backup, and an isolated one backs up what it has', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const follower = cluster.servers.find((server) => server !== cluster.leader())
    assert.ok(follower !== undefined)
    const others = cluster.servers.filter((server) => server !== follower)
    const client = connectClient(world, { endpoints: others.map(({ address }) => address) })
    const behind = connectClient(world, { endpoints: [follower.address] })
    const revisionOfBackup = async (): Promise<number> => {
      const parts: Uint8Array[] = []
      for await (const { bytes } of behind.maintenance.snapshot()) parts.push(bytes)
      let revision = 0
      const decoder = createBackupDecoder(
        { checksum: crc32 },
        { onHeader: (header) => ({ revision } = header), onPairs() {} },
      )
      assert.equal(decoder.push(concatBytes(parts)), undefined)
      return revision
    }
    for (const { name } of others) simulation.partition(name, follower.name)
    const revision = (await client.put('key', 'value')).header?.revision ?? 0
    simulation.at(simulation.nowMs + 200, () => {
      for (const { name } of others) simulation.heal(name, follower.name)
    })
    assert.equal(await revisionOfBackup(), revision)
    for (const server of others) server.crash()
    assert.equal(await revisionOfBackup(), revision)
    client.close()
    behind.close()
  })
})

test('a backup without a target server is served by any live one', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const backup = async (endpoint?: string): Promise<string> => {
      const client = connectClient(world, { endpoints: cluster.endpoints })
      try {
        let bytes = 0
        for await (const part of client.maintenance.snapshot(endpoint)) bytes += part.bytes.length
        return bytes > 0 ? 'ok' : 'empty'
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        return error.code
      } finally {
        client.close()
      }
    }
    const often = async (): Promise<ReadonlySet<string>> => {
      const results = new Set<string>()
      // A new client picks its first endpoint at random.
      for (let i = 0; i < 12; i++) results.add(await backup())
      return results
    }
    for (const server of cluster.servers) {
      assert.deepEqual(await often(), new Set(['ok']))
      server.crash()
      assert.equal(await backup(server.address), 'unreachable')
    }
    assert.deepEqual(await often(), new Set(['unreachable']))
  })
})

test('backups of all spaces share the limit of their server', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints: cluster.endpoints })
    const spaces = [client, ...['a', 'b', 'c', 'd'].map((name) => client.space(name))]
    for (const name of ['a', 'b', 'c', 'd']) await client.spaces.create(name, { replicas: 1 })
    // Larger than the client's flow control window, so that an unread backup stays open.
    const value = new Uint8Array(1_000_000)
    for (const space of spaces.slice(0, 2)) for (let key = 0; key < 8; key++) await space.put(String(key), value)
    const begin = async (space: (typeof spaces)[number]) => {
      const backup = space.maintenance.snapshot()[Symbol.asyncIterator]()
      const first = await backup.next().catch((error: unknown) => error)
      return { backup, code: first instanceof SkeinError ? first.code : 'ok' }
    }
    const begun = []
    for (const space of spaces) begun.push(await begin(space))
    assert.deepEqual(
      begun.map(({ code }) => code),
      ['ok', 'ok', 'too-many-requests', 'too-many-requests', 'too-many-requests'],
    )
    // Closing a backup frees a slot for another space.
    await begun[0]?.backup.return?.()
    let code = 'not asked'
    for (let i = 0; i < 50 && code !== 'ok'; i++) {
      await simulation.sleep(100)
      code = (await begin(spaces[4] as (typeof spaces)[number])).code
    }
    assert.equal(code, 'ok')
    client.close()
  })
})
