/** Puts and linearizable gets of random keys, against etcd or another build of Skein. */
import { join } from 'node:path'
import { Skein } from '../../src/index.ts'
import { PUT_REQUEST, RANGE_REQUEST, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../src/protocol/etcd/index.ts'
import { openLoad, type GrpcLoad } from '../grpc-load.ts'
import { keyOf, leaderOf, load } from '../operations/row.ts'
import { buildName, cpuMs, etcdVersion, startEtcd, startSkein, type Cluster } from '../cluster.ts'
import type { Effort, Result, Sample, Section } from './section.ts'
import {
  CHECKPOINT_WAIT_MS,
  inTurns,
  RATE_LEGEND,
  rateCells,
  ROUNDS,
  sample,
  shown,
  WRITE_ROUND_MS,
} from './section.ts'

/** Puts choose from all keys. Gets choose from those that were loaded beforehand, since etcd loads a million slowly. */
const KEYS = 1_000_000
const LOADED_KEYS = 100_000
const VALUE = 'v'.repeat(256)
const READ_ROUND_MS = 800
const SMOKE_ROUND_MS = 200
/** The JIT needs tens of thousands of calls. */
const WARM_UP_MS = { puts: 4_000, gets: 2_000 } as const

type Shape = Pick<GrpcLoad, 'connections' | 'perConnection'>
const HEAVIEST: Shape = { connections: 100, perConnection: 5 }
const SHAPES: readonly Shape[] = [{ connections: 1, perConnection: 1 }, { connections: 10, perConnection: 1 }, HEAVIEST]

type Kind = keyof typeof WARM_UP_MS
type Calls = Pick<GrpcLoad, 'path' | 'message' | 'minResponseBytes'>
export type Side = { readonly cluster: Cluster; readonly leader: string; readonly revision: () => Promise<number> }
type Peer = { readonly name: string; readonly version: string; readonly cluster: Cluster }

export const keys: Section = {
  name: 'keys',
  title: 'Puts and gets',
  measure: async (effort) =>
    compare({ name: 'etcd', version: await etcdVersion(), cluster: await startEtcd(3) }, effort),
  beside: compareBuilds,
}

async function compareBuilds(directory: string, effort: Effort): Promise<Result> {
  const name = await buildName(directory)
  const cluster = await startSkein(3, join(directory, 'dist/src/cli/main.js'))
  return compare({ name, version: `Skein ${name}`, cluster }, effort)
}

async function compare(peer: Peer, effort: Effort): Promise<Result> {
  const isSmoke = effort === 'smoke'
  const count = isSmoke ? LOADED_KEYS / 100 : LOADED_KEYS
  const sides = [await fill(await startSkein(3), count), await fill(peer.cluster, count)]
  const calls = callsOf(count)
  const table = [[RATE_LEGEND, 'Skein', peer.name, 'ratio']]
  for (const kind of ['puts', 'gets'] as const) {
    const round = async (side: Side, shape: Shape, durationMs: number): ReturnType<typeof measure> =>
      measure(side, kind, { ...calls[kind], ...shape, endpoint: side.leader }, isSmoke ? SMOKE_ROUND_MS : durationMs)
    await inTurns(sides, 1, async (side) => round(side, HEAVIEST, WARM_UP_MS[kind]))
    const rows: string[][] = []
    // The heaviest load comes first, so that the lightest, which makes few calls, finds the JIT warm.
    for (const shape of SHAPES.toReversed()) {
      const durationMs = kind === 'puts' ? WRITE_ROUND_MS : READ_ROUND_MS
      const samples = await inTurns(sides, ROUNDS[effort], async (side) => round(side, shape, durationMs))
      const inFlight = shown(shape.connections * shape.perConnection)
      rows.unshift([`${kind}, ${inFlight} in flight`, ...rateCells(samples)])
    }
    table.push(...rows)
  }
  const about = `Equal guarantees: three members, writes fsynced on a quorum, linearizable gets. One gRPC client calls the \
leader over at most 100 connections, with values of ${VALUE.length} bytes. Puts choose at random from ${shown(KEYS)} \
keys, gets from ${shown(count)}.`
  return { peers: [peer.version], about, table }
}

export async function fill(cluster: Cluster, count: number): Promise<Side> {
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  await load(client, count, VALUE)
  return {
    cluster,
    leader: cluster.endpoints[await leaderOf(cluster, client)] as string,
    revision: async () => (await client.range({ key: keyOf(0) })).header?.revision ?? Number.NaN,
  }
}

/** Each request is encoded once and only its key replaced, because the client shares its cores with the servers. */
export function callsOf(count: number): Readonly<Record<Kind, Calls>> {
  const value = Buffer.from(VALUE)
  const random = (among: number, encode: (key: Uint8Array) => Uint8Array): Calls['message'] => {
    const message = Buffer.from(encode(Buffer.from(keyOf(0))))
    const keyAt = message.indexOf(keyOf(0))
    return () => {
      message.write(keyOf(Math.floor(Math.random() * among)), keyAt, 'latin1')
      return message
    }
  }
  return {
    puts: {
      path: '/etcdserverpb.KV/Put',
      message: random(KEYS, (key) => PUT_REQUEST.encode({ ...PUT_DEFAULTS, key, value })),
      minResponseBytes: 1,
    },
    gets: {
      path: '/etcdserverpb.KV/Range',
      message: random(count, (key) => RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key })),
      minResponseBytes: value.length,
    },
  }
}

/** A round counts only if the revision grew by exactly the number of puts. */
async function measure({ cluster, revision }: Side, kind: Kind, calls: GrpcLoad, durationMs: number): Promise<Sample> {
  const generator = await openLoad(calls)
  const before = await revision()
  let count = 0
  const measured = await sample(
    () => cpuMs(cluster),
    kind === 'puts' && cluster.name !== 'etcd' ? CHECKPOINT_WAIT_MS : 0,
    async () => (count = (await generator.run(durationMs)).length),
  )
  generator.close()
  const [grown, expected] = [(await revision()) - before, kind === 'puts' ? count : 0]
  if (grown !== expected) throw new Error(`${cluster.name}: the revision grew by ${grown} instead of ${expected}`)
  return measured
}
