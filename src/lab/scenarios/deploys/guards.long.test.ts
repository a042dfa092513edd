/** The guards of a deploy when something else goes wrong meanwhile, which the platform of `deploys` rules out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../client/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { httpGet, type HttpReply } from '../../http-get.ts'
import { createSimulation } from '../../sim/simulation.ts'
import type { Instance } from './instance.ts'
import { Ledger, whyMissing } from './ledger.ts'
import { addressOf, DATA, Platform } from './platform.ts'

type Rig = {
  readonly platform: Platform
  readonly client: Client
  readonly ledger: Ledger
  readonly instance: (name: string) => Instance
  /** Kills an instance, and starts it on an empty disk. */
  readonly replace: (name: string) => Instance
  readonly untilReason: (name: string, reason: RegExp, timeoutMs?: number) => Promise<void>
}

function deployed(title: string, servers: number, body: (rig: Rig) => Promise<void>): void {
  test(title, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const platform = new Platform(simulation, false, assert.ifError)
    const instance: Rig['instance'] = (name) => platform.instances().find((one) => one.name === name) ?? assert.fail()
    const replace: Rig['replace'] = (name) => {
      instance(name).kill()
      instance(name).machine.disk.lose(DATA)
      return platform.start(name)
    }
    const untilReason: Rig['untilReason'] = async (name, pattern, timeoutMs = 60_000) =>
      platform.poll(async () => {
        const { reason = 'ready' } = await instance(name).readiness()
        return pattern.test(reason) ? undefined : `${name}: ${reason}`
      }, timeoutMs)
    const play = async (): Promise<void> => {
      for (const name of platform.addSlots(servers)) platform.start(name)
      const client = await platform.client()
      const ledger = new Ledger()
      await client.buckets.create('documents')
      for (let count = 0; count < 8; count++) await ledger.write(client, 'large', servers)
      platform.peersIn = 'join'
      await body({ platform, client, ledger, instance, replace, untilReason })
    }
    await simulation.runAsync(play, { untilMs: 600_000 })
    assert.deepEqual(simulation.findings, [])
  })
}

/** Keeps a machine from storing blobs, until the returned function is called. */
function stallBlobs({ machine: { disk } }: Instance): () => void {
  disk.fault = (operation, path) => (operation === 'write' && path.includes('/files/') ? 'disk-failed' : undefined)
  return () => void (disk.fault = undefined)
}

const ONLY_OBJECTS = /^copying replicas: waiting for object content in \d placement groups/

deployed('a replacement is unready while it copies objects, across a restart, and only once', 3, async (rig) => {
  const { platform, instance, replace, untilReason } = rig
  const resume = stallBlobs(replace('S3'))
  await untilReason('S3', ONLY_OBJECTS)
  instance('S3').kill()
  const { machine } = platform.start('S3')
  await untilReason('S3', ONLY_OBJECTS)
  const reply = await new Promise<HttpReply | undefined>((done) =>
    httpGet(machine.world, addressOf(machine), '/readyz', done),
  )
  assert.equal(reply?.status, 503)
  assert.match(reply.body, ONLY_OBJECTS)
  await assert.rejects(
    async () => instance('S1').server()?.stop({ keepQuorum: true, timeoutMs: 2_000 }),
    /object content would have no second replica/,
  )
  resume()
  await platform.awaitAllReady()

  await instance('S3').terminate()
  platform.start('S3')
  await platform.awaitAllReady()
  stallBlobs(replace('S2'))
  await untilReason('S2', ONLY_OBJECTS)
  assert.deepEqual(await instance('S3').readiness(), { isReady: true })
  instance('S3').kill()
  platform.start('S3')
  await untilReason('S3', /^ready$/)
})

