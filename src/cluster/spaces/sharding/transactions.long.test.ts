/** Transactions and reads across shards in a simulated cluster, through the client and step by step. */
import assert from 'node:assert/strict'
import { connectClient, type Client, type ShardedSpace } from '../../../client/index.ts'
import { httpGet, type HttpReply } from '../../../lab/http-get.ts'
import type { SkeinError } from '../../../platform/base/index.ts'
import type { EntryId, StepOutcome } from '../../../protocol/wire/index.ts'
import type { TxnRequest } from '../../../protocol/etcd/index.ts'
import { clusterTest, type ClusterTest } from '../../member/scenario.testkit.ts'
import { bank, splitAt, SPACE, type Bank } from './cross-shard.testkit.ts'

const ACROSS = { acrossPartitions: true } as const
const ACCOUNTS = ['ann/balance', 'zoe/balance'] as const
/** Longer than a primary waits for a commit. */
const ABORT_MS = 7_000

const balances = async (space: ShardedSpace): Promise<string> =>
  (await space.getMany(ACCOUNTS, { ...ACROSS, timeoutMs: 20_000 })).map((entry) => entry?.value).join(' ')

const putOf = ({ op }: ShardedSpace, key: string, value: string): TxnRequest => ({
  compare: [],
  success: [op.put(key, value).request],
  failure: [],
})

const idOf = (outcome: StepOutcome): EntryId => (outcome.type === 'locked' ? outcome.id : assert.fail(outcome.type))

/** Takes a transfer of 60 up to its commit. */
async function prepared({ space, step }: Bank): Promise<{ readonly txn: EntryId; readonly votes: readonly EntryId[] }> {
  const txn = idOf(await step(0, { type: 'begin', request: putOf(space, 'ann/balance', '40') }))
  const vote = idOf(await step(1, { type: 'prepare', txn, request: putOf(space, 'zoe/balance', '160') }))
  return { txn, votes: [vote] }
}

async function transfer(space: ShardedSpace, from: string, to: string): Promise<boolean> {
  const [payer, payee] = await Promise.all([space.get(from), space.get(to)])
  const { op, when } = space
  const { succeeded } = await space
    .txn(ACROSS)
    .if(when(from).unchangedSince(payer), when(to).unchangedSince(payee))
    .do(op.put(from, String(Number(payer?.value) - 1)), op.put(to, String(Number(payee?.value) + 1)))
    .commit()
  return succeeded
}

const newClient = (it: ClusterTest, name: string, more: Partial<Parameters<typeof connectClient>[1]> = {}): Client =>
  connectClient(it.simulation.process(name).world, { endpoints: it.cluster.endpoints, ...more })

async function scrapeAll({ simulation, cluster }: ClusterTest): Promise<string> {
  const { world } = simulation.process('scraper')
  const scrape = async (address: string): Promise<HttpReply | undefined> =>
    simulation.call((done) => httpGet(world, address, '/metrics', done))
  const replies = await Promise.all(cluster.servers.map(async ({ address }) => scrape(address)))
  return replies.map((reply) => reply?.body).join('\n')
}

clusterTest('a transaction across shards writes all its keys, or none', {}, async (it) => {
  const { space } = await bank(it)
  const { op, when } = space
  const writes = [op.put('ann/balance', '40'), op.delete('zoe/balance'), op.delete('zoe/none')] as const
  for (const key of ACCOUNTS) {
    const refused = await space
      .txn(ACROSS)
      .if(when(key).missing())
      .do(...writes)
      .commit()
    assert.deepEqual([refused.succeeded, refused.results], [false, []])
    assert.equal(await balances(space), '100 100')
  }
  const { results } = await space
    .txn(ACROSS)
    .if(when('max/balance').missing())
    .do(...writes)
    .commit()
  assert.deepEqual(results, [{ previous: undefined }, { deleted: 1, previous: [] }, { deleted: 0, previous: [] }])
  assert.equal(await balances(space), '40 ')

  const sameShard = await space.txn(ACROSS).do(op.put('ann/x', '1'), op.put('bob/x', '2')).commit()
  assert.ok(sameShard.succeeded)
  const found = await space.with<number>({}).getMany(['bob/x', 'eve/x', 'ann/x', 'bob/x'], ACROSS)
  assert.deepEqual(
    found.map((entry) => entry?.value),
    [2, undefined, 1, 2],
  )
  assert.deepEqual(await space.getMany([], ACROSS), [])
})

