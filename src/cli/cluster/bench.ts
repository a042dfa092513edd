/**
 * `skein bench` measures puts and then reads, from any number of clients, against any etcd v3 servers. All its keys
 * begin with a prefix of their own, and are deleted at the end.
 */
import { randomBytes } from 'node:crypto'
import { toHex } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { spaceName, type CommandSession } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { table } from '../table.ts'
import { listenForStop } from '../../ops/node/index.ts'

const DEFAULTS = { requests: 10_000, clients: 4, concurrency: 64, valueBytes: 100, keys: 1_000 } as const

export const BENCH_OPTIONS: OptionSpecs = {
  requests: option('N', `number of puts, and of reads (default ${DEFAULTS.requests})`),
  clients: option('N', `number of clients, each with its own connections (default ${DEFAULTS.clients})`),
  concurrency: option('N', `number of requests in flight, across all clients (default ${DEFAULTS.concurrency})`),
  'value-bytes': option('BYTES', `size of each value (default ${DEFAULTS.valueBytes})`),
  keys: option('N', `number of distinct keys (default ${DEFAULTS.keys})`),
  serializable: flag('use serializable instead of linearizable reads'),
}

export type BenchSummary = {
  readonly kind: string
  readonly requests: number
  readonly failed: number
  readonly perSecond: number
  readonly p50Ms: number
  readonly p90Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

export async function bench(session: CommandSession, parsed: Parsed, output: Output): Promise<number> {
  const requests = parsed.number('requests', 1, 100_000_000) ?? DEFAULTS.requests
  const concurrency = parsed.number('concurrency', 1, 10_000) ?? DEFAULTS.concurrency
  const space = spaceName(parsed)
  const clients = Array.from({ length: parsed.number('clients', 1, 1_000) ?? DEFAULTS.clients }, () => {
    const client = session.connect({ ...session.options, endpoints: [...session.endpoints.addresses] })
    return space === undefined ? client : client.space(space)
  })
  const keys = parsed.number('keys', 1, 10_000_000) ?? DEFAULTS.keys
  const value = new Uint8Array(parsed.number('value-bytes', 0, 1024 * 1024) ?? DEFAULTS.valueBytes).fill(120)
  const serializable = parsed.flag('serializable')
  const prefix = `skein-bench/${toHex(randomBytes(8))}/`
  const key = (i: number): string => prefix + String(i % keys).padStart(8, '0')
  const firstClient = clients[0] as Client
  const get = serializable ? 'serializable get' : 'get'
  const signals = listenForStop()
  let isStopped = false
  void signals.requested.then(() => (isStopped = true))
  const runPhase = async (kind: string, request: Request): Promise<BenchSummary> =>
    measure(kind, { requests, concurrency, clients, isStopped: () => isStopped }, request)
  try {
    // One put before measuring, to fail early with a clear error if the cluster is unusable.
    await firstClient.put(key(0), value)
    const summaries = [await runPhase('put', (client, i) => client.put(key(i), value))]
    if (!isStopped) summaries.push(await runPhase(get, (client, i) => client.range({ key: key(i), serializable })))
    if (output.json) for (const summary of summaries) output.object(summary)
    else for (const line of render(summaries, output)) output.print(line)
    return summaries.every(({ failed }) => failed === 0) ? EXIT.ok : EXIT.refused
  } finally {
    await firstClient.deleteRange({ key: prefix, rangeEnd: `${prefix.slice(0, -1)}0` }).catch(() => undefined)
    signals.release()
  }
}

type Request = (client: Client, i: number) => Promise<unknown>

type BenchLoad = {
  readonly requests: number
  readonly concurrency: number
  readonly clients: readonly Client[]
  readonly isStopped: () => boolean
}

/** A closed-loop benchmark with `concurrency` requests in flight. */
async function measure(kind: string, load: BenchLoad, request: Request): Promise<BenchSummary> {
  const { requests, concurrency, clients, isStopped } = load
  const tookMs = new Float64Array(requests)
  let started = 0
  let completed = 0
  let failed = 0
  const worker = async (client: Client): Promise<void> => {
    while (started < requests && !isStopped()) {
      const startedMs = performance.now()
      try {
        await request(client, started++)
        tookMs[completed++] = performance.now() - startedMs
      } catch {
        failed++
      }
    }
  }
  const beganMs = performance.now()
  await Promise.all(
    Array.from({ length: Math.min(concurrency, requests) }, (_, i) => worker(clients[i % clients.length] as Client)),
  )
  const elapsedMs = performance.now() - beganMs
  return { kind, failed, ...summarise(tookMs.subarray(0, completed), elapsedMs) }
}

export function summarise(tookMs: Float64Array, elapsedMs: number): Omit<BenchSummary, 'kind' | 'failed'> {
  const sorted = tookMs.slice().sort()
  /** Nearest-rank percentile of the latencies. */
  const percentile = (fraction: number): number => sorted[Math.max(0, Math.ceil(sorted.length * fraction) - 1)] ?? 0
  return {
    requests: sorted.length,
    perSecond: elapsedMs > 0 ? (sorted.length * 1000) / elapsedMs : 0,
    p50Ms: percentile(0.5),
    p90Ms: percentile(0.9),
    p99Ms: percentile(0.99),
    maxMs: percentile(1),
  }
}

function render(summaries: readonly BenchSummary[], output: Output): string[] {
  const columns = ['', 'PER SECOND', 'P50', 'P90', 'P99', 'MAX', 'FAILED'].map((title, i) => ({
    title,
    right: i > 0,
    leaveOut: 0,
  }))
  const ms = (value: number): string => `${value.toFixed(2)} ms`
  const rows = summaries.map(({ kind, perSecond, p50Ms, p90Ms, p99Ms, maxMs, failed }) => ({
    cells: [kind, perSecond.toFixed(0), ...[p50Ms, p90Ms, p99Ms, maxMs].map(ms), String(failed)].map((text) => ({
      text,
    })),
  }))
  return table(output, columns, rows)
}
