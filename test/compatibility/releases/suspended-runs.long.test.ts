/** A run that a worker of the previous release has suspended resumes on a current one, and the other way round. */
import assert from 'node:assert/strict'
import { describe } from 'node:test'
import type { Client, connectClient, Tx } from '../../../src/client/index.ts'
import { stepsTest, type Handler, type StepsScene } from '../../../src/client/queue/steps/steps.testkit.ts'
import { asyncContext } from '../../../src/platform/world/node/index.ts'
import { missing, olderModule, PREVIOUS } from './older.testkit.ts'

type Library = { readonly connectClient: typeof connectClient }

const connect = (library: Library, { simulation, cluster }: StepsScene): Client =>
  library.connectClient({ ...simulation.process('older').world, asyncContext }, { endpoints: cluster.endpoints })

function alternate(library: Library): void {
  for (const first of [0, 1])
    stepsTest(`take every other turn of a run, from turn ${first}`, async (scene) => {
      const { client, clients, queue, warnings, ran, note, work, push, send, reaches, result } = scene
      const older = connect(library, scene)
      const keys = new Set<string>()
      const handlerOn =
        (own: Client): Handler =>
        async (job) => {
          await Promise.race([job.sleep('deadline', '9d'), Promise.all([note(job, 'one'), note(job, 'two')])])
          await job.step('broken', (step) => step.fail('no', { final: true })).catch(async () => note(job, 'refund'))
          await job.sleep('nap', '1d')
          await job.step('flaky', (step) => (keys.add(step.idempotencyKey) && step.attempt > 1) || step.fail('busy'), {
            backoff: '1h',
          })
          const event = await job.waitFor('event', async (tx) => tx.get(own.with({}), 'data/event'), { timeout: '1d' })
          return [event, await job.map('all', own.queue('children'), [1])]
        }
      const promote = async (): Promise<unknown> => queue.promote('a')
      const finishChild = async (): Promise<unknown> => (await client.queue('children').take()).completeWith('done')
      for (const [turn, act] of [push, promote, promote, async () => send(7), finishChild].entries()) {
        const own = turn % 2 === first ? older : clients[0]
        await act()
        const worker = work(handlerOn(own), {}, own)
        await reaches(act === finishChild ? undefined : 'delayed')
        await worker.stop()
      }
      assert.deepEqual(
        [await result(), ran, keys.size, warnings],
        [[7, [{ result: 'done' }]], ['one', 'two', 'refund'], 1, []],
      )
      older.close()
    })
}

function resumeLate(library: Library): void {
  stepsTest('leave a run that resumes behind a backlog, with its keys and a new onTimeout', async (scene) => {
    const { queue, data, simulation, ran, warnings, work, push, send, reaches, result } = scene
    const older = connect(library, scene)
    const handlerOn =
      (own: Client): Handler =>
      async (job) => {
        const charge = async (name: string): Promise<unknown> =>
          job.step(name, async (step) => simulation.sleep(50).then(() => ran.push(step.idempotencyKey.split('/'))))
        const read = (key: string) => async (tx: Tx) => tx.get(own.with({}), key)
        const closing = own === older ? {} : { onTimeout: (tx: Tx) => tx.do(data.op.put('review', 'closed')) }
        await charge('reserve')
        await Promise.all([
          job.waitFor('event', read('data/event'), { timeout: '1d' }).then(async () => charge('ship')),
          job.waitFor('review', read('data/review'), { timeout: '30s', ...closing }),
          job.sleep('deadline', '60s').then(async () => job.step('report', () => ran.length)),
        ])
      }
    const first = work(handlerOn(older), {}, older)
    await push()
    await reaches('delayed')
    await first.stop()
    await send(7)
    await simulation.sleep(100_000)
    // The prefix of the key that the older worker has used.
    const [[run]] = ran as [[string]]
    await queue.configure({ keepDone: '1h' })
    work(handlerOn(scene.clients[0]))
    await result()
    const steps = (await queue.get('a'))?.steps?.map(({ name }) => name)
    assert.deepEqual(ran, [
      [run, 'reserve'],
      [run, 'ship'],
    ])
    assert.deepEqual(
      [steps?.slice(-2), (await data.get('review'))?.value, warnings],
      [['ship', 'report'], 'closed', []],
    )
    older.close()
  })
}

void describe(`workers of ${PREVIOUS.version}`, { skip: missing(PREVIOUS.commit) }, async () => {
  const library = (await import(olderModule(PREVIOUS.commit, 'client/index.js'))) as Library
  alternate(library)
  resumeLate(library)

  stepsTest('give each round of a job new keys, whichever worker has continued it', async (scene) => {
    const { queue, clients, ran, until } = scene
    const older = connect(library, scene)
    for (const options of [{}, { id: 'custom' }]) {
      const id = await queue.push('same', options)
      for (const own of [clients[0], older, clients[0], clients[0], older, older, clients[0]]) {
        const before = ran.length
        const worker = own.queue('q').work(async (job) => {
          await job.step('charge', (step) => void ran.push(step.idempotencyKey))
          void worker.stop()
          return job.continue('same')
        })
        await until(() => ran.length > before)
        await worker.stop()
      }
      await queue.cancel(id)
    }
    assert.deepEqual([ran.length, new Set(ran).size], [14, 14])
    older.close()
  })
})
