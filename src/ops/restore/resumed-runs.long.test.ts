/** What a job with steps does after a restore has turned back its data, but not the clock or the outside world. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../client/index.ts'
import { createSimCluster } from '../../lab/index.ts'
import { scratchFilesOf } from '../../lab/scenarios/backup-commands.ts'
import { restoreOneSpace, withQueuesPaused } from './index.ts'
import { strongSpace } from './marker.ts'
import { operatorTest, type Operator } from './operator.testkit.ts'

async function checkRestore({ it, client: first, save, open }: Operator, name: string): Promise<void> {
  const { simulation } = it
  /** Runs the queue for a while, and resolves with each job's idempotency key, or the shipment that it has waited for. */
  const work = async (space: Client): Promise<Readonly<Record<string, unknown>>> => {
    const outcomes: Record<string, unknown> = {}
    const worker = space.queue<string>('orders').work(async (job) => {
      outcomes[job.value] = await (job.value === 'waits'
        ? job.waitFor('shipped', async (tx) => tx.get(space.with({}), 'shipment'), { timeout: '1m' })
        : job.step('charge', (step) => step.idempotencyKey))
    })
    await simulation.sleep(3_000)
    await worker.stop()
    return outcomes
  }
  if (name !== 'default') await first.spaces.create(name)
  const before = strongSpace(first, name)
  await before.queue('orders').push('waits')
  await work(before)
  await before.queue('orders').push('generated')
  await before.queue('orders').push('custom', { id: 'own' })
  const opened = await open(await save())
  await before.queue('orders').push('new')
  const lost = await work(before)
  await simulation.sleep(90_000)

  const fresh = createSimCluster(simulation, 1, {}, [], 2)
  await it.until('it has a leader', () => fresh.leader() !== undefined)
  const client = connectClient(opened.world, { endpoints: fresh.endpoints })
  await client.maintenance.finishUpgrade()
  const saved = withQueuesPaused(opened.world, opened.saved, scratchFilesOf(opened.world))
  await restoreOneSpace({ ...opened, saved, client, addresses: fresh.endpoints, objects: undefined }, name)
  const after = strongSpace(client, name)
  await after.queue('orders').push('new')
  await simulation.sleep(10_000)
  await after.put('shipment', '"sent again"')
  await after.queue('orders').resume()
  const restored = await work(after)
  assert.deepEqual(restored, { ...lost, waits: 'sent again', new: restored['new'] })
  assert.equal(new Set([...Object.values(lost), restored['new']]).size, 4)
}

operatorTest(
  'after a restore with revisions, jobs keep their keys, and take events that are sent again',
  async (operator) => checkRestore(operator, 'app'),
)
operatorTest('after a restore by value, jobs keep their keys, and take events that are sent again', async (operator) =>
  checkRestore(operator, 'default'),
)
