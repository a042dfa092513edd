/** A copy of production's settings, on an empty directory, takes no archive by accident. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { release, releaseTo } from '../../../ops/archive/index.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { beginStore, onSite, replaceMachine, textOf, warningsOf } from './site.testkit.ts'

const NAMES_RELEASE = /skein backup release/

test('a refused copy does not win when production restarts, until the target is released', async () =>
  onSite({}, async (site) => {
    const { machine } = await beginStore(site)
    const staging = site.addMachine()
    site.bucket.intercept = (method, name) => (method === 'put' && name.includes('contested') ? 800 : undefined)
    await assert.rejects(site.start(staging), { code: 'data-in-use', message: /another server is running/ })
    await site.stop(machine)
    await assert.rejects(site.start(staging), { code: 'data-in-use', message: NAMES_RELEASE })

    machine.events.length = 0
    await site.start(machine)
    await site.connect(machine).put('order', 'packed')
    await site.connect(machine).maintenance.archived()
    assert.deepEqual(warningsOf(machine), ['backup-incomplete'])
    await release(site.filesOn(machine))
    assert.equal(await textOf(await replaceMachine(site, machine), 'order'), 'packed')
  }))

test('a paused writer that wakes after a takeover does not contest its successor', async () =>
  onSite({}, async (site) => {
    const { machine } = await beginStore(site)
    const [resume, next] = [machine.process.pause(), site.addMachine()]
    await site.start(next)
    resume()
    await site.simulation.sleep(10_000)
    assert.ok(machine.events.some((event) => event.type === 'removed' && event.reason.code === 'wrong-instance'))
    assert.equal(await textOf(await replaceMachine(site, next), 'order'), 'paid')
  }))

test('a writer hands over only within its deployment, whether it runs or not', async () =>
  onSite({ backup: { handOver: 'production' } }, async (site) => {
    const { machine } = await beginStore(site)
    const as = (handOver: string | boolean) => ({ backup: { ...site.backup, handOver } })
    const assertRefused = async (): Promise<void> => {
      for (const other of ['staging', true, false])
        await assert.rejects(site.start(site.addMachine(), as(other)), {
          code: 'data-mismatch',
          message: NAMES_RELEASE,
        })
    }
    await assertRefused()
    assert.ok(machine.running)
    const next = site.addMachine()
    await site.start(next)
    await site.stop(next)
    await assertRefused()

    await release(site.filesOn(site.addMachine()))
    const moved = site.addMachine()
    await site.start(moved, as('moved'))
    await site.connect(moved).maintenance.archived()
    await assert.rejects(site.start(site.addMachine()), { message: /of the deployment "moved"/ })
  }))

test('an archive without a name passes only to the deployment that it is released to', async () =>
  onSite({ backup: { handOver: 'old' } }, async (site) => {
    const { machine, client } = await beginStore(site)
    const as = (handOver: string | boolean) => ({ backup: { ...site.backup, handOver } })
    const assertRefused = async (...others: (string | boolean)[]): Promise<void> => {
      for (const other of others)
        await assert.rejects(site.start(site.addMachine(), as(other)), { code: 'data-mismatch' })
    }
    // As 0.12.0 has reserved it.
    site.bucket.files.set('archive-deployment.json', utf8('{"name":""}\n'))
    await assertRefused('production', true, false)
    await releaseTo(site.filesOn(machine), 'production')
    await assertRefused('staging', false)

    await client.put('order', 'packed')
    const next = site.addMachine()
    await site.start(next, as('production'))
    assert.equal(await textOf(site.connect(next), 'order'), 'packed')
    assert.equal(machine.running, undefined)
  }))

test('the present deployment still deploys after a release to another', async () =>
  onSite({ backup: { handOver: 'old' } }, async (site) => {
    const { machine, client } = await beginStore(site)
    await client.put('order', 'packed')
    await releaseTo(site.filesOn(machine), 'production')
    const next = site.addMachine()
    await site.start(next)
    assert.equal(await textOf(site.connect(next), 'order'), 'packed')
  }))
