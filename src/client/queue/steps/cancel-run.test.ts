/** A cancellation beside what it must not miss or take: a map that begins, an undo, and other runs. */
import assert from 'node:assert/strict'
import { createSignals, type Client } from '../../index.ts'
import { recordsOf } from '../key-layout.ts'
import { cancelWithDescendants, resumeCancellation } from './cancel-run.ts'
import { childPrefix, markPushTime, runName, runPrefix } from './format.ts'
import { stepsTest, type StepsScene } from './steps.testkit.ts'

function hostOf({ client, simulation }: StepsScene, records = recordsOf(client, 'q')) {
  const { world } = simulation.process('bob')
  const deadlineOf = (): number => world.clock.monotonicMs() + 60_000
  const transactions = { world, signals: createSignals(), closed: new AbortController().signal, deadlineOf }
  return { client, records, transactions } as unknown as Parameters<typeof cancelWithDescendants>[0]
}

/** Stores what an interrupted cancellation leaves. */
async function halfCancel(client: Client, queue: string, id: string) {
  const { workflows } = recordsOf(client, queue)
  const header = { id, pushedMs: markPushTime(1, 0.5), childQueues: ['children'], isCancelled: true }
  const run = runName(id, new Uint8Array(12))
  const store = async (): Promise<number> => (await workflows.put(run, header)).revision
  const exists = async (): Promise<boolean> => (await workflows.get(run)) !== undefined
  return { ...header, run, modRevision: await store(), store, exists }
}

stepsTest('a resumed cancellation takes only its own runs, and none that an undo has brought back', async (scene) => {
  const { client, queue } = scene
  assert.equal(runPrefix('plumless'), runPrefix('buckeroo'))
  const parent = await halfCancel(client, 'q', 'plumless')
  const child = await halfCancel(client, 'children', `${childPrefix(parent.run, 'map')}0`)
  const stranger = await halfCancel(client, 'children', 'stranger')
  const remaining = async () => Promise.all([parent, child, stranger].map(async ({ exists }) => exists()))

  assert.equal(await queue.cancel('buckeroo', { force: true }), false)
  assert.deepEqual(await remaining(), [true, true, true])
  await parent.store()
  await resumeCancellation(hostOf(scene), parent, {})
  assert.deepEqual(await remaining(), [true, false, true])
  assert.equal(await queue.cancel('plumless', { force: true }), true)
  assert.deepEqual(await remaining(), [false, false, true])
})

stepsTest('a map that begins during a cancellation leaves no children', async (scene) => {
  const { client, simulation, work, push, until } = scene
  const children = client.queue('children')
  let beginMap: (() => void) | undefined
  work(async (job) => {
    await job.step('first', () => 1)
    const mapped = new Promise<void>((resolve) => (beginMap = resolve)).then(async () =>
      job.map('map', children, [1, 2]),
    )
    await Promise.all([mapped, job.step('keeps the claim', async () => simulation.sleep(60_000))])
  })
  await push()
  await until(() => beginMap !== undefined)
  const records = recordsOf(client, 'q')
  const get: typeof records.workflows.get = async (run, options) => {
    const header = await records.workflows.get(run, options)
    beginMap?.()
    await until(async () => (await children.size()) === 2)
    return header
  }
  const host = hostOf(scene, { ...records, workflows: { ...records.workflows, get } })
  assert.equal(await cancelWithDescendants(host, 'a', {}, true), true)
  assert.equal(await children.size(), 0)
})

stepsTest('a parent continues at once when its last child is cancelled', async (scene) => {
  const { client, work, push, reaches, result } = scene
  work(async (job) => (await job.map('map', client.queue('children'), [1])).map(({ error }) => error !== undefined))
  await push()
  await reaches('delayed')
  const [child] = await recordsOf(client, 'children').about.scan().all()
  assert.equal(await client.queue('children').cancel(child?.key ?? assert.fail(), { force: true }), true)
  assert.deepEqual(await result(), [true])
})
