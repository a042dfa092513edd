/** Calls within one shard, against another build of Skein: the price that they pay for transactions across shards. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { ShardedSpace } from '../../src/client/index.ts'
import { Skein } from '../../src/index.ts'
import type { Library } from '../applications/skein-side.ts'
import { buildName, cpuMs, startSkein, type Cluster } from '../cluster.ts'
import { inParallel, untilSuccess } from '../operations/row.ts'
import type { Effort, Result, Sample, Section } from './section.ts'
import { CHECKPOINT_WAIT_MS, inTurns, RATE_LEGEND, rateCells, ROUNDS, sample, WRITE_ROUND_MS } from './section.ts'

const IN_FLIGHT = 50
const OWNERS = 1_000
const WARM_UP_MS = 8_000

type Accounts = ShardedSpace<number>
type Side = { readonly cluster: Cluster; readonly accounts: Accounts }
type Call = (accounts: Accounts, owner: string) => Promise<unknown>

const CALLS: Readonly<Record<string, Call>> = {
  puts: async (accounts, owner) => accounts.put(`${owner}/checking`, 1),
  gets: async (accounts, owner) => accounts.get(`${owner}/checking`),
  transactions: async (accounts, owner) =>
    accounts
      .txn()
      .if(accounts.when(`${owner}/closed`).missing())
      .do(accounts.op.put(`${owner}/checking`, 0), accounts.op.put(`${owner}/savings`, 1))
      .commit(),
}

export const shards: Section = { name: 'shards', title: 'Calls within a shard', beside: compareBuilds }

async function compareBuilds(directory: string, effort: Effort): Promise<Result> {
  const name = await buildName(directory)
  const other = (await import(pathToFileURL(join(directory, 'dist/src/index.js')).href)) as Library
  const sides = [
    await open(Skein, await startSkein(3)),
    await open(other.Skein, await startSkein(3, join(directory, 'dist/src/cli/main.js'))),
  ]
  const scale = effort === 'smoke' ? 1 / 50 : 1
  const table = [[RATE_LEGEND, 'Skein', name, 'ratio']]
  for (const [kind, call] of Object.entries(CALLS)) {
    const waitMs = kind === 'gets' ? 0 : CHECKPOINT_WAIT_MS * scale
    await inTurns(sides, 1, async (side) => round(side, call, WARM_UP_MS * scale, waitMs))
    const samples = await inTurns(sides, ROUNDS[effort], async (side) =>
      round(side, call, WRITE_ROUND_MS * scale, waitMs),
    )
    table.push([kind, ...rateCells(samples)])
  }
  return {
    peers: [`Skein ${name}`],
    about: `Two shards, ${IN_FLIGHT} calls in flight, each version's own client.`,
    table,
  }
}

async function open(library: Library['Skein'], cluster: Cluster): Promise<Side> {
  const client = library.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  await untilSuccess(async () => client.spaces.createSharded('bank', { splits: ['n'] }))
  return { cluster, accounts: client.space('bank', { kind: 'sharded' }).with<number>({}) }
}

async function round({ cluster, accounts }: Side, call: Call, durationMs: number, waitMs: number): Promise<Sample> {
  const work = async (): Promise<number> => {
    const endMs = performance.now() + durationMs
    let calls = 0
    await inParallel(IN_FLIGHT, IN_FLIGHT, async () => {
      while (performance.now() < endMs) await call(accounts, `${++calls % 2 === 0 ? 'a' : 'z'}${calls % OWNERS}`)
    })
    return calls
  }
  return sample(() => cpuMs(cluster), waitMs, work)
}
