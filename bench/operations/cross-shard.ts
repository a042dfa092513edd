/** Transfers between the shards A to M and N to Z, compared with transfers under one partition key. */
import type { ShardedSpace } from '../../src/client/index.ts'
import { SkeinError } from '../../src/platform/base/index.ts'
import { inParallel, medianOf, pause, untilSuccess, type Row } from './row.ts'

const ACROSS = { acrossPartitions: true } as const
const CLIENTS = 50
const HOT_ACCOUNTS = Array.from({ length: 10 }, (_, n) => `${n % 2 === 0 ? 'a' : 'z'}-hot${n}/balance`)

type Pair = readonly [from: string, to: string]
type Accounts = ShardedSpace<number>

const withinShard = (client: number): Pair => {
  const owner = `${client % 2 === 0 ? 'a' : 'z'}${client}`
  return [`${owner}/checking`, `${owner}/savings`]
}
const acrossShards = (client: number): Pair => [`a${client}/balance`, `z${client}/balance`]
const contended = (client: number): Pair => [HOT_ACCOUNTS[client % 10] ?? '', HOT_ACCOUNTS[(client + 3) % 10] ?? '']

/** Reads both balances and writes them if they are unchanged. */
async function transfer(accounts: Accounts, [from, to]: Pair): Promise<boolean> {
  const [payer, payee] = await Promise.all([accounts.get(from), accounts.get(to)])
  const { op, when } = accounts
  const { succeeded } = await accounts
    .txn(ACROSS)
    .if(when(from).unchangedSince(payer), when(to).unchangedSince(payee))
    .do(op.put(from, (payer?.value ?? 0) - 1), op.put(to, (payee?.value ?? 0) + 1))
    .commit()
  return succeeded
}

/** Resolves with the latencies of each client's successful transfers. */
async function drive(
  accounts: Accounts,
  pairOf: (client: number) => Pair,
  clients: number,
  durationMs: number,
): Promise<readonly number[][]> {
  const latenciesMs = Array.from({ length: clients }, (): number[] => [])
  const endMs = performance.now() + durationMs
  await inParallel(clients, clients, async (client) => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now())
      if (await transfer(accounts, pairOf(client)).catch(asFailed))
        latenciesMs[client]?.push(performance.now() - startMs)
  })
  return latenciesMs
}

function asFailed(error: unknown): false {
  if (!(error instanceof SkeinError)) throw error
  return false
}

export const crossShard: Row = {
  name: 'cross-shard',
  about: 'transfers (two reads and a transaction) within a shard and between two, on three servers',
  limitSeconds: 180,
  hasPeer: false,
  async measure({ start, connect, isSmoke }) {
    const cluster = await start(3)
    const client = connect(cluster)
    await untilSuccess(async () => client.put('ready', ''))
    await untilSuccess(async () => client.spaces.createSharded('bank', { splits: ['n'] }))
    const accounts = client.space('bank', { kind: 'sharded' }).with<number>({})
    await untilSuccess(async () => transfer(accounts, acrossShards(0)))
    const durationMs = isSmoke ? 300 : 4_000
    const latencyMs = async (pairOf: typeof withinShard): Promise<number> =>
      medianOf((await drive(accounts, pairOf, 1, durationMs / 2)).flat())
    const perSecond = async (pairOf: typeof withinShard): Promise<number> =>
      (await drive(accounts, pairOf, CLIENTS, durationMs)).flat().length / (durationMs / 1_000)

    // Warms up the JIT compiler.
    for (const pairOf of [withinShard, acrossShards]) await perSecond(pairOf)
    const [withinRate, acrossRate] = [await perSecond(withinShard), await perSecond(acrossShards)]
    const [withinMs, acrossMs] = [await latencyMs(withinShard), await latencyMs(acrossShards)]
    // Of fifty optimistic transfers on ten accounts, few succeed, so a fair share needs this long to show.
    const hotMs = 8 * durationMs
    const hot = (await drive(accounts, contended, CLIENTS, hotMs)).map(({ length }) => length)

    const killing = pause(durationMs / 4).then(async () => cluster.kill(0))
    await Promise.all([drive(accounts, acrossShards, CLIENTS, durationMs), killing])
    const snapshot = await untilSuccess(async () => accounts.snapshot())
    const total = (await snapshot.scan().all()).reduce((sum, { value }) => sum + value, 0)
    await snapshot.close()
    if (total !== 0) throw new Error(`the balances add up to ${total} after a server was killed`)
    return [
      { what: 'median latency within a shard, ms', value: withinMs, digits: 2 },
      { what: 'median latency between shards, ms', value: acrossMs, digits: 2 },
      { what: 'latency, between / within', value: acrossMs / withinMs, digits: 1, below: 4 },
      { what: `transfers per second within a shard, ${CLIENTS} clients`, value: withinRate },
      { what: `transfers per second between shards, ${CLIENTS} clients`, value: acrossRate },
      { what: 'throughput, within / between', value: withinRate / acrossRate, digits: 1, below: 5 },
      {
        what: 'transfers per second on ten accounts',
        value: hot.reduce((sum, count) => sum + count) / (hotMs / 1_000),
      },
      { what: 'transfers of the median client on ten accounts', value: medianOf(hot) },
      { what: 'transfers of the slowest client on ten accounts', value: Math.min(...hot) },
      {
        what: 'clients without a transfer on ten accounts',
        value: hot.filter((count) => count === 0).length,
        below: 1,
      },
    ]
  },
}