clusterTest('a transaction past the limits is refused, and changes nothing', {}, async (it) => {
  const { space } = await bank(it)
  const { op, when } = space
  const base = space.txn(ACROSS)
  const debit = op.put('ann/balance', '0')
  const puts = (count: number, keyOf: (n: number) => string) =>
    Array.from({ length: count }, (_, n) => op.put(keyOf(n), ''))
  const refused = [
    [space.txn().do(debit, op.put('zoe/a', '')), { code: 'folders-apart', hint: /acrossPartitions/ }],
    [space.txn(ACROSS), /at least one key/],
    [base.do(debit).else(debit), /no else/],
    [base.do(debit, op.get('zoe/a')), /only op.put and op.delete/],
    [base.do(debit, op.put('zoe/a', '', { previous: true })), /only op.put and op.delete/],
    [base.do(debit, op.put('zoe/a', '', { ttlSeconds: 5 })), { code: 'space-kind' }],
    [base.do(debit, op.deleteRange({ prefix: 'zoe/' })), /not ranges/],
    [base.do(debit, op.put('zoe/a', ''), op.delete('zoe/a')), /twice/],
    [base.do(debit, ...puts(128, (n) => `zoe/${n}`)), /128 keys, not 129/],
    [base.do(debit, ...puts(16, (n) => `z${n}/a`)), /16 partition keys, not 17/],
    [base.do(debit, op.put('zoe/a', 'x'.repeat(1_048_576))), { code: 'request-too-large' }],
    [base.do(debit, op.put(`zoe/${'x'.repeat(5_000)}`, '')), { code: 'invalid-request' }],
  ] as const
  for (const [txn, expected] of refused) await assert.rejects(txn.commit(), expected)
  assert.equal(await balances(space), '100 100')

  const tooLong = `zoe/${'x'.repeat(5_000)}`
  const atLimits = base.if(when(tooLong).missing()).do(op.delete(tooLong), ...puts(127, (n) => `a${n % 15}/${n}`))
  assert.ok((await atLimits.commit()).succeeded)
})

