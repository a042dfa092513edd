/** The previous release's indexes and clients answer throughout a rolling upgrade and its rollback, and its store sets the cost of a write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import * as current from '../../../src/index.ts'
import { spaceId } from '../../../src/platform/base/index.ts'
import { openStore } from '../../../src/storage/mvcc/index.ts'
import { deleteOp, putOp, txnRequest } from '../../support/mvcc-requests.ts'
import { createOrderedEngine } from '../../support/ordered-engine.ts'
import { pause, serverProcesses } from '../../support/processes.testkit.ts'
import { buildOlder, missing, olderModule, PREVIOUS } from './older.testkit.ts'

const { version, commit } = PREVIOUS
const skip = missing(commit)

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

test(`a space without indexes calls the engine no more often than in ${version}`, { skip }, async (t) => {
  const older = (await import(olderModule(commit, 'storage/mvcc/index.js'))) as { readonly openStore: typeof openStore }
  const [now, before] = [engineCallsOf(openStore), engineCallsOf(older.openStore)]
  t.diagnostic(`${now.join()} calls, and ${before.join()} in ${version}`)
  assert.ok(now.every((calls, i) => calls <= (before[i] ?? 0)))
})

const MAIL = z.object({ tenant: z.string(), subject: z.string(), folder: z.string().default('inbox') })

/** The same program for both releases. */
function mailsOf({ Skein, codecs }: typeof current, endpoints: readonly string[]) {
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  const mails = client.with({ prefix: 'm/', codec: codecs.json(MAIL) })
  const inbox = mails.index(['tenant', 'folder', 'subject']).where({ tenant: 'acme', folder: 'inbox' })
  /** Each mail's subject is the number of those before it. */
  const add = async (): Promise<void> =>
    client.transact(async (tx) => {
      const subject = `${await tx.count(inbox)}`.padStart(4, '0')
      tx.do(mails.op.put(subject, { tenant: 'acme', subject, folder: 'inbox' }))
    })
  return { client, inbox, add }
}

async function until(isDone: () => Promise<boolean>): Promise<void> {
  for (const endMs = Date.now() + 60_000; !(await isDone()); await pause(50))
    assert.ok(Date.now() < endMs, String(isDone))
}

test(`indexes and clients of ${version} answer during and after an upgrade`, { skip }, async (t) => {
  const program = buildOlder(commit)
  const library = (await import(olderModule(commit))) as typeof current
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
  await assertAnswers()
  // Until the level rises, the servers keep entries that the previous release can read.
  for (const options of [{}, { program }, {}])
    for (const i of [0, 1, 2]) {
      await servers.stop(i)
      servers.start(i, options)
      await servers.healthy(i)
      await assertAnswers()
    }

  await until(async () =>
    newer.client.maintenance.finishUpgrade().then(
      () => true,
      () => false,
    ),
  )
  await assertAnswers()
  // A new process of the older release audits the index from its start.
  const restarted = mailsOf(library, servers.endpoints)
  t.after(() => restarted.client.close())
  assert.equal(await restarted.inbox.count(), added)
  assert.deepEqual(
    (await older.client.indexes()).map(({ state }) => state),
    ['ready'],
  )
})
