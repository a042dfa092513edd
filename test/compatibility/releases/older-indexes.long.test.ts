/** Releases without indexes: their clients write under one, in the simulator, and their store sets the cost of a write. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { connectClient } from '../../../src/client/index.ts'
import { deskOf, fill, keysOf, type Ticket } from '../../../src/client/keys/indexes/tickets.testkit.ts'
import { clusterTest } from '../../../src/client/simulated.testkit.ts'
import { spaceId } from '../../../src/platform/base/index.ts'
import { openStore } from '../../../src/storage/mvcc/index.ts'
import { deleteOp, putOp, txnRequest } from '../../support/mvcc-requests.ts'
import { createOrderedEngine } from '../../support/ordered-engine.ts'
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

/** The calls of the engine that an insert, a change and a deletion of 100 records make. */
function engineCallsOf(open: typeof openStore): readonly number[] {
  let calls = 0
  const counting = <T extends object>(target: T): T =>
    new Proxy(target, {
      get(...access) {
        calls++
        return Reflect.get(...access) as unknown
      },
    })
  const engine = createOrderedEngine()
  const store = open(counting(engine), spaceId(1))
  const put = (key: string) => putOp(key, '{"status":"open"}')
  return [put, put, (key: string) => deleteOp(key)].map((operationOf) => {
    calls = 0
    for (let n = 0; n < 100; n++) {
      const request = txnRequest([], [operationOf(`t/${n}`)])
      assert.ok(store.applySlice({ type: 'txn', request }, { writer: counting(engine.writer), left: Infinity })?.ok)
    }
    return calls
  })
}

const LAST = (RELEASES.find(({ version }) => version === '0.9.0') ?? assert.fail()).commit

test('a space without indexes calls the engine no more often than in 0.9.0', { skip: missing(LAST) }, async (t) => {
  const url = pathToFileURL(join(dirname(buildOlder(LAST)), '..', 'storage', 'mvcc', 'index.js')).href
  const older = (await import(url)) as { readonly openStore: typeof openStore }
  const [now, before] = [engineCallsOf(openStore), engineCallsOf(older.openStore)]
  t.diagnostic(`${now.join()} calls, and ${before.join()} in 0.9.0`)
  assert.ok(now.every((calls, i) => calls <= (before[i] ?? 0)))
})
