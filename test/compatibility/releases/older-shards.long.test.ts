/** A client of 0.6.0 knows nothing of intents and holds. It must wait for them, and lose no update. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Client, codecs, type ShardedSpace, Skein } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.6.0') ?? assert.fail()
const ACCOUNTS = ['ann/balance', 'zoe/balance'] as const
const TRANSFERS = 30

const bankOf = (client: Client): ShardedSpace<number> =>
  client.space('bank', { kind: 'wide' }).with({ codec: codecs.json<number>() })

/** Moves 1 from Ann to Zoe. */
async function transfer(bank: ShardedSpace<number>): Promise<void> {
  const [from, to] = ACCOUNTS
  for (;;) {
    const [payer, payee] = await Promise.all([bank.get(from), bank.get(to)])
    const { succeeded } = await bank
      .txn({ acrossPartitions: true })
      .if(bank.when(from).unchangedSince(payer), bank.when(to).unchangedSince(payee))
      .do(bank.op.put(from, (payer?.value ?? 0) - 1), bank.op.put(to, (payee?.value ?? 0) + 1))
      .commit()
    if (succeeded) return
  }
}

test('a client of 0.6.0 reads and writes beside transfers and snapshots', { skip: missing(commit) }, async (t) => {
  const library = join(dirname(buildOlder(commit)), '..', 'index.js')
  const older = (await import(pathToFileURL(library).href)) as { readonly Skein: typeof Skein }
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const options = { endpoints: cluster.endpoints, timeoutMs: 60_000 }
  const clients = [Skein.connect(options), older.Skein.connect(options)] as const
  t.after(() => {
    for (const client of clients) client.close()
  })
  await clients[0].spaces.createSharded('bank', { splits: ['n'] })
  const [ours, theirs] = [bankOf(clients[0]), bankOf(clients[1])]
  for (const key of ACCOUNTS) await theirs.put(key, 0)

  const checkSnapshot = async (): Promise<void> => {
    const snapshot = await ours.snapshot()
    const entries = await snapshot.scan().all()
    await snapshot.close()
    const [ann = 0, zoe = 0] = entries.map(({ value }) => value)
    assert.equal(ann + (zoe % 1_000), 0, `a snapshot has ${ann} and ${zoe}`)
  }
  for (let round = 1; round <= TRANSFERS; round++) {
    const transferAndRead = async (): Promise<void> => {
      await transfer(ours)
      // The commit is acknowledged before Zoe's shard has applied it.
      assert.equal(((await theirs.get('zoe/balance'))?.value ?? 0) % 1_000, round)
    }
    const deposit = async (): Promise<void> => {
      for (let n = 0; n < round % 4; n++) await theirs.get('ann/balance')
      await theirs.update('zoe/balance', (balance = 0) => balance + 1_000)
    }
    await Promise.all([transferAndRead(), deposit(), round % 3 === 0 && checkSnapshot()])
  }
  assert.deepEqual(
    (await theirs.scan().all()).map(({ value }) => value),
    [-TRANSFERS, TRANSFERS * 1_001],
  )
})
