/**
 * Compares gRPC puts and linearizable gets on Skein and Debian's etcd. Each has three members with fsync on, and h2load
 * sends the load to the leader. After a warm-up, rounds alternate between the two and the median is reported. A put
 * round is valid only if the revision grew by exactly the number of puts. The table also shows the cluster's CPU time
 * per request, which is less noisy.
 */
import { join } from 'node:path'
import {
  decodeRangeResponse,
  decodeStatusResponse,
  encodePutRequest,
  encodeRangeRequest,
  PUT_DEFAULTS,
  RANGE_DEFAULTS,
} from '../src/protocol/etcd/index.ts'
import type { Cluster } from './processes.ts'
import { cpuMs, startEtcd, startSkein } from './processes.ts'
import type { Measured } from './h2load.ts'
import { h2load, run } from './h2load.ts'
import { killProcess, startProcess } from './leftovers.ts'
import { unary } from './unary.ts'

type Shape = {
  readonly connections: number
  readonly perConnection: number
  readonly requests: number
  readonly rivals?: number
}

const SHAPES: readonly Shape[] = [
  { connections: 1, perConnection: 1, requests: 1_500 },
  { connections: 100, perConnection: 1, requests: 15_000 },
  { connections: 100, perConnection: 10, requests: 40_000 },
]
const ROUNDS = 5
/** A load with competing CPU-bound processes, as on a typical shared machine. */
const CROWDED: Shape = { connections: 100, perConnection: 1, requests: 10_000, rivals: 2 }
/** Two Skein versions differ by a few percent, which takes more rounds to show. */
const ROUNDS_BESIDE = 15
const WARM_UP: Shape = { connections: 100, perConnection: 1, requests: 20_000 }

const KEY = new TextEncoder().encode('bench/key')
const PUT = encodePutRequest({
  ...PUT_DEFAULTS,
  key: KEY,
  value: new Uint8Array(100).fill(120),
})
const GET = encodeRangeRequest({
  ...RANGE_DEFAULTS,
  key: KEY,
})

async function leaderOf(cluster: Cluster): Promise<string> {
  for (const endpoint of cluster.endpoints) {
    const status = decodeStatusResponse(await unary(endpoint, '/etcdserverpb.Maintenance/Status', new Uint8Array(0)))
    if (status.ok && status.value.leader === status.value.header?.memberId) return endpoint
  }
  throw new Error(`${cluster.name}: nobody leads`)
}

async function revisionOf(endpoint: string): Promise<number> {
  const answer = decodeRangeResponse(await unary(endpoint, '/etcdserverpb.KV/Range', GET))
  if (!answer.ok || answer.value.header === undefined) throw new Error('the range was not answered')
  return answer.value.header.revision
}

type Costed = Measured & { readonly cpuUs: number }

/** Runs a load and adds the cluster's CPU time per request to its result. */
async function costed(cluster: Cluster, shape: Shape, load: () => Promise<Measured>): Promise<Costed> {
  const before = cpuMs(cluster)
  const measured = await load()
  return { ...measured, cpuUs: ((cpuMs(cluster) - before) * 1000) / shape.requests }
}

async function puts(endpoint: string, shape: Shape): Promise<Measured> {
  const before = await revisionOf(endpoint)
  const measured = await h2load({ endpoint, path: '/etcdserverpb.KV/Put', message: PUT, ...shape })
  const grown = (await revisionOf(endpoint)) - before
  if (grown !== shape.requests)
    throw new Error(`the revision grew by ${grown}, not by ${shape.requests}: the load does not count`)
  return measured
}

async function gets(endpoint: string, shape: Shape): Promise<Measured> {
  return h2load({ endpoint, path: '/etcdserverpb.KV/Range', message: GET, ...shape })
}

function median(rounds: readonly Costed[]): Costed {
  return [...rounds].sort((a, b) => a.perSecond - b.perSecond)[Math.floor(rounds.length / 2)] as Costed
}

