/** Every call that retries after a conflict, and a scene in which many clients make it on the same keys. */
import assert from 'node:assert/strict'
import { createSimCluster, createSimulation, type Simulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { codecs, connectClient, type Client } from '../index.ts'

/** `n` differs from call to call. */
export type ContendedCall = (client: Client, n: number) => Promise<unknown>

const ACROSS = { acrossPartitions: true } as const
const LATER = { id: 'job', delay: '1h' } as const
const HOURLY = { everyMs: 3_600_000 } as const
const LIMIT = { limit: 1_000_000, windowMs: 60_000 } as const

const numbersOf = (client: Client) => client.with<number>({ prefix: 'numbers/' })
const queueOf = (client: Client) => client.queue('q', codecs.json<number>())
const shardsOf = (client: Client) => client.space('shards', { kind: 'sharded' })
const replace: ContendedCall = async (client, n) => queueOf(client).push(n, { ...LATER, replace: true })
const setSchedule: ContendedCall = async (client, n) => queueOf(client).schedules.set('hourly', HOURLY, n)

async function putAcrossShards(client: Client, n: number): Promise<unknown> {
  const { op, txn } = shardsOf(client)
  return txn(ACROSS)
    .do(op.put('a/n', `${n}`), op.put('z/n', `${n}`))
    .commit()
}

/** Every other call changes what `call` reads, so that it has work to do and can conflict. */
const beside =
  (change: ContendedCall, call: (client: Client) => Promise<unknown>): ContendedCall =>
  async (client, n) =>
    n % 2 === 0 ? change(client, n) : call(client)

export const CONTENDED_CALLS: Readonly<Record<string, ContendedCall>> = {
  'counter.add': async (client) => client.counter('visits').add(),
  'counter.add with a timeout': async (client) => client.counter('visits').add(1, { timeoutMs: 10_000 }),
  'limiter.take': async (client) => client.rateLimiter('requests', LIMIT).take('tenant'),
  'limiter.takeWith': async (client, n) =>
    client.rateLimiter('requests', LIMIT).takeWith('tenant', [numbersOf(client).op.put(`${n}`, n)]),
  'view.update': async (client) => numbersOf(client).update('n', (count = 0) => count + 1),
  transact: async (client) =>
    client.transact(async (tx) => {
      const numbers = numbersOf(client)
      tx.do(numbers.op.put('n', ((await tx.get(numbers, 'n')) ?? 0) + 1))
    }),
  'queue.push with replace': replace,
  'op.push with replace': async (client, n) =>
    client
      .txn()
      .do(queueOf(client).op.push(n, { ...LATER, replace: true }))
      .commit(),
  'queue.promote': beside(replace, async (client) => queueOf(client).promote(LATER.id)),
  'queue.cancel': beside(replace, async (client) => queueOf(client).cancel(LATER.id)),
  'queue.cancel with active': beside(replace, async (client) => queueOf(client).cancel(LATER.id, { active: true })),
  'queue.configure': async (client, n) => queueOf(client).configure({ keepDone: `${n + 1}s` }),
  'schedules.set': setSchedule,
  'schedules.delete': beside(setSchedule, async (client) => queueOf(client).schedules.delete('hourly')),
  'txn across shards': putAcrossShards,
  'getMany across shards': beside(putAcrossShards, async (client) => shardsOf(client).getMany(['a/n', 'z/n'], ACROSS)),
  'snapshot of shards': beside(putAcrossShards, async (client) => (await shardsOf(client).snapshot()).close()),
}

export const callNamed = (name: string): ContendedCall => CONTENDED_CALLS[name] ?? assert.fail(name)

export type Crowd = {
  readonly simulation: Simulation
  readonly clients: readonly [Client, Client, ...Client[]]
  /** The number of requests that the clients have completed. */
  readonly requests: () => number
  /** Sets the one-way latency between the first client and the server. */
  readonly delayFirst: (oneWayMs: number) => void
}

/** Runs `play` with `count` clients of one server, all with default options. */
export async function withCrowd(count: number, play: (crowd: Crowd) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints, servers } = createSimCluster(simulation, 1)
  let requests = 0
  const onCall = (): void => void requests++
  const connect = (i: number): Client => connectClient(simulation.process(`client-${i}`).world, { endpoints, onCall })
  const delayFirst = (oneWayMs: number): void => {
    for (const { name } of servers)
      for (const link of [simulation.link('client-0', name), simulation.link(name, 'client-0')])
        link.profile = { ...link.profile, minMs: oneWayMs, typicalMs: 1.1 * oneWayMs, tailChance: 0 }
  }
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const clients = [connect(0), connect(1), ...Array.from({ length: count - 2 }, (_, i) => connect(i + 2))] as const
    await clients[0].spaces.createSharded('shards', { splits: ['m/'], replicas: 1 })
    await simulation.sleep(3_000)
    try {
      await play({ simulation, clients, requests: () => requests, delayFirst })
    } finally {
      for (const client of clients) client.close()
    }
  })
}

/** Runs `work` while the second client repeats `call`, with `thinkMs` in between. */
export async function besideWriter<T>(
  { simulation, clients }: Crowd,
  call: ContendedCall,
  thinkMs: number,
  work: () => Promise<T>,
): Promise<T> {
  const stop = new AbortController()
  const write = async (): Promise<void> => {
    for (let n = 0; !stop.signal.aborted; n += 2) {
      await call(clients[1], n)
      if (thinkMs > 0) await simulation.sleep(thinkMs)
    }
  }
  const writing = write()
  try {
    await simulation.sleep(50)
    return await work()
  } finally {
    stop.abort()
    await writing
  }
}

export type Load = {
  readonly durationMs: number
  /** Each client has so many calls in flight. */
  readonly lanes: number
  /** The mean time between the end of a lane's call and its next one. */
  readonly thinkMs: number
}

/** Resolves with the simulated latencies of each client's calls. */
export async function latenciesOf(
  { simulation, clients }: Crowd,
  call: ContendedCall,
  { durationMs, lanes, thinkMs }: Load,
): Promise<readonly (readonly number[])[]> {
  const { clock, random } = simulation.process('load').world
  const endMs = clock.monotonicMs() + durationMs
  let calls = 0
  const runLane = async (client: Client): Promise<readonly number[]> => {
    const latencies: number[] = []
    for (let startMs = clock.monotonicMs(); startMs < endMs; startMs = clock.monotonicMs()) {
      await call(client, calls++)
      latencies.push(clock.monotonicMs() - startMs)
      if (thinkMs > 0) await simulation.sleep(2 * thinkMs * random.fraction())
    }
    return latencies
  }
  const runClient = async (client: Client): Promise<readonly number[]> =>
    (await Promise.all(Array.from({ length: lanes }, async () => runLane(client)))).flat()
  return Promise.all(clients.map(runClient))
}
