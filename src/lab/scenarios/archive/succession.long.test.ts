/** Which directory may continue an archive, and what it gets from the one before. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { amendLogs, type StoredLogs } from '../../../cluster/member/index.ts'
import type { Result } from '../../../platform/base/index.ts'
import { beginStore, onSite, textOf } from './site.testkit.ts'
import { DATA } from './site.ts'

test('a directory is refused if only one of its spaces is behind the archive', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.spaces.create('quiet')
    await client.space('quiet').put('key', 'value')
    await site.simulation.sleep(2_000)
    const rollBack = machine.process.disk.image()
    await client.put('order', 'packed')
    await client.maintenance.archived()
    site.kill(machine)
    rollBack()
    await assert.rejects(site.start(machine), {
      code: 'wrong-instance',
      message: /is ahead/,
      details: { isArchive: true },
    })
  }))

test('a handover waits for an upload that takes longer than a silent writer gets', async () =>
  onSite({ backup: { handOver: true, acknowledge: 'disk' } }, async (site) => {
    const { client } = await beginStore(site)
    await client.buckets.create('photos')
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('/chunks/') ? 12_000 : undefined)
    await client.bucket('photos').put('cat', new Uint8Array(300_000))
    const { revision } = await client.put('order', 'packed')
    const next = site.addMachine()
    await site.start(next)
    const successor = site.connect(next)
    assert.equal(await textOf(successor, 'order'), 'packed')
    assert.equal((await (await successor.bucket('photos').get('cat'))?.bytes())?.length, 300_000)
    assert.ok((await successor.put('order', 'sent')).revision < revision + 100, 'a handover skips no revisions')
  }))

for (const [name, handOver] of [
  ['a successor that stalls does not take a pruned record for the end of the chain', true],
  ['a new server that stalls does not take a pruned record for the end of the chain', false],
] as const)
  test(name, async () =>
    onSite({ backup: { handOver, keepMs: 10_000 } }, async (site) => {
      const { client } = await beginStore(site)
      const next = site.addMachine()
      let resume: (() => void) | undefined
      // It has loaded the whole archive, and looks for the next record.
      site.bucket.intercept = (method, name, machine) => {
        const isPoll = method === 'get' && name.includes('/log/') && !site.bucket.files.has(name)
        if (isPoll && machine === next.process.name) resume ??= next.process.pause()
        return undefined
      }
      const starting = site.launch(next)
      for (const value of ['packed', 'sent', 'delivered', 'returned']) {
        await site.simulation.sleep(15_000)
        await client.put('order', value)
      }
      assert.ok(resume)
      resume()
      const started = await starting
      if (handOver) assert.equal(await textOf(site.connect(next), 'order'), 'returned')
      else assert.equal(started.ok || started.error.code, 'data-in-use')
    }),
  )

test('a restart that stalls while another server takes over and prunes does not continue the old chain', async () =>
  onSite({ backup: { keepMs: 10_000 } }, async (site) => {
    const { machine } = await beginStore(site)
    site.kill(machine)
    let resume: (() => void) | undefined
    let hasReadHead = false
    // It has read the last record, and is about to append its first.
    machine.process.disk.fault = (_operation, path) => {
      if (hasReadHead && path.includes('/archive')) resume ??= machine.process.pause()
      return undefined
    }
    site.bucket.intercept = (method, name, from) => {
      hasReadHead ||= method === 'get' && name.includes('/log/') && from === machine.process.name
      return undefined
    }
    const starting = site.launch(machine)
    await site.simulation.sleep(1_000)
    assert.ok(resume)
    const next = site.addMachine()
    await site.start(next)
    const client = site.connect(next)
    for (const value of ['packed', 'sent', 'delivered', 'returned']) {
      await site.simulation.sleep(15_000)
      await client.put('order', value)
    }
    resume()
    // The start has stopped waiting for the archive by now.
    assert.ok((await starting).ok)
    await assert.rejects(site.connect(machine).maintenance.archived(), { message: /another data directory writes/ })
    await site.simulation.sleep(1_000)
    assert.equal(machine.running, undefined)
    await client.maintenance.archived()
  }))

test('an owner that stalls does not take a stray request at a pruned number for the end of the chain', async () =>
  onSite({ backup: { acknowledge: 'archive', keepMs: 10_000 } }, async (site) => {
    const { machine } = await beginStore(site)
    const resume = machine.process.pause()
    const next = site.addMachine()
    await site.start(next)
    const client = site.connect(next)
    for (const value of ['packed', 'sent', 'delivered', 'returned']) {
      await site.simulation.sleep(15_000)
      await client.put('order', value)
    }
    const { files, uploads } = site.bucket
    const [name, request] =
      [...uploads].find(([name, upload]) => name.includes('/log/') && upload.machine === next.process.name) ??
      assert.fail()
    assert.equal(files.has(name), false)
    // The request, which names the old owner, arrives once more, just after that owner has found its number free.
    let hasPolled = false
    site.bucket.intercept = (method, prefix, from) => {
      if (from !== machine.process.name) return undefined
      hasPolled ||= method === 'get' && prefix === name
      if (method !== 'list') return undefined
      // Its check for lost files would reveal the successor too, so that comes late.
      if (!hasPolled || !prefix.includes('/log/')) return 1_500
      files.set(name, request.bytes)
      return undefined
    }
    resume()
    await site.simulation.sleep(1_000)
    await assert.rejects(site.connect(machine).put('order', 'lost'))
    assert.equal(machine.running, undefined)
    assert.equal(await textOf(client, 'order'), 'returned')
  }))

test('a directory that has handed over does not serve while the target is down', async () =>
  onSite({ backup: { handOver: true } }, async (site) => {
    const { machine } = await beginStore(site)
    await site.start(site.addMachine())
    site.bucket.isDown = true
    await assert.rejects(site.start(machine), { message: /may have taken over/ })
  }))

test('a server with another cluster token leaves the writer running', async () =>
  onSite({ backup: { handOver: true }, clusterToken: 'production' }, async (site) => {
    const { client } = await beginStore(site)
    await assert.rejects(site.start(site.addMachine(), { clusterToken: 'staging' }), { code: 'data-mismatch' })
    await client.put('order', 'packed')
    await client.maintenance.archived()
  }))

test('a restore leaves out a deleted space, but skips its revisions', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    const restore = async () => {
      const { machine: copy, revision = 0 } = await site.restore()
      const logs = await site.simulation.call<Result<StoredLogs>>((done) =>
        amendLogs(copy.process.world, DATA, [], done),
      )
      assert.ok(logs.ok)
      return { revision, groups: logs.value.map(({ group }) => group) }
    }
    const before = await restore()
    await client.spaces.create('brief')
    for (let round = 0; round < 100; round++) await client.space('brief').put('key', 'value')
    await client.maintenance.archived()
    await client.spaces.delete('brief')
    await site.simulation.sleep(20_000)
    await site.stop(machine)
    await site.start(machine)
    await client.put('order', 'packed')
    await client.maintenance.archived()
    const after = await restore()
    assert.deepEqual(after.groups, before.groups)
    assert.ok(after.revision > 1_000_000_100)
  }))
