/** A new member's cost follows the live data, not the history. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { addressOf, machinesTest } from './machines.testkit.ts'

machinesTest('a newcomer installs a snapshot in place of a long log that is complete', async (machines) => {
  const join = [addressOf('a1'), addressOf('a2')]
  const first = await machines.start('a1')
  for (let round = 0; round < 40; round++) await first.client.put('k', `${round}`.padEnd(150_000))
  const log = mock.method(machines.simulation.process('a2').world.diagnostics, 'log')
  const second = await machines.start('a2', { join })
  await second.ready()
  assert.equal((await second.client.get('k', { serializable: true }))?.version, 40)
  assert.ok(log.mock.calls.some(({ arguments: [, event] }) => event === 'snapshot-begins'))
})
