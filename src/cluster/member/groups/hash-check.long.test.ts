/** The replica hash check finds and names a diverged replica, whoever leads, and has no false positives. */
import assert from 'node:assert/strict'
import { compareBytes, utf8 } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import { SMALL, clusterTest } from '../scenario.testkit.ts'

const CHECKPOINT = 'data/engine/memory.checkpoint'
const COMPARED = { server: { ...SMALL, engine: 'memory', corruptCheckMs: 500 } as const }

/** Corrupts one byte of a value on the server's disk, as a memory fault or bug might. */
async function damage(server: SimServer, value: string): Promise<void> {
  server.crash({ keepWrites: true, silent: false })
  server.process.restart()
  const { disk, checksum } = server.process.world
  const bytes = (server.process.disk.peek(CHECKPOINT) as Uint8Array).slice()
  const wanted = utf8(value)
  const at = bytes.findIndex((_, i) => compareBytes(bytes.subarray(i, i + wanted.length), wanted) === 0)
  assert.ok(at > 0, `${server.name} has ${value} on its disk`)
  bytes[at] = (bytes[at] as number) ^ 1
  const end = bytes.length - 4
  new DataView(bytes.buffer).setUint32(end, checksum(bytes.subarray(0, end)), true)
  await new Promise<void>((resolve) => {
    disk.replace(CHECKPOINT, [bytes], () => resolve())
  })
  server.process.crash({ keepWrites: true, silent: false })
  server.start()
}

for (const who of ['follower', 'leader'] as const) {
  clusterTest(
    `a ${who} whose data was changed behind its back is found, named, and nothing is written`,
    COMPARED,
    async (it) => {
      const first = await it.leader()
      assert.equal(await it.put(first, 'balance', 'one hundred'), 'ok')
      await it.fill(first, 100)
      await it.simulation.sleep(2_000)
      assert.ok(it.count('replicas-compared') > 0)
      const [sick] = await it.followers()
      assert.ok(sick !== undefined)
      const id = sick.running?.memberId as bigint
      await damage(sick, 'one hundred')
      it.lose(sick)
      if (who === 'leader') {
        await it.leader()
        assert.equal(await it.moveLeader(await it.leader(), sick), 'ok')
      }
      await it.until('the difference is found', () => it.count('replica-differs', { member: id.toString(16) }) > 0)
      const healthy = it.cluster.servers.find((server) => server !== sick) as SimServer
      const client = connectClient(it.simulation.process('operator').world, { endpoints: [healthy.address] })
      assert.deepEqual(await client.maintenance.alarms(), [{ memberId: id, alarm: ALARM_TYPE.corrupt }])
      assert.equal(await it.put(healthy, 'balance', 'two hundred'), 'data-corrupt')
      assert.equal(await it.get(healthy, 'balance'), 'one hundred')
      const { hash } = await client.maintenance.hashKv(healthy.address, 0)
      assert.notEqual((await client.maintenance.hashKv(sick.address, 0)).hash, hash)
      client.close()
    },
  )
}

clusterTest('equal replicas never mismatch under writes, compactions and restarts', COMPARED, async (it) => {
  for (let round = 0; round < 5; round++) {
    const leader = await it.leader()
    await it.fill(leader, 150)
    await it.compact(leader)
    const [one] = await it.followers()
    one?.crash()
    await it.fill(leader, 100)
    one?.start()
    await it.simulation.sleep(1_200)
  }
  assert.ok(it.count('replicas-compared', { compared: 3 }) > 3)
  assert.equal(it.count('replica-differs'), 0)
})

clusterTest('the hash check fails while it cannot compare a replica', COMPARED, async (it) => {
  const leader = await it.leader()
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [leader.address] })
  const untilFailing = async (isExpected: boolean): Promise<void> => {
    const isFailing = async (): Promise<boolean> =>
      ((await client.status(leader.address)).tasks ?? []).some(
        ({ name, failingMs }) => name === 'compare replicas' && failingMs > 0,
      )
    for (
      const endMs = it.simulation.nowMs + 240_000;
      (await isFailing()) !== isExpected;
      await it.simulation.sleep(5_000)
    )
      assert.ok(it.simulation.nowMs < endMs)
  }
  const [follower = assert.fail()] = await it.followers()
  follower.crash()
  await untilFailing(true)
  follower.start()
  await untilFailing(false)
})

clusterTest('a wrong index entry raises CORRUPT for its replica', COMPARED, async (it) => {
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [(await it.leader()).address] })
  await client.with({ prefix: 't/' }).index(['status']).build()
  await client.put('t/1', '{"status":"open"}')
  await it.fill(await it.leader(), 100)
  await it.simulation.sleep(2_000)
  assert.deepEqual(await client.maintenance.alarms(), [])
  const [sick = assert.fail()] = await it.followers()
  const memberId = sick.running?.memberId
  await damage(sick, 'open\0\x01')
  it.lose(sick)
  // A round that began while the server was down waits a minute for its hash.
  await it.until('the entry is found', () => it.count('index-corrupt') > 0, 90_000)
  await it.simulation.sleep(1_000)
  assert.deepEqual(await client.maintenance.alarms(), [{ memberId, alarm: ALARM_TYPE.corrupt }])
  client.close()
})

clusterTest('a wrong definition raises CORRUPT for its replica', COMPARED, async (it) => {
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [(await it.leader()).address] })
  // Without records, no entry can give it away.
  await client.with({ prefix: 't/' }).index(['priority']).build()
  await it.fill(await it.leader(), 100)
  await it.simulation.sleep(2_000)
  assert.deepEqual(await client.maintenance.alarms(), [])
  const [sick = assert.fail()] = await it.followers()
  const memberId = sick.running?.memberId
  await damage(sick, 'priority')
  it.lose(sick)
  await it.until('the definition is found', () => it.count('index-definitions-differ') > 0, 90_000)
  await it.simulation.sleep(1_000)
  assert.deepEqual(await client.maintenance.alarms(), [{ memberId, alarm: ALARM_TYPE.corrupt }])
  client.close()
})

clusterTest('an index that is built during a hash check raises no alarm', COMPARED, async (it) => {
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [(await it.leader()).address] })
  // The round waits for this replica, long after the other has sent its hash.
  const [absent = assert.fail()] = await it.followers()
  absent.crash()
  await it.simulation.sleep(2_000)
  await client.with({ prefix: 't/' }).index(['priority']).build()
  await it.until('the round ends', () => it.count('replicas-compared', { compared: 2 }) > 0, 90_000)
  assert.equal(it.count('index-definitions-differ'), 0)
  client.close()
})