deployed('a space without a quorum holds a replacement back until an operator releases it', 3, async (rig) => {
  const { replicas } = await rig.client.spaces.create('pair', { replicas: 2 })
  await rig.client.space('pair').put('a', 'b')
  const [lost = '', survivor = ''] = replicas.map(({ name }) => name)
  const address = addressOf(rig.replace(lost).machine)
  await rig.untilReason(lost, new RegExp(`skein member release ${lost}$`))
  assert.equal(await rig.platform.isAnyReadyWithin([rig.instance(lost)], 45_000), false)
  const operator = rig.platform.connect([rig.instance(survivor)])
  const { members } = await operator.memberList()
  const idOf = (isFormer: boolean): bigint =>
    members.find(({ name, leaves = false }) => name === lost && leaves === isFormer)?.id ?? assert.fail()
  await assert.rejects(operator.maintenance.release(address, idOf(true)), /another one answers/)
  await operator.maintenance.release(address, idOf(false))
  await rig.platform.awaitAllReady()
  rig.instance(lost).kill()
  rig.platform.start(lost)
  await rig.platform.awaitAllReady()
  assert.match(rig.platform.warnings.join('\n'), /cannot restore the replicas of pair: there is no quorum. Start/)
  await assert.rejects(rig.instance(survivor).leave(), /cannot leave: there is no quorum in pair/)
})

deployed('blobs that only a stopped server has do not hold a new server back', 3, async (rig) => {
  const { platform, instance, ledger } = rig
  stallBlobs(instance('S1'))
  await ledger.write(rig.client, 'large', 3)
  const resume = stallBlobs(rig.replace('S3'))
  await rig.untilReason('S3', ONLY_OBJECTS)
  instance('S2').kill()
  resume()
  await rig.untilReason('S3', /^ready$/)
  assert.match(rig.platform.warnings.join('\n'), /object content.*: no reachable server has all the data/)
  platform.start('S2')
  await rig.untilReason('S3', /^copying replicas/)
})

deployed('an empty directory does not replace the only holder of objects', 1, async (rig) => {
  const { platform, instance } = rig
  const resumes = platform.addSlots(3).map((name) => stallBlobs(platform.start(name)))
  for (const name of ['S2', 'S3']) await rig.untilReason(name, ONLY_OBJECTS)
  for (const { id, name } of (await rig.client.memberList()).members)
    await rig.client.maintenance.release(addressOf(instance(name).machine), id)
  await platform.poll(async () => {
    const { spaces } = await rig.client.spaces.drain()
    return spaces.find(({ replicas }) => replicas.some(({ state }) => state === 'joining'))?.name
  })
  instance('S1').kill()
  const unmounted = platform.startOn(platform.newMachine(), 'S1')
  await platform.awaitReadyOrExit(unmounted)
  assert.match(unmounted.exitCause()?.message ?? '', /no replica of documents\/.* is reachable/)
  for (const resume of resumes) resume()
  platform.start('S1')
  const client = await platform.client()
  for (const write of rig.ledger.acknowledged) assert.equal(await whyMissing(client, write), undefined)
})

deployed('a replacement that cannot write blobs stays unready, and names the remedy', 3, async (rig) => {
  const remedy = /object content.*No replica has completed.*check the disks/
  const resume = stallBlobs(rig.replace('S3'))
  await rig.untilReason('S3', remedy, 180_000)
  assert.equal((await rig.instance('S3').readiness()).isReady, false)
  assert.equal(rig.platform.warnings.filter((warning) => remedy.test(warning)).length, 1)
  resume()
  await rig.platform.awaitAllReady()
})

deployed('more spaces than may move at once reach the newcomers before they vote', 1, async ({ platform, client }) => {
  for (let number = 0; number < 30; number++) await client.spaces.create(`space-${number}`, { replicas: 3 })
  const joiners = platform.addSlots(3).map((name) => platform.start(name))
  assert.equal(await platform.isAnyReadyWithin(joiners, 55_000), true)
})

