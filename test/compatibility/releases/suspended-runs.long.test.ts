/** A run that a worker of 0.9.0 has suspended resumes on a current one, and the other way round. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { Client, connectClient } from '../../../src/client/index.ts'
import { stepsTest, type Handler } from '../../../src/client/queue/steps/steps.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.9.0') ?? assert.fail()

void describe('workers of 0.9.0', { skip: missing(commit) }, async () => {
  const url = pathToFileURL(join(dirname(buildOlder(commit)), '..', 'client', 'index.js')).href
  const library = (await import(url)) as { readonly connectClient: typeof connectClient }

  for (const first of [0, 1])
    stepsTest(`take every other turn of a run, from turn ${first}`, async (scene) => {
      const { client, clients, cluster, simulation, queue, warnings, ran, note, work, push, send, reaches, result } =
        scene
      const older = library.connectClient(simulation.process('older').world, { endpoints: cluster.endpoints })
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
})