function row(name: string, measured: Costed, ratio: string): string {
  const column = (value: number, width: number, digits: number): string => value.toFixed(digits).padStart(width)
  return `  ${name.padEnd(26)}${column(measured.perSecond, 10, 0)}/s  p50 ${column(measured.p50Ms, 8, 2)} ms  p99 ${column(measured.p99Ms, 8, 2)} ms  max ${column(measured.maxMs, 8, 2)} ms  cpu ${column(measured.cpuUs, 5, 0)} us  ${ratio}`
}

/** Prints the table. Returns the ratio of Skein to etcd for each load. */
export async function benchEtcd(quick: boolean): Promise<ReadonlyMap<string, number>> {
  const [version] = (await run('etcd', ['--version'])).split('\n')
  return compare(quick, version ?? 'etcd', 'etcd', () => startEtcd(3), ROUNDS)
}

/** Compares with another version of Skein, whose built checkout is in `directory`. */
export async function benchBeside(directory: string, quick: boolean): Promise<ReadonlyMap<string, number>> {
  const commit = (await run('git', ['-C', directory, 'rev-parse', '--short', 'HEAD'])).trim()
  return compare(
    quick,
    `Skein ${commit}`,
    commit,
    () => startSkein(3, join(directory, 'dist/src/cli/main.js')),
    ROUNDS_BESIDE,
  )
}

async function compare(
  quick: boolean,
  version: string,
  peerName: string,
  startPeer: () => Promise<Cluster>,
  mostRounds: number,
): Promise<ReadonlyMap<string, number>> {
  const [h2loadVersion] = (await run('h2load', ['--version'])).split('\n')
  console.log(
    `3 members each on one machine, fdatasync on, ${version}, ${h2loadVersion}, Node.js ${process.versions.node}`,
  )
  const ratios = new Map<string, number>()
  const skein = await startSkein(3)
  const peer = await startPeer()
  const clusters = { skein, peer }
  try {
    const endpoints = { skein: await leaderOf(skein), peer: await leaderOf(peer) }
    for (const load of [puts, gets]) {
      for (const name of ['peer', 'skein'] as const)
        await load(endpoints[name], quick ? { ...WARM_UP, requests: 1_000 } : WARM_UP)
    }
    for (const [what, load] of [
      ['puts', puts],
      ['gets', gets],
    ] as const) {
      for (const shape of what === 'puts' ? [...SHAPES, CROWDED] : SHAPES) {
        const scaled = quick ? { ...shape, requests: Math.ceil(shape.requests / 20) } : shape
        const rounds: { skein: Costed[]; peer: Costed[] } = { skein: [], peer: [] }
        // The first round only warms up the JIT for this load.
        if (!quick) for (const name of ['peer', 'skein'] as const) await load(endpoints[name], scaled)
        const rivals = Array.from({ length: shape.rivals ?? 0 }, () =>
          startProcess(process.execPath, ['-e', 'for (;;);'], 'ignore'),
        )
        for (let round = 0; round < (quick ? 1 : mostRounds); round++) {
          // Alternate the order: the system that runs second competes with the first one's pending disk writes.
          for (const name of round % 2 === 0 ? (['peer', 'skein'] as const) : (['skein', 'peer'] as const))
            rounds[name].push(await costed(clusters[name], scaled, () => load(endpoints[name], scaled)))
        }
        await Promise.all(rivals.map(killProcess))
        const ours = median(rounds.skein)
        const theirs = median(rounds.peer)
        const ratio = ours.perSecond / theirs.perSecond
        const name = `${what} ${shape.connections}x${shape.perConnection} in flight${rivals.length > 0 ? ` while ${rivals.length} other programs compute` : ''}`
        ratios.set(name, ratio)
        console.log(`${name}, ${scaled.requests} requests`)
        console.log(row(peerName, theirs, ''))
        console.log(row('skein', ours, `${ratio.toFixed(2)} times ${peerName}`))
      }
    }
  } finally {
    await Promise.all([skein.stop(), peer.stop()])
  }
  return ratios
}
