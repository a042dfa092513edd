/** Tests that every call that retries after a conflict is quick in a crowd, starves no client, and ends on time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../index.ts'
import {
  besideWriter,
  callNamed,
  CONTENDED_CALLS,
  latenciesOf,
  withCrowd,
  type Crowd,
} from './contended-calls.testkit.ts'

const TIMEOUT_MS = 10_000
/** A round trip of this client takes longer than the writer beside it waits, so it loses every attempt. */
const FAR_MS = 100
const WRITER_THINK_MS = 120

const codeOf = async (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: unknown) => (error as SkeinError).code,
  )
const increment = (count = 0): number => count + 1
const numbersOf = (client: Client) => client.with<number>({ prefix: 'numbers/' })

for (const [name, call] of Object.entries(CONTENDED_CALLS))
  test(`the slowest of ten clients is quick: ${name}`, async (t) =>
    withCrowd(10, async (crowd) => {
      const latencies = await latenciesOf(crowd, call, { durationMs: 600, lanes: 1, thinkMs: 40 })
      const slowestMs = Math.max(...latencies.flat())
      t.diagnostic(`${Math.round(slowestMs)} ms`)
      assert.ok(slowestMs < 250, `${slowestMs} ms`)
    }))

for (const name of ['counter.add', 'transact'])
  test(`clients that never pause share a key: ${name}`, async (t) =>
    withCrowd(4, async (crowd) => {
      const latencies = await latenciesOf(crowd, callNamed(name), { durationMs: 1_000, lanes: 3, thinkMs: 0 })
      const slowestMs = Math.max(...latencies.flat())
      t.diagnostic(`${Math.round(slowestMs)} ms, ${latencies.map(({ length }) => length).join()}`)
      assert.ok(slowestMs < 750, `${slowestMs} ms`)
    }))

test('a busy counter starves no client that is further away', async (t) =>
  withCrowd(2, async (crowd) => {
    const add = callNamed('counter.add')
    crowd.delayFirst(1.5)
    const startMs = crowd.simulation.nowMs
    await besideWriter(crowd, add, 0, async () => add(crowd.clients[0], 0))
    const tookMs = crowd.simulation.nowMs - startMs
    t.diagnostic(`${Math.round(tookMs)} ms`)
    assert.ok(tookMs < 2_500, `${tookMs} ms`)
  }))

test('a busy counter leaves other clients a gap after a streak of commits', async () =>
  withCrowd(2, async ({ clients: [client], simulation, delayFirst }) => {
    delayFirst(10)
    const latenciesMs: number[] = []
    for (let i = 0; i < 260; i++) {
      const startMs = simulation.nowMs
      await client.counter('visits').add()
      latenciesMs.push(simulation.nowMs - startMs)
    }
    // A commit takes about 25 ms, and the first call also connects and reads.
    const rested = latenciesMs.flatMap((ms, i) => (i > 0 && ms > 90 ? [i] : []))
    assert.deepEqual(rested, [256])
  }))

/** The simulated times at which `lanes` calls of the first client run their function, while they always lose. */
async function losingRuns(crowd: Crowd, lanes: number, durationMs: number): Promise<readonly number[]> {
  const numbers = numbersOf(crowd.clients[0])
  const runsMs: number[] = []
  const add = async (_: unknown, lane: number): Promise<void> =>
    numbers.transact(async (tx) => {
      runsMs.push(crowd.simulation.nowMs)
      const [count] = await Promise.all([tx.get(numbers, 'n'), tx.get(numbers, `only-read-by-${lane}`)])
      tx.do(numbers.op.put('n', increment(count)))
    })
  crowd.delayFirst(5)
  const put = async (client: Client, n: number) => numbersOf(client).put('n', n)
  const { adding, lostMs } = await besideWriter(crowd, put, 1, async () => {
    const started = Promise.all(Array.from({ length: lanes }, add))
    await crowd.simulation.sleep(durationMs)
    return { adding: started, lostMs: [...runsMs] }
  })
  await adding
  return lostMs
}

const gapsOf = (timesMs: readonly number[]): number[] => timesMs.slice(1).map((ms, i) => ms - (timesMs[i] ?? 0))

test('the wait for a client’s own lock does not lengthen a backoff', async () =>
  withCrowd(2, async (crowd) => {
    const longestMs = Math.max(...gapsOf(await losingRuns(crowd, 10, 6_000)))
    // An attempt takes about 25 ms, and is followed by five slots at most.
    assert.ok(longestMs < 200, `${longestMs} ms`)
  }))

test('a call that has lost many times backs off less', async () =>
  withCrowd(2, async (crowd) => {
    const lateMs = gapsOf(await losingRuns(crowd, 1, 4_000)).slice(32)
    assert.ok(lateMs.length > 10)
    // An attempt, and a part of one slot.
    const longestMs = Math.max(...lateMs)
    assert.ok(longestMs > 40 && longestMs < 80, lateMs.join())
  }))

test('a client that commits in batches starves no other', async (t) =>
  withCrowd(2, async (crowd) => {
    const add = callNamed('transact')
    // The last commit of a batch then ends the streak.
    const addEight = async (client: Client) => Promise.all(Array.from({ length: 8 }, async () => add(client, 0)))
    crowd.delayFirst(1)
    await besideWriter(crowd, addEight, 0, async () => {
      const startMs = crowd.simulation.nowMs
      for (let i = 0; i < 2; i++) await add(crowd.clients[0], 0).then(async () => crowd.simulation.sleep(100))
      const tookMs = crowd.simulation.nowMs - startMs
      t.diagnostic(`${Math.round(tookMs)} ms`)
      assert.ok(tookMs < 3_000, `${tookMs} ms`)
    })
  }))

