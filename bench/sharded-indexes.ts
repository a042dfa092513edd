/**
 * `npm run bench -- sharded-indexes [RECORDS]`: the CPU time of a page, the server's plus the client's, in a space of one
 * shard and in one of 100, each on a server of its own. The aim: a page within one partition key costs the same in both.
 */
import assert from 'node:assert/strict'
import { Skein, type Query } from '../src/index.ts'
import { cpuMs, startSkein } from './cluster.ts'
import { spentMs } from './cpu-usage.ts'
import { medianOf } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { shown } from './performance/section.ts'

const TENANTS = 100
const PAGE_SIZE = 50
const LOAD_BATCH = 100
const IN_FLIGHT = 8
const FIELDS = ['status', 'createdMs'] as const

type Ticket = { status: string; createdMs: number; note: string }

const tenantOf = (n: number): string => `${100 + (n % TENANTS)}/`

export async function benchShardedIndexes(records: number, isSmoke: boolean): Promise<void> {
  const table = [['CPU time of a page in ms', 'within one partition key', 'across all']]
  for (const shards of [1, isSmoke ? 4 : TENANTS]) table.push(await rowOf(shards, records, isSmoke))
  console.log(tableOf(table))
}

async function rowOf(shards: number, records: number, isSmoke: boolean): Promise<string[]> {
  const cluster = await startSkein(1)
  try {
    await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
    const splits = Array.from({ length: shards - 1 }, (_, at) => tenantOf(((at + 1) * TENANTS) / shards))
    await client.spaces.createSharded('desk', { splits })
    const desk = client.space('desk', { kind: 'sharded' }).with<Ticket>({})
    const each = Math.ceil(records / TENANTS)
    for (let tenant = 0; tenant < TENANTS; tenant++) {
      const puts = Array.from({ length: each }, (_, n) =>
        desk.op.put(`${tenantOf(tenant)}t/${n}`, {
          status: 'open',
          createdMs: n * TENANTS + tenant,
          note: 'x'.repeat(150),
        }),
      )
      for (let at = 0; at < each; at += LOAD_BATCH)
        await desk
          .txn()
          .do(...puts.slice(at, at + LOAD_BATCH))
          .commit()
    }
    const ofTenant = (n: number) => desk.with({ prefix: `${tenantOf(n)}t/`, perPartition: true }).index(FIELDS)
    const ofAll = desk.index(FIELDS, { under: 't/' })
    await Promise.all([ofTenant(0).build(), ofAll.build()])
    const serverMs = (): number => cpuMs(cluster)
    const measure = async (calls: number, queryOf: (n: number) => Query<Ticket>): Promise<string> =>
      shown(await cpuMsOfPage(serverMs, isSmoke ? IN_FLIGHT : calls, Math.min(each, PAGE_SIZE), queryOf))
    return [
      `${shards} ${shards === 1 ? 'shard' : 'shards'}`,
      await measure(800, (n) => ofTenant(n).where({ status: 'open' })),
      await measure(shards === 1 ? 800 : 40, () => ofAll.where({ status: 'open' })),
    ]
  } finally {
    await cluster.stop()
  }
}

/** The median of five rounds, so that the first one warms up. */
async function cpuMsOfPage(
  serverMs: () => number,
  calls: number,
  limit: number,
  queryOf: (n: number) => Query<Ticket>,
): Promise<number> {
  const totalMs = (): number => serverMs() + spentMs(process.pid)
  const rounds: number[] = []
  for (let round = 0; round < 5; round++) {
    const startMs = totalMs()
    let next = 0
    const work = async (): Promise<void> => {
      while (next < calls) assert.equal((await queryOf(next++).page({ limit })).entries.length, limit)
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, work))
    rounds.push((totalMs() - startMs) / calls)
  }
  return medianOf(rounds)
}
