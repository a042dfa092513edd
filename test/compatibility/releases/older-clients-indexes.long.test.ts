/** Clients of releases without indexes write under one. They run in the simulator, to skip the wait for an expiry. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { connectClient } from '../../../src/client/index.ts'
import { deskOf, fill, keysOf, type Ticket } from '../../../src/client/keys/indexes/tickets.testkit.ts'
import { clusterTest } from '../../../src/client/simulated.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

for (const { version, commit } of RELEASES.filter((release) => ['0.8.0', '0.9.0'].includes(release.version)))
  void describe(`a client of ${version}`, { skip: missing(commit) }, async () => {
    const url = pathToFileURL(join(dirname(buildOlder(commit)), '..', 'client', 'index.js')).href
    const library = (await import(url)) as { readonly connectClient: typeof connectClient }

    clusterTest('keeps an index and its live query right', async ({ clients: [ann], simulation, cluster }) => {
      const older = library.connectClient(simulation.process('older').world, { endpoints: cluster.endpoints })
      const tickets = older.with<Ticket>({ prefix: 't/' })
      const { open } = deskOf(ann)
      const live = open.follow()
      await live.ready
      const assertOpen = async (keys: string): Promise<void> => {
        assert.equal(keysOf(await open.page()), keys)
        await simulation.sleep(1_000)
        assert.equal(keysOf(live.current), keys)
      }
      await fill(older, 4)
      const { revision } = await open.page()
      await tickets.update('1', (ticket) => ticket && { ...ticket, status: 'open' })
      await tickets.delete('0')
      await tickets.put('brief', { status: 'open', n: 9 }, { ttlSeconds: 5 })
      await assertOpen('1,2,brief')

      const queue = older.queue<number>('q')
      await queue.push(-1)
      const job = await queue.take()
      await job.complete(tickets.op.put('job', { status: 'open', n: job.value }))
      await simulation.sleep(15_000)
      await assertOpen('job,1,2')
      await tickets.deleteRange({})
      await assertOpen('')
      await older.undo({ prefix: 't/', revision })
      await assertOpen('0,2')
      older.close()
    })
  })