test('a rate limit compares what it has read after its backoff', async () =>
  withCrowd(2, async ({ clients: [far, near], simulation, delayFirst }) => {
    const limiterOf = (client: Client) => client.rateLimiter('r', { limit: 10, windowMs: 3_600_000 })
    for (const client of [far, near]) await limiterOf(client).take('another user')
    delayFirst(FAR_MS)
    let commits = 0
    const overtake = async (): Promise<void> => {
      await limiterOf(near).take('user')
      // After the commit has failed at the server, and before any retry arrives.
      void simulation.sleep(1.7 * FAR_MS).then(async () => limiterOf(near).take('user'))
    }
    const counted = {
      ...numbersOf(far).op.put('n', 1),
      prepare: async () => (++commits === 1 ? overtake() : undefined),
    }
    const { remaining } = await limiterOf(far).takeWith('user', [counted])
    assert.deepEqual({ remaining, commits }, { remaining: 7, commits: 2 })
  }))

test('a burst of clients spreads out, instead of colliding in every round', async (t) =>
  withCrowd(40, async ({ clients, requests }) => {
    const before = requests()
    await Promise.all(clients.map(async (client) => numbersOf(client).update('n', increment)))
    const attemptsEach = (requests() - before) / 2 / clients.length
    t.diagnostic(`${attemptsEach} attempts`)
    assert.equal((await numbersOf(clients[0]).get('n'))?.value, clients.length)
    assert.ok(attemptsEach < 9, `${attemptsEach} attempts`)
  }))

/** The others take locks, or find nothing left to do. */
const ALWAYS_LOSING = Object.keys(CONTENDED_CALLS).filter((name) => !/shards|promote/.test(name))

for (const name of ALWAYS_LOSING)
  test(`a call that always loses is contended at its timeout: ${name}`, async () =>
    withCrowd(2, async (crowd) => {
      const { simulation, clients } = crowd
      const call = callNamed(name)
      await call(clients[0], 0)
      crowd.delayFirst(FAR_MS)
      await besideWriter(crowd, call, WRITER_THINK_MS, async () => {
        const startMs = simulation.nowMs
        const outcome = await Promise.race([codeOf(call(clients[0], 1)), simulation.sleep(1.1 * TIMEOUT_MS)])
        assert.equal(outcome, 'contended')
        assert.ok(simulation.nowMs - startMs > 0.8 * TIMEOUT_MS)
      })
    }))

test('explicit attempts outlast the client’s timeout, but not the call’s own', async () =>
  withCrowd(2, async (crowd) => {
    crowd.delayFirst(FAR_MS)
    const runsWith = async (options: { readonly attempts: number; readonly timeoutMs?: number }): Promise<number> => {
      let runs = 0
      const updating = numbersOf(crowd.clients[0]).update('n', () => ++runs, options)
      await assert.rejects(updating, { code: 'contended', retryable: true, message: /update "n"/ })
      return runs
    }
    await besideWriter(crowd, callNamed('view.update'), WRITER_THINK_MS, async () => {
      assert.equal(await runsWith({ attempts: 1 }), 1)
      assert.equal(await runsWith({ attempts: 25 }), 25)
      assert.ok((await runsWith({ attempts: 25, timeoutMs: 5_000 })) < 12)
    })
  }))

test('a timeout that passes among conflicts is no unknown outcome', async () =>
  withCrowd(2, async (crowd) => {
    crowd.delayFirst(FAR_MS)
    await besideWriter(crowd, callNamed('view.update'), WRITER_THINK_MS, async () => {
      const codes = new Set<string>()
      for (let timeoutMs = 1_500; timeoutMs < 2_800; timeoutMs += 110)
        codes.add(await codeOf(numbersOf(crowd.clients[0]).update('n', increment, { timeoutMs })))
      assert.deepEqual([...codes], ['contended'])
    })
  }))

test('a contended transaction names what it has read', async () =>
  withCrowd(2, async (crowd) => {
    const numbers = numbersOf(crowd.clients[0])
    crowd.delayFirst(FAR_MS)
    await besideWriter(crowd, callNamed('transact'), WRITER_THINK_MS, async () => {
      const losing = numbers.transact(async (tx) => {
        await tx.getMany(numbers, ['n', 'o', 'p', 'q', 'r'])
        tx.do(numbers.op.put('n', 0))
      })
      await assert.rejects(losing, {
        code: 'contended',
        message: /read "numbers\/n", "numbers\/o", "numbers\/p" and 2 more/,
      })
    })
  }))

test('a signal ends the backoff at once', async () =>
  withCrowd(2, async (crowd) => {
    const { simulation, clients, requests } = crowd
    await Promise.all(clients.map(async (client) => numbersOf(client).get('n')))
    crowd.delayFirst(FAR_MS)
    const stop = new AbortController()
    const before = requests()
    const overtaken = (): number => (void numbersOf(clients[1]).put('n', 7), 1)
    const outcome = codeOf(numbersOf(clients[0]).update('n', overtaken, { signal: stop.signal }))
    while (requests() - before < 3) await simulation.sleep(0.1)
    stop.abort()
    assert.equal(await Promise.race([outcome, simulation.sleep(1)]), 'cancelled')
  }))

test('clients that race to create a rate limit admit exactly the limit', async () =>
  withCrowd(30, async ({ clients }) => {
    const take = async (client: Client) => client.rateLimiter('r', { limit: 50, windowMs: 3_600_000 }).take('user')
    const taken = await Promise.all(clients.flatMap((client) => [take(client), take(client)]))
    assert.equal(taken.filter(({ allowed }) => allowed).length, 50)
  }))