clusterTest('a client that dies before its commit leaves nothing behind, and after it everything', {}, async (it) => {
  const accounts = await bank(it)
  const { space, step } = accounts
  const late = await prepared(accounts)
  await assert.rejects(space.get('zoe/balance', { timeoutMs: 1_000 }), { code: /^(timed-out|transfer-in-progress)$/ })
  assert.equal((await scrapeAll(it)).match(/^skein_space_oldest_intent_seconds\{/gm)?.length, 2)
  assert.equal(await balances(space), '100 100')
  assert.equal((await step(0, { type: 'commit', ...late })).type, 'conflict')

  await step(0, { type: 'commit', ...(await prepared(accounts)) })
  assert.equal((await space.get('zoe/balance'))?.value, '160')
  assert.equal(await balances(space), '40 160')
})

clusterTest('a transaction whose keys stay locked until its deadline is contended', {}, async (it) => {
  const accounts = await bank(it)
  const { space, step } = accounts
  for (let timeoutMs = 100; timeoutMs < 700; timeoutMs += 75) {
    const pending = await prepared(accounts)
    for (const payer of ['ann', 'bob']) {
      const txn = space.txn(ACROSS).do(space.op.put(`${payer}/balance`, '0'), space.op.put('zoe/balance', '0'))
      await assert.rejects(txn.commit({ timeoutMs }), { code: 'contended' })
    }
    await step(0, { type: 'abort', ...pending })
  }
})

for (const by of ['signal', 'deadline'] as const)
  clusterTest(`a transaction that its ${by} ends at any step frees its keys at once`, {}, async (it) => {
    const { space } = await bank(it)
    const txn = space.txn(ACROSS).do(...ACCOUNTS.map((key) => space.op.put(key, '0')))
    await txn.commit()
    const codes: string[] = []
    for (let afterMs = 1; codes.at(-1) !== 'committed'; afterMs += 0.5) {
      const stop = new AbortController()
      it.simulation.at(it.simulation.nowMs + afterMs, () => stop.abort())
      const options = by === 'signal' ? { signal: stop.signal } : { timeoutMs: afterMs }
      const code = await txn.commit(options).then(
        () => 'committed',
        (error: SkeinError) => error.code,
      )
      codes.push(code)
      await it.simulation.sleep(100)
      for (const key of ACCOUNTS) await space.put(key, '100', { timeoutMs: 300 })
    }
    assert.equal(codes[0], by === 'signal' ? 'cancelled' : 'unreachable')
  })

clusterTest('a repeated begin or prepare does not write twice', {}, async (it) => {
  const accounts = await bank(it)
  const { space, step } = accounts
  const first = await prepared(accounts)
  await step(0, { type: 'commit', ...first })
  await space.put('zoe/balance', 'newer')
  await step(0, { type: 'begin', request: putOf(space, 'ann/balance', 'again') })
  await step(1, { type: 'prepare', txn: first.txn, request: putOf(space, 'zoe/balance', '160') })
  assert.equal((await step(0, { type: 'commit', ...first })).type, 'conflict')
  assert.equal(await balances(space), '40 newer')
})

clusterTest('no write overtakes a secondary’s intent in its partition key', {}, async (it) => {
  const accounts = await bank(it)
  const { space, step } = accounts
  const pending = await prepared(accounts)
  const other = idOf(await step(0, { type: 'begin', request: putOf(space, 'bob/a', '') }))
  assert.equal((await step(1, { type: 'prepare', txn: other, request: putOf(space, 'zoe/a', '') })).type, 'conflict')
  assert.equal((await step(1, { type: 'begin', request: putOf(space, 'zoe/a', '') })).type, 'conflict')
  // Neither another partition key nor the primary's is locked.
  await Promise.all(['zed/a', 'ann/a'].map(async (key) => space.put(key, '')))
  const receipt = space.put('zoe/receipt', '')
  await it.simulation.sleep(100)
  await step(0, { type: 'commit', ...pending })
  const [{ revision }, balance] = [await receipt, await space.get('zoe/balance')]
  assert.ok(balance?.value !== '100' && (balance?.modRevision ?? Infinity) < revision)
})

clusterTest('a split waits for the intents on its keys', {}, async (it) => {
  const accounts = await bank(it)
  const { client, space, step } = accounts
  const pending = await prepared(accounts)
  const split = splitAt(it, client, 'x/')
  await it.simulation.sleep(2_000)
  await step(0, { type: 'commit', ...pending })
  await split
  assert.equal(await balances(space), '40 160')
  assert.ok(await transfer(space, ...ACCOUNTS))
})

clusterTest('intents survive a restart of all servers', {}, async (it) => {
  const accounts = await bank(it)
  const pending = await prepared(accounts)
  await it.simulation.sleep(1_000)
  for (const server of it.cluster.servers) server.crash()
  await it.simulation.sleep(100)
  for (const server of it.cluster.servers) server.start()
  await it.leader()
  await accounts.space.put('bob/x', '', { timeoutMs: 20_000 })
  assert.equal((await accounts.step(0, { type: 'commit', ...pending })).type, 'done')
  assert.equal(await balances(accounts.space), '40 160')
})

clusterTest('getMany notices a key that was created and deleted between its rounds', {}, async (it) => {
  const { space } = await bank(it)
  const { op } = space
  const process = it.simulation.process('reader')
  let [reads, validations] = [0, 0]
  const meanwhile = async (): Promise<void> => {
    await space.txn().do(op.put('zoe/ticket', '')).commit()
    await space.delete('zoe/ticket')
  }
  const reader = newClient(it, 'reader', {
    onCall({ method }) {
      if (method === 'KV/Txn' && ++reads === 2) void meanwhile().finally(process.pause())
      if (method.endsWith('Query')) validations++
    },
  })
  await reader.space(SPACE, { kind: 'sharded' }).getMany(['ann/ticket', 'zoe/ticket'], ACROSS)
  assert.deepEqual([reads, validations], [4, 4])
  reader.close()
})

clusterTest(
  'a full shard takes a transfer, and refuses one that grows it',
  { server: { quotaBytes: 200_000 } },
  async (it) => {
    const { space } = await bank(it)
    const { op } = space
    const fill = async (): Promise<never> => {
      for (let n = 0; ; n++) await space.put(`zoe/${n}`, 'x'.repeat(n < 30 ? 5_000 : 200), { timeoutMs: 5_000 })
    }
    await assert.rejects(fill(), { code: /^(folder|part)-full$/ })
    const growing = space.txn(ACROSS).do(op.put('ann/balance', '0'), op.put('zoe/large', 'x'.repeat(5_000)))
    await assert.rejects(growing.commit(), { code: /^(folder|part)-full$/ })
    await space
      .txn(ACROSS)
      .do(op.put('ann/balance', '40'), op.delete('zoe/0'), op.put('zoe/new', 'x'.repeat(4_000)))
      .commit()
    assert.equal(await balances(space), '40 100')
  },
)

clusterTest('fifty clients on ten accounts all make progress', {}, async (it) => {
  const { space } = await bank(it)
  const keys = Array.from({ length: 10 }, (_, n) => `${n < 5 ? 'a' : 'z'}${n}/balance`)
  await space
    .txn(ACROSS)
    .do(...keys.map((key) => space.op.put(key, '0')))
    .commit()
  const work = async (n: number): Promise<void> => {
    const pair = [keys[n % 5] ?? '', keys[5 + (Math.floor(n / 5) % 5)] ?? '']
    const [from = '', to = ''] = n % 2 === 0 ? pair : pair.toReversed()
    while (!(await transfer(space, from, to)));
  }
  await Promise.all(Array.from({ length: 50 }, async (_, n) => work(n)))
  const entries = await space.getMany(keys, ACROSS)
  assert.equal(
    entries.reduce((sum, entry) => sum + Number(entry?.value), 0),
    0,
  )
  assert.equal(
    entries.reduce((sum, entry) => sum + (entry?.version ?? 0), 0),
    10 + 50 * 2,
  )
})

clusterTest('a transaction across shards needs write permission, and a read does not', {}, async (it) => {
  const { client, step, space: asRoot } = await bank(it)
  await assert.rejects(step(1, { type: 'resolve', resolutions: [] }), { code: 'permission-denied' })
  const pending = await prepared({ client, space: asRoot, step })

  for (const name of ['root', 'reader', 'writer']) await client.users.add(name, 'secret')
  await client.users.grant('root', 'root')
  await client.spaces.allow(SPACE, 'reader', 'read')
  await client.spaces.allow(SPACE, 'writer', 'readwrite')
  await client.users.enable()
  await assert.rejects(step(0, { type: 'commit', ...pending }))
  await it.simulation.sleep(ABORT_MS)
  const [reader, writer] = ['reader', 'writer'].map((user) =>
    newClient(it, user, { auth: { username: user, password: 'secret' } }),
  )
  const spaceOf = (own: Client | undefined): ShardedSpace => own?.space(SPACE, { kind: 'sharded' }) ?? assert.fail()
  await assert.rejects(transfer(spaceOf(reader), ...ACCOUNTS), { code: 'permission-denied' })
  assert.ok(await transfer(spaceOf(writer), ...ACCOUNTS))
  assert.equal(await balances(spaceOf(reader)), '99 101')
  for (const own of [reader, writer]) own?.close()
  it.cluster.access = { auth: { username: 'root', password: 'secret' } }
})
