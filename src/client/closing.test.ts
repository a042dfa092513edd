/** Tests that closing a client fails all waits and stops all work, so that the process can exit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../lab/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { codecs, connectClient } from './index.ts'

test('waits without a lease fail when the client closes', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.barrier('barrier').raise()
    const ended: string[] = []
    const waits = (what: string, waiting: Promise<unknown>): void => {
      const tell = (): void => void ended.push(what)
      waiting.then(tell, tell)
    }
    waits('barrier', client.barrier('barrier').wait())
    const leaders = client.election('election').observe()[Symbol.asyncIterator]()
    assert.equal((await leaders.next()).value, undefined)
    waits('election', leaders.next())
    await simulation.sleep(1_000)
    assert.deepEqual(ended, [])
    client.close()
    waits('watch', client.watch({ key: 'late' })[Symbol.asyncIterator]().next())
    await simulation.sleep(5_000)
    assert.deepEqual(new Set(ended), new Set(['barrier', 'election', 'watch']))
  })
})

test('closing the client stops idle workers, and any started later', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    const queue = client.queue('work', codecs.text)
    const done: string[] = []
    const work = (): Promise<void> => queue.work(async ({ value }) => void done.push(value)).stopped
    const ended: string[] = []
    const waits = (what: string, waiting: Promise<unknown>): void => {
      const tell = (): void => void ended.push(what)
      waiting.then(tell, tell)
    }
    waits('worker', work())
    // After a job the worker waits at a server for the next one.
    await queue.push('job')
    await simulation.sleep(2_000)
    waits('take', queue.take())
    await simulation.sleep(1_000)
    assert.deepEqual([done, ended], [['job'], []])
    client.close()
    waits('late worker', work())
    await simulation.sleep(5_000)
    assert.deepEqual(new Set(ended), new Set(['worker', 'take', 'late worker']))
  })
})
