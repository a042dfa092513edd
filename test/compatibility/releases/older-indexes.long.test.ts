/**
 * Releases without indexes: their clients write under one, in the simulator, and their store sets the cost of a write.
 * The indexes and clients of 0.10.0 answer throughout a rolling upgrade of real servers.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import type { connectClient } from '../../../src/client/index.ts'
import { deskOf, fill, keysOf, type Ticket } from '../../../src/client/keys/indexes/tickets.testkit.ts'
import { clusterTest } from '../../../src/client/simulated.testkit.ts'
import * as current from '../../../src/index.ts'
import { spaceId } from '../../../src/platform/base/index.ts'
import { openStore } from '../../../src/storage/mvcc/index.ts'
import { deleteOp, putOp, txnRequest } from '../../support/mvcc-requests.ts'
import { createOrderedEngine } from '../../support/ordered-engine.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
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

const FIRST_WITH_INDEXES = (RELEASES.find(({ version }) => version === '0.10.0') ?? assert.fail()).commit
const MAIL = z.object({ tenant: z.string(), subject: z.string(), folder: z.string().default('inbox') })
const LONG_SUBJECT = '件'.repeat(700)

/** The same program for both releases. Only the current one adds the schema's default to the index. */
function mailsOf({ Skein, codecs }: typeof current, endpoints: readonly string[]) {
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  const mails = client.with({ prefix: 'm/', codec: codecs.json(MAIL) })
  const inbox = mails.index(['tenant', 'folder', 'subject']).where({ tenant: 'acme', folder: 'inbox' })
  const notes = client.with({ prefix: 'n/' }).index(['subject'])
  /** Each mail's subject is the number of those before it. */
  const add = async (): Promise<void> =>
    client.transact(async (tx) => {
      const subject = `${await tx.count(inbox)}`.padStart(4, '0')
      tx.do(mails.op.put(subject, { tenant: 'acme', subject, folder: 'inbox' }))
    })
  return { client, mails, inbox, notes, add }
}

async function until(isDone: () => Promise<boolean>): Promise<void> {
  for (const endMs = Date.now() + 60_000; !(await isDone()); await pause(50))
    assert.ok(Date.now() < endMs, String(isDone))
}

test(
  'indexes and clients of 0.10.0 answer during and after an upgrade',
  { skip: missing(FIRST_WITH_INDEXES) },
  async (t) => {
    const program = buildOlder(FIRST_WITH_INDEXES)
    const library = (await import(pathToFileURL(join(dirname(program), '..', 'index.js')).href)) as typeof current
    const servers = await serverProcesses(3)
    t.after(async () => servers.close())
    for (const i of [0, 1, 2]) servers.start(i, { program })
    for (const i of [0, 1, 2]) await servers.healthy(i)
    const [older, newer] = [mailsOf(library, servers.endpoints), mailsOf(current, servers.endpoints)]
    t.after(() => [older, newer].forEach(({ client }) => client.close()))
    let added = 0
    const assertAnswers = async (): Promise<void> => {
      for (const { add } of [older, newer]) await add().then(() => added++)
      for (const { inbox } of [older, newer]) assert.equal((await inbox.page({ count: true })).count, added)
    }
    const assertNotUpgraded = async (): Promise<void> => {
      await assertAnswers()
      await assert.rejects(newer.mails.index([current.lower('tenant')]).build(), {
        code: 'unimplemented',
        message: /0\.11\.0/,
      })
      await assert.rejects(
        newer.mails.put('long', { tenant: 'b', subject: LONG_SUBJECT, folder: 'inbox' }),
        /does not fit/,
      )
      await assert.rejects(newer.notes.build(), { code: 'index-unavailable' })
    }
    await older.client.put('m/text', 'no JSON')
    await older.client.put('n/long', JSON.stringify({ subject: LONG_SUBJECT }))
    await assertNotUpgraded()
    for (const i of [0, 1, 2]) {
      await servers.stop(i)
      servers.start(i)
      await servers.healthy(i)
      await assertNotUpgraded()
    }

    await until(async () =>
      newer.client.maintenance.finishUpgrade().then(
        () => true,
        () => false,
      ),
    )
    await assertAnswers()
    await until(async () => (await newer.client.indexes()).every(({ oddRecords }) => oddRecords !== undefined))
    for (const { notes } of [older, newer]) assert.equal((await notes.where().first())?.key, 'long')
    await older.client.put('m/long', JSON.stringify({ tenant: 'b', subject: LONG_SUBJECT, folder: 'inbox' }))
    await newer.mails.index(['tenant', 'folder', 'subject']).build()
    await assertAnswers()
    // A new process of the older release audits the index from its start.
    const restarted = mailsOf(library, servers.endpoints)
    t.after(() => restarted.client.close())
    assert.equal(await restarted.inbox.count(), added)
    const listed = await newer.client.indexes({ prefix: 'm/' })
    assert.deepEqual(
      listed.map(({ fields, oddRecords, unreadableRecords }) => [fields[1], oddRecords, unreadableRecords]),
      [
        ['folder', 1, 1],
        ['folder[default="inbox"]', 1, 1],
      ],
    )
    assert.deepEqual(
      (await older.client.indexes()).map(({ state }) => state),
      ['ready', 'ready'],
    )
  },
)
