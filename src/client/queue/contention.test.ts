/** Bursts of changes to one job or schedule. */
import assert from 'node:assert/strict'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { codecs, connectClient } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const numbers = (length: number): readonly number[] => Array.from({ length }, (_, i) => i)

const DEBOUNCE = { id: 'page', replace: true, delayMs: 600_000 } as const

clusterTest('a burst of replacements costs a few calls, and its last value stays', async ({ clients, callsOf }) => {
  const queue = clients[0].queue('q', codecs.json<number>())
  const calls = await callsOf(async () => {
    const outcomes = await Promise.all(numbers(150).map(async (i) => queue.push(i, { ...DEBOUNCE, withOutcome: true })))
    assert.deepEqual(
      outcomes.map(({ isNew }) => isNew),
      numbers(150).map((i) => i === 0),
    )
  })
  assert.ok(calls.length < 10, calls.join())
  assert.equal((await queue.get('page'))?.value, 149)
})

clusterTest('a replacement that is rejected or cancelled overwrites no earlier one', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  await queue.push('old', DEBOUNCE)
  const cancelled = new AbortController()
  const pushes = [
    queue.push('first', DEBOUNCE),
    queue.push('second', DEBOUNCE),
    queue.push('x'.repeat(2_000_000), DEBOUNCE),
    queue.push('cancelled', { ...DEBOUNCE, signal: cancelled.signal }),
  ]
  cancelled.abort()
  assert.deepEqual(await Promise.all(pushes.map(codeOf)), ['ok', 'ok', 'request-too-large', 'cancelled'])
  assert.equal((await queue.get('page'))?.value, 'second')
})

clusterTest('contended replacements, schedules and settings all succeed', async ({ simulation, cluster }) => {
  const { world } = simulation.process('many')
  const clients = numbers(20).map(() => connectClient(world, { endpoints: cluster.endpoints }))
  await Promise.all(
    clients.flatMap((client, i) => {
      const queue = client.queue('q', codecs.json<number>())
      const schedule = { everyMs: 3_600_000 }
      return [
        queue.push(i, DEBOUNCE),
        queue.schedules.set('s', schedule, i),
        queue.configure({ keepDone: `${i + 1}h` }),
      ]
    }),
  )
  assert.deepEqual(await clients[0]?.queue('q').counts(), { waiting: 0, active: 0, delayed: 1, dead: 0 })
  for (const client of clients) client.close()
})
