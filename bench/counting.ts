/**
 * Measures the cost of counting keys on one Skein and one etcd server. etcd's range response includes the total count,
 * so for each page that an etcd client reads, the server counts all remaining keys. Skein's client opts out of the
 * count. Results are server CPU time, which is less noisy than wall time.
 */
import { RANGE_RESPONSE, RANGE_REQUEST, TXN_REQUEST } from '../src/protocol/etcd/index.ts'
import type { RangeRequest } from '../src/protocol/etcd/index.ts'
import { PUT_DEFAULTS, RANGE_DEFAULTS } from '../src/protocol/etcd/index.ts'
import { cpuMs, startEtcd, startSkein, type Cluster } from './cluster.ts'
import { unary } from './unary.ts'

const PUTS_PER_TXN = 100
const VALUE = new Uint8Array(1_000).fill(120)
const PAGE = 1_000
const PAGES = 30
const ROUNDS = 5
const COUNTS = 10

const encoder = new TextEncoder()
const PREFIX = 'count/'
const ALL = { key: encoder.encode(PREFIX), rangeEnd: encoder.encode('count0') }

async function load(cluster: Cluster, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += PUTS_PER_TXN) {
    const success = Array.from({ length: Math.min(PUTS_PER_TXN, keys - from) }, (_, i) => {
      const key = encoder.encode(PREFIX + String(from + i).padStart(9, '0'))
      return { type: 'put', put: { ...PUT_DEFAULTS, key, value: VALUE } } as const
    })
    await unary(endpointOf(cluster), '/etcdserverpb.KV/Txn', TXN_REQUEST.encode({ compare: [], success, failure: [] }))
  }
}

function endpointOf({ endpoints: [endpoint] }: Cluster): string {
  if (endpoint === undefined) throw new Error('a cluster has at least one endpoint')
  return endpoint
}

async function range(cluster: Cluster, request: Partial<RangeRequest>): Promise<{ count: number; last: Uint8Array }> {
  const message = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, ...ALL, ...request })
  const answer = RANGE_RESPONSE.decode(await unary(endpointOf(cluster), '/etcdserverpb.KV/Range', message))
  if (!answer.ok) throw new Error(answer.error.message)
  return { count: answer.value.count, last: answer.value.kvs.at(-1)?.key ?? ALL.key }
}

async function pages(cluster: Cluster, options: Partial<RangeRequest>): Promise<void> {
  let { key } = ALL
  for (let page = 0; page < PAGES; page++) {
    const { last } = await range(cluster, { ...options, key, limit: PAGE })
    key = new Uint8Array([...last, 0])
  }
}

/** The server's CPU time in milliseconds, as the median of several rounds. */
async function cost(cluster: Cluster, work: () => Promise<unknown>): Promise<number> {
  // The first round only warms up the JIT.
  await work()
  const rounds: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const before = cpuMs(cluster)
    await work()
    rounds.push(cpuMs(cluster) - before)
  }
  return rounds.sort((a, b) => a - b)[ROUNDS >> 1] as number
}

/** Each count starts at a different key, because a server may cache the size of a range. */
function createCounts(): (cluster: Cluster) => Promise<void> {
  let first = 0
  return async (cluster) => {
    for (let i = 0; i < COUNTS; i++) {
      const key = encoder.encode(PREFIX + String(first++).padStart(9, '0'))
      await range(cluster, { key, countOnly: true })
    }
  }
}

export async function benchCounting(keys: number): Promise<void> {
  const [skein, etcd] = [await startSkein(1), await startEtcd(1)]
  try {
    for (const cluster of [skein, etcd]) {
      await load(cluster, keys)
      const { count } = await range(cluster, { countOnly: true })
      if (count !== keys) throw new Error(`${cluster.name} counts ${count} keys of ${keys}`)
    }
    console.log(`${keys.toLocaleString('en')} keys with values of ${VALUE.length} bytes; CPU time of the server`)
    const works: readonly (readonly [string, (of: Cluster) => Promise<void>])[] = [
      [`${COUNTS} counts of nearly all keys, each of another range`, createCounts()],
      [`${PAGES} pages of ${PAGE} keys, as etcd's clients read them`, async (of) => pages(of, {})],
      [
        `${PAGES} pages of ${PAGE} keys, as Skein's client reads them (only Skein skips the count)`,
        async (of) => pages(of, { withoutCount: true }),
      ],
    ]
    for (const [what, work] of works) {
      const theirs = await cost(etcd, () => work(etcd))
      const ours = await cost(skein, () => work(skein))
      const ratio = (ours / theirs).toFixed(2)
      console.log(`${what}: skein ${ours.toFixed(0)} ms, etcd ${theirs.toFixed(0)} ms: ${ratio} times etcd`)
    }
  } finally {
    await Promise.all([skein.stop(), etcd.stop()])
  }
}
