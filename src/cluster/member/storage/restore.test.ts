/** An interrupted restore must not leave a directory that starts as an empty server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, crc32, MAX_SUPPORTED_LEVEL, type Result } from '../../../platform/base/index.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import { startServer } from '../../../server/index.ts'
import { createSimCluster, createSimulation } from '../../../lab/index.ts'
import { createBackupDecoder, createBackupEncoder } from '../../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { restoreServer, type RunningServer } from '../index.ts'

test('a server does not start from an interrupted restore', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('key', 'value')
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    client.close()
    const ends = new Set<string>()
    for (let tenths = 0; tenths < 60; tenths += 3) {
      const name = `S${tenths}`
      const process = simulation.process(name)
      const address = `${name}:2379`
      const common = { name, dataDirectory: 'data', cluster: [{ name, address }], clusterToken: 'new' }
      await new Promise((done) => process.world.disk.replace('backup', [concatBytes(parts)], done))
      let isWhole = false
      restoreServer(process.world, { ...common, file: 'backup', engine: 'memory' }, ({ ok }) => (isWhole = ok))
      await simulation.sleep(tenths / 10)
      process.crash({ silent: false, keepWrites: true })
      const world = process.restart()
      const left = await new Promise((done) =>
        world.disk.list('data', (names) => done(names.ok && names.value.length > 0)),
      )
      const options = { ...common, listen: address, clusterKey: new Uint8Array(32).fill(9), insecure: true }
      const started = await new Promise<string>((done) =>
        startServer(
          world,
          { ...options, engine: 'memory' },
          () => undefined,
          (result) => done(result.ok ? 'starts' : result.error.code),
        ),
      )
      process.crash({ silent: false })
      ends.add(`${isWhole ? 'whole' : left === true ? 'begun' : 'nothing'}: ${started}`)
    }
    assert.deepEqual([...ends].sort(), ['begun: identity-damaged', 'nothing: starts'])
  })
})

test('a restore onto a full disk fails with an error', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('key', 'x'.repeat(100_000))
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    client.close()
    const { world, disk } = simulation.process('S2')
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const cluster = [{ name: 'S2', address: 'S2:2379' }]
    const options = { file: 'backup', name: 'S2', dataDirectory: 'data', cluster, clusterToken: 'new' }
    for (const spareBytes of [50_000, 150_000]) {
      disk.capacityBytes = disk.usedBytes + spareBytes
      const told = new Promise<string>((done) =>
        restoreServer(world, { ...options, dataDirectory: `data${spareBytes}`, engine: 'memory' }, (result) =>
          done(result.ok ? 'restored' : result.error.code),
        ),
      )
      assert.equal(await Promise.race([told, simulation.sleep(60_000)]), 'disk-full')
    }
  })
})

test('of two concurrent restores into one directory, one is rejected and the other completes', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('key', 'value')
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    client.close()
    const { world } = simulation.process('S2')
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const common = { name: 'S2', dataDirectory: 'data', cluster: [{ name: 'S2', address: 'S2:2379' }] }
    const restore = (): Promise<string> =>
      new Promise((done) =>
        restoreServer(world, { ...common, clusterToken: 'new', file: 'backup', engine: 'memory' }, (result) =>
          done(result.ok ? 'restored' : result.error.code),
        ),
      )
    assert.deepEqual((await Promise.all([restore(), restore()])).sort(), ['data-in-use', 'restored'])
    const lock = await new Promise<boolean>((done) => world.disk.lock('data', ({ ok }) => done(ok)))
    assert.ok(lock, 'the lock is given back')
  })
})

async function timeOfKey(client: Client): Promise<number | undefined> {
  for await (const { timeMs } of client.history({ key: 'key' })) return timeMs
  return undefined
}

test('a backup stays readable by the first releases, and a restore keeps change timestamps', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('before', '')
    // The leader records the time about once a second.
    await simulation.sleep(3_000)
    await client.put('key', 'value')
    await simulation.sleep(3_000)
    const timeMs = await timeOfKey(client)
    assert.ok(timeMs !== undefined)
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    client.close()
    const kinds = new Set<number | undefined>()
    const decoder = createBackupDecoder(
      { checksum: crc32 },
      {
        onHeader: ({ level }) => assert.equal(level, 0),
        onPairs: (pairs) => pairs.forEach(({ key }) => kinds.add(key[3])),
      },
    )
    for (const bytes of parts) assert.equal(decoder.push(bytes), undefined)
    assert.ok(decoder.finish().ok)
    // Version 0.2.0 knows record kinds up to 7, and retains others without using them.
    assert.deepEqual(
      Array.from(kinds).filter((kind = 99) => kind > 7),
      [],
    )

    const { world } = simulation.process('S2')
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const common = { name: 'S2', dataDirectory: 'data', cluster: [{ name: 'S2', address: 'S2:2379' }] }
    const restore = { ...common, file: 'backup', engine: 'memory' } as const
    assert.ok(await new Promise((done) => restoreServer(world, restore, ({ ok }) => done(ok))))
    const options = { ...common, listen: 'S2:2379', clusterKey: new Uint8Array(32).fill(9), insecure: true }
    const started = await new Promise<Result<RunningServer>>((done) =>
      startServer(world, { ...options, engine: 'memory' }, () => undefined, done),
    )
    assert.ok(started.ok)
    assert.equal(started.value.status().level, MAX_SUPPORTED_LEVEL)
    const restored = connectClient(simulation.process('client').world, { endpoints: ['S2:2379'] })
    assert.equal(await timeOfKey(restored), timeMs)
    restored.close()
    await new Promise<void>((done) => started.value.stop(done))
  })
})

test('a restore does not give its own time to a write from just before the backup', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(30_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('key', 'value')
    const parts: Uint8Array[] = []
    for await (const { bytes } of client.maintenance.snapshot()) parts.push(bytes)
    await simulation.sleep(60_000)
    const timeMs = (await timeOfKey(client)) ?? 0
    client.close()

    const { world } = simulation.process('S2')
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const common = { name: 'S2', dataDirectory: 'data', cluster: [{ name: 'S2', address: 'S2:2379' }] }
    await new Promise((done) => restoreServer(world, { ...common, file: 'backup', engine: 'memory' }, done))
    const options = { ...common, listen: 'S2:2379', clusterKey: new Uint8Array(32).fill(9), insecure: true }
    const started = await new Promise<Result<RunningServer>>((done) =>
      startServer(world, { ...options, engine: 'memory' }, () => undefined, done),
    )
    assert.ok(started.ok)
    await simulation.sleep(3_000)
    const restored = connectClient(simulation.process('client').world, { endpoints: ['S2:2379'] })
    const offMs = ((await timeOfKey(restored)) ?? 0) - timeMs
    assert.ok(Math.abs(offMs) < 1_500, `${offMs} ms`)
    restored.close()
    await new Promise<void>((done) => started.value.stop(done))
  })
})

test('a sharded space’s backup cannot restore a server, although it has the home group’s number', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('S1')
  const encoder = createBackupEncoder({ checksum: crc32 })
  const position = { index: 0, term: 0, revision: 0, compactedRevision: -1, level: 10 }
  const header = encoder.header({ clusterId: 7n, memberId: 0n, group: 1, space: 0xffff, ...position })
  const record = encoder.block([{ key: Uint8Array.of(1, 97), value: Uint8Array.of(1) }])
  const bytes = concatBytes([header, record, encoder.end()])
  await simulation.runAsync(async () => {
    await new Promise((done) => world.disk.replace('backup', [bytes], done))
    const cluster = [{ name: 'S1', address: 'S1:2379' }]
    const options = { file: 'backup', name: 'S1', dataDirectory: 'data', cluster, engine: 'memory' } as const
    const told = await new Promise<string>((done) =>
      restoreServer(world, options, (result) => done(result.ok ? 'restored' : result.error.code)),
    )
    assert.equal(told, 'invalid-request')
  })
})