deployed('a replacement that still copies gets no space that could not spare it', 3, async (rig) => {
  const { platform, instance } = rig
  const resume = stallBlobs(rig.replace('S3'))
  await rig.untilReason('S3', ONLY_OBJECTS)
  const client = platform.connect([instance('S1')])
  for (let number = 0; number < 6; number++)
    await client.spaces.create(`small-${number}`, { replicas: 1 + (number % 2) })
  const hosted = async (): Promise<number> =>
    (await client.spaces.list()).filter(
      ({ name, replicas }) => name.startsWith('small') && replicas.some((one) => one.name === 'S3'),
    ).length
  await platform.simulation.sleep(10_000)
  assert.equal(await hosted(), 0)
  resume()
  await platform.poll(async () => ((await hosted()) > 0 ? undefined : 'nothing is rebalanced'))
})

for (const servers of [1, 3])
  deployed(
    `a joiner of ${servers} that is discarded while it copies default can start again, empty`,
    servers,
    async (rig) => {
      const { platform, instance } = rig
      const client = platform.connect([instance('S1')])
      for (let number = 0; number < 30; number++) await client.put(`key-${number}`, 'x'.repeat(20_000))
      if (servers > 1) instance('S2').kill()
      const machine = platform.newMachine(true)
      platform.slots.set('S2', machine)
      platform.start('S2')
      await platform.poll(async () => (instance('S2').server() === undefined ? 'S2 has not joined' : undefined))
      await platform.simulation.sleep(2_000)
      assert.ok((await client.memberList()).members.some(({ unstarted }) => unstarted))
      rig.replace('S2')
      await client.put('meanwhile', '')
      await platform.awaitAllReady()
    },
  )

deployed('a growth succeeds after two that were discarded with their disks', 1, async (rig) => {
  const { platform, instance } = rig
  const names = platform.addSlots(3)
  for (let attempt = 0; attempt < 2; attempt++) {
    for (const name of names) stallBlobs(platform.start(name))
    for (const name of names) await rig.untilReason(name, ONLY_OBJECTS)
    for (const name of names) instance(name).kill()
    for (const name of names) platform.slots.set(name, platform.newMachine())
  }
  for (const name of names) platform.start(name)
  await platform.awaitAllReady()
  instance('S1').kill()
  const client = platform.connect(names.map(instance))
  for (const write of rig.ledger.acknowledged) await platform.poll(async () => whyMissing(client, write))
})

deployed('an embedded server warns of a server that has not confirmed the deletion of a space', 3, async (rig) => {
  const { platform, instance } = rig
  const { client } = instance('S1').server() ?? assert.fail()
  await client.spaces.create('orders')
  instance('S2').kill()
  await client.spaces.delete('orders', { timeoutMs: 60_000 })
  assert.match(platform.warnings.join('\n'), /deletion-unconfirmed \(space: orders, .*server: S2/)
})

deployed('an instance that returns is excused only what it has missed, and fetches that', 3, async (rig) => {
  const { platform, ledger, instance } = rig
  const disksOf = (...names: string[]) => names.map((name) => instance(name).machine.disk)
  await platform.poll(async () =>
    ['S1', 'S2', 'S3'].map((name) => ledger.findUnderReplicated(disksOf(name))).find(Boolean),
  )
  assert.equal(ledger.findUnderReplicated(disksOf('S1', 'S2', 'S3')), undefined)
  instance('S3').kill()
  await ledger.write(platform.connect([instance('S1')]), 'large', 2)
  assert.equal(ledger.findUnderReplicated(disksOf('S1', 'S2')), undefined)
  assert.equal(ledger.findUnderReplicated(disksOf('S1', 'S2', 'S3')), '8/large-8 is on 2 disks instead of 3')
  // As in `undone-move`, the last check before the return has two disks.
  assert.equal(ledger.findUnderReplicated(disksOf('S1', 'S2')), undefined)
  ledger.noteReturn()
  const withEmptyDisk = [...disksOf('S1', 'S2'), platform.newMachine().disk]
  assert.equal(ledger.findUnderReplicated(withEmptyDisk), '0/large-0 is on 2 disks instead of 3')
  assert.equal(ledger.findUnderReplicated(disksOf('S1', 'S2', 'S3')), undefined)
  platform.start('S3')
  await platform.poll(async () => ledger.findUnderReplicated(disksOf('S3')), 10_000)
})
