/** Whatever clients wait for, the work for each of them does not grow with their number. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient, type Client } from '../../src/client/index.ts'
import { createServerConnection } from '../../src/client/rpc/index.ts'
import { createSimulation } from '../../src/lab/index.ts'
import { EMPTY, utf8, type Result } from '../../src/platform/base/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import { CAMPAIGN_REQUEST, CAMPAIGN_RESPONSE, LOCK_REQUEST, LOCK_RESPONSE } from '../../src/protocol/etcd/index.ts'
import { startServer } from '../../src/server/index.ts'
import { OrderedMap, type MapCursor } from '../../src/storage/engine/ordered-map.ts'

type Burst = {
  readonly client: Client
  /** Runs `wait` for all waiters at once. */
  readonly each: <T>(wait: (i: number) => Promise<T>) => Promise<T[]>
  readonly waiters: number
  /** Lets all calls reach the server. */
  readonly settle: () => Promise<void>
  /** Calls one of etcd's RPCs. */
  readonly call: <T>(path: string, message: Uint8Array, decode: (bytes: Uint8Array) => Result<T>) => Promise<T>
}

/** Per waiter: the records that the server's engine passed, and the calls and bytes between client and server. */
type Work = Record<'records' | 'calls' | 'bytes', number>

const SERVER = {
  name: 'S1',
  dataDirectory: 'data',
  listen: 'S1:7701',
  engine: 'memory',
  insecure: true,
  cluster: [{ name: 'S1', address: 'S1:7701' }],
  clusterKey: new Uint8Array(32).fill(9),
} as const
const [FEW, MANY] = [40, 120]
/** Work that is linear for each waiter grows threefold. */
const MAX_GROWTH = 1.4

/** Unlike `mock.method`, this records no stack for each call, which would take most of the test's time. */
function spy<T extends object>(target: T, name: keyof T, onCall: (...given: unknown[]) => void): () => void {
  const original = target[name] as (...given: unknown[]) => unknown
  Reflect.set(target, name, function (this: T, ...given: unknown[]) {
    onCall(...given)
    return original.apply(this, given)
  })
  return () => void Reflect.set(target, name, original)
}

async function workPerWaiter(waiters: number, run: (burst: Burst) => Promise<unknown>): Promise<Work> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask, labChecks: false })
  const work = { records: 0, calls: 0, bytes: 0 }
  const cursors = Object.getPrototypeOf(new OrderedMap().cursor(EMPTY, EMPTY, false)) as MapCursor<unknown>
  await simulation.runAsync(async () => {
    // The lab's cluster would add the reads of its invariants.
    await simulation.call((done) => startServer(simulation.process('S1').world, SERVER, () => {}, done))
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints: [SERVER.listen], onCall: () => void work.calls++ })
    const connection = createServerConnection(world, SERVER.listen, undefined, 1_000)
    const call: Burst['call'] = async (path, message, decode) => {
      const request = { path, message, metadata: () => new Map(), deadlineMs: world.clock.monotonicMs() + 60_000 }
      const response = await simulation.call<Uint8Array | undefined>((done) =>
        connection.call(request, (outcome) => done(outcome.message)),
      )
      const decoded = decode(response ?? assert.fail(`${path} failed`))
      return decoded.ok ? decoded.value : assert.fail(decoded.error.message)
    }
    for (const link of [simulation.link('client', 'S1'), simulation.link('S1', 'client')])
      spy(link, 'arrivalMs', (_item, sizeBytes) => (work.bytes += Number(sizeBytes)))
    const restore = spy(cursors, 'next', () => work.records++)
    try {
      const each: Burst['each'] = async (wait) => Promise.all(Array.from({ length: waiters }, async (_, i) => wait(i)))
      await run({ client, each, waiters, call, settle: async () => simulation.sleep(200) })
    } finally {
      restore()
    }
    connection.close()
    client.close()
  })
  return { records: work.records / waiters, calls: work.calls / waiters, bytes: work.bytes / waiters }
}

/** Queues all waiters behind a holder, and then lets them through. */
async function behindHolder({ client, each, settle }: Burst, wait: (i: number) => Promise<unknown>): Promise<void> {
  const holder = await client.lock('stock')
  const waiting = each(wait)
  await settle()
  await holder.release()
  await waiting
}

const BURSTS: Readonly<Record<string, (burst: Burst) => Promise<unknown>>> = {
  lock: async (burst) => behindHolder(burst, async () => (await burst.client.lock('stock')).release()),
  async 'lock with unrelated keys under its name'(burst) {
    await burst.client.put('stock/17', 'data')
    await behindHolder(burst, async () => (await burst.client.lock('stock')).release())
  },
  'read-write lock': async (burst) =>
    behindHolder(burst, async (i) => (await burst.client[i % 2 === 0 ? 'lock' : 'readLock']('stock')).release()),
  tryLock: async ({ client, each }) => each(async () => (await client.tryLock('stock'))?.release()),
  async 'election with as many observers as candidates'({ client, each, settle }) {
    const election = client.election('stock')
    const leadership = await election.campaign('first')
    const controller = new AbortController()
    const { signal } = controller
    const observing = each(async () => {
      for await (const leader of election.observe({ signal })) assert.equal(leader?.text, 'first')
    })
    await each(async (i) => assert.rejects(election.campaign('other', { timeoutMs: 200 + i }), { code: 'timed-out' }))
    await settle()
    controller.abort()
    await assert.rejects(observing, { code: 'cancelled' })
    await leadership.resign()
  },
  'etcd’s Lock service': async (burst) =>
    behindHolder(burst, async () => {
      const request = LOCK_REQUEST.encode({ name: utf8('stock'), lease: 0n })
      await burst.client.delete((await burst.call('/v3lockpb.Lock/Lock', request, LOCK_RESPONSE.decode)).key)
    }),
  'etcd’s Election service': async (burst) =>
    behindHolder(burst, async () => {
      const request = CAMPAIGN_REQUEST.encode({ name: utf8('stock'), lease: 0n, value: EMPTY })
      const { leader } = await burst.call('/v3electionpb.Election/Campaign', request, CAMPAIGN_RESPONSE.decode)
      await burst.client.delete(leader?.key ?? EMPTY)
    }),
  async barrier({ client, each, settle }) {
    const barrier = client.barrier('start')
    await barrier.raise()
    const waiting = each(async () => barrier.wait())
    await settle()
    await barrier.lift()
    await waiting
  },
  async 'double barrier'({ client, each, waiters }) {
    const participants = await each(async () => client.doubleBarrier('start', waiters).enter())
    await Promise.all(participants.map(async (participant) => participant.leave()))
  },
  'rate limiter': async ({ client, each }) =>
    each(async () => client.rateLimiter('logins', { limit: 1_000, windowMs: 60_000 }).take('ann')),
  async 'job result'({ client, each, settle }) {
    const queue = client.queue('reports')
    const id = await queue.push('report', { keepResult: '1h' })
    const waiting = each(async () => queue.result(id))
    await settle()
    await (await queue.take()).complete()
    await waiting
  },
}

for (const [name, run] of Object.entries(BURSTS))
  test(`constant work for each waiter: ${name}`, async () => {
    const [few, many] = [await workPerWaiter(FEW, run), await workPerWaiter(MANY, run)]
    for (const kind of ['records', 'calls', 'bytes'] as const)
      assert.ok(many[kind] <= MAX_GROWTH * few[kind], `${kind}: ${few[kind]} among ${FEW}, ${many[kind]} among ${MANY}`)
  })
