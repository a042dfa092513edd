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

clusterTest('of a client’s changes to a schedule, the last wins', async ({ clients: [client], callsOf }) => {
  const { schedules } = client.queue('q', codecs.json<number>())
  const set = async (value: number): Promise<void> => schedules.set('s', { everyMs: 3_600_000 }, value)
  const calls = await callsOf(async () => Promise.all(numbers(50).map(set)))
  assert.deepEqual([(await schedules.get('s'))?.value, calls.length < 15], [49, true])
  const invalid = async (): Promise<string> => codeOf(schedules.set('s', 'never', 0))
  const results = await Promise.all([set(1), invalid(), set(2), schedules.delete('s'), schedules.delete('s'), set(3)])
  assert.deepEqual(results, [undefined, 'invalid-request', undefined, true, false, undefined])
  assert.equal((await schedules.get('s'))?.value, 3)
})

clusterTest('a client’s changes to the settings take effect in their order', async ({ clients: [client] }) => {
  const queue = client.queue('q')
  await Promise.all(
    numbers(30).flatMap((i) => [
      queue.configure(i === 7 ? { keepDead: '1d' } : { keepDone: `${i + 1}h` }),
      i % 2 === 0 ? queue.pause() : queue.resume(),
    ]),
  )
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: '30h', keepDead: '1d' })
})
