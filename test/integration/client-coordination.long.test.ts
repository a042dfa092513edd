/**
 * Tests locks, elections, barriers, counters and queues, with the same results on a Skein cluster and on real etcd. The
 * client also shares a lock with etcdctl.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { codecs, connectClient, type Client } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { startCluster, until, type TestCluster } from '../support/cluster.testkit.ts'
import { missing, startEtcd, type EtcdCluster } from '../compatibility/etcd/etcd.testkit.ts'
import { LONG_TIMEOUTS } from '../compatibility/etcd/etcdctl.testkit.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'

/** Commands that may still run after a failed test. */
const children: ChildProcess[] = []

/** Runs etcdctl until `end` is called. `said` returns its output so far. */
function ctl(endpoints: readonly string[], ...args: string[]): { said: () => string; end: () => Promise<void> } {
  const child = spawn('etcdctl', [...LONG_TIMEOUTS, `--endpoints=${endpoints.join(',')}`, ...args], {
    env: { ...process.env, ETCDCTL_API: '3' },
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  children.push(child)
  let said = ''
  child.stdout.setEncoding('utf8').on('data', (data: string) => (said += data))
  const closed = new Promise<void>((resolve) => child.on('close', () => resolve()))
  return {
    said: () => said,
    end() {
      child.kill('SIGTERM')
      return closed
    },
  }
}

type TestBody = (client: Client, other: Client, endpoints: readonly string[]) => Promise<unknown>

const STORIES: Readonly<Record<string, TestBody>> = {
  'a lock: one at a time, in order, with growing tokens': async (client, other) => {
    const order: string[] = []
    const tokens: number[] = []
    let holders = 0
    const first = await client.lock('lock/a')
    const work = async (name: string, of: Client): Promise<void> => {
      await using lock = await of.lock('lock/a')
      assert.equal(++holders, 1)
      order.push(name)
      tokens.push(lock.token)
      await of.put('lock/turn', name)
      holders--
    }
    const working: Promise<void>[] = []
    for (let i = 0; i < 6; i++) {
      working.push(work(`w${i}`, i % 2 === 0 ? client : other))
      // Start the next waiter only once this one is queued, so that their order is known.
      const count = async (): Promise<number> => (await client.range({ prefix: 'lock/a/', countOnly: true })).count
      while ((await count()) < i + 2) continue
    }
    assert.equal(await other.tryLock('lock/a'), undefined)
    await first.release()
    await Promise.all(working)
    assert.deepEqual(
      tokens,
      [...tokens].sort((a, b) => a - b),
    )
    assert.equal(new Set([first.token, ...tokens]).size, 7)
    assert.equal((await client.range({ prefix: 'lock/a/', countOnly: true })).count, 0)
    // Clients keep the leases of released locks for a while, and no keys may remain attached to them.
    for (const id of await client.leases())
      assert.deepEqual((await client.leaseTimeToLive(id, { keys: true }))?.keys ?? [], [])
    return order
  },
  'a lock that is not had in time leaves nothing behind, nor does one that is given up': async (client, other) => {
    const lock = await client.lock('lock/b')
    const controller = new AbortController()
    const given = other.lock('lock/b', { signal: controller.signal })
    const late = await codeOf(other.lock('lock/b', { timeoutMs: 100 }))
    controller.abort()
    const codes = [late, await codeOf(given)]
    assert.equal((await client.range({ prefix: 'lock/b/', countOnly: true })).count, 1)
    await lock.release()
    const again = await other.tryLock('lock/b')
    assert.ok(again)
    await again.release()
    return codes
  },
  'a lease that is gone: its signal tells, the next one has the lock, and a fenced write is refused': async (
    client,
    other,
  ) => {
    const lock = await client.lock('lock/c')
    const next = other.lock('lock/c')
    const view = client.with({ codec: codecs.text })
    const fenced = async (by: typeof lock) =>
      (
        await client
          .txn()
          .if(by.held)
          .do(view.op.put('lock/guarded', `${by.token}`))
          .commit()
      ).succeeded
    const before = await fenced(lock)
    // To the holder, this looks like a pause longer than its lease.
    await other.revokeLease(lock.lease)
    const successor = await next
    assert.ok(successor.token > lock.token)
    const after = [await fenced(lock), await fenced(successor)]
    await until(() => lock.signal.aborted)
    await lock.release()
    await successor.release()
    return [before, after]
  },
  'a lock on a lease of the caller, which stays': async (client, other) => {
    const lease = await client.grantLease(30)
    const lock = await client.lock('lock/d', { lease })
    const again = await client.lock('lock/d', { lease })
    assert.equal(again.token, lock.token)
    assert.equal(await codeOf(other.lock('lock/d', { timeoutMs: 50 })), 'timed-out')
    await lock.release()
    const left = (await client.range({ prefix: 'lock/d/', countOnly: true })).count
    const alive = !lease.signal.aborted
    await lease.revoke()
    return [left, alive]
  },
  'read locks are shared, and exclude the exclusive one, in order': async (client, other) => {
    const [one, two] = await Promise.all([client.readLock('rw/a'), other.readLock('rw/a')])
    const events: string[] = []
    const writing = client.lock('rw/a').then(async (lock) => {
      events.push('writes')
      await lock.release()
    })
    while ((await client.range({ prefix: 'rw/a/', countOnly: true })).count < 3) continue
    // A reader that comes after the writer waits for it, so that writers do not starve.
    const late = other.readLock('rw/a').then(async (lock) => {
      events.push('reads')
      await lock.release()
    })
    const tries = [await client.tryReadLock('rw/a'), await client.tryLock('rw/a')]
    await one.release()
    assert.deepEqual(events, [])
    await two.release()
    await Promise.all([writing, late])
    return [tries, events]
  },
  'an election: one leads, the others see whom, and the next follows': async (client, other) => {
    const election = client.election('elect/a')
    const seen: (string | undefined)[] = []
    const controller = new AbortController()
    const watching = (async () => {
      for await (const leader of other.election('elect/a').observe({ signal: controller.signal }))
        seen.push(leader?.text)
    })()
    await until(() => seen.length === 1)
    const first = await election.campaign('ann')
    await until(() => seen.at(-1) === 'ann')
    const second = other.election('elect/a').campaign('bob')
    while ((await client.range({ prefix: 'elect/a/', countOnly: true })).count < 2) continue
    await first.proclaim('ann, again')
    await until(() => seen.at(-1) === 'ann, again')
    assert.equal((await election.leader())?.token, first.token)
    await first.resign()
    const next = await second
    await until(() => seen.at(-1) === 'bob')
    const lost = await codeOf(first.proclaim('ann, once more'))
    await next.resign()
    await until(() => seen.at(-1) === undefined)
    controller.abort()
    return [await codeOf(watching), lost, seen, await election.leader()]
  },
  barriers: async (client, other) => {
    const barrier = client.barrier('barrier/a')
    const told = [await barrier.raise(), await other.barrier('barrier/a').raise()]
    let passed = 0
    const waiting = [client, other].map(async (of) =>
      of
        .barrier('barrier/a')
        .wait()
        .then(() => passed++),
    )
    const late = await codeOf(other.barrier('barrier/a').wait({ timeoutMs: 50 }))
    assert.equal(passed, 0)
    await barrier.lift()
    await Promise.all(waiting)
    await barrier.wait()
    return [told, late]
  },
  'double barriers: all begin together and end together, twice': async (client, other) => {
    const events: string[] = []
    for (const round of ['first', 'second']) {
      const parties = Array.from({ length: 4 }, async (_, i) => {
        const barrier = (i % 2 === 0 ? client : other).doubleBarrier('both/a', 4)
        events.push(`${round} comes`)
        const stay = await barrier.enter()
        events.push(`${round} begins`)
        await stay.leave()
        events.push(`${round} goes`)
      })
      await Promise.all(parties)
    }
    const given = await codeOf(client.doubleBarrier('both/b', 2).enter({ timeoutMs: 50 }))
    const left = (await client.range({ prefix: 'both/', countOnly: true })).count
    // No participant starts before the last has arrived. Ignore departures, which may precede the last start.
    const order = events.filter((event) => !event.endsWith('goes'))
    return [given, left, order.filter((event, i) => event !== order[i - 1])]
  },
  'counters: none is lost': async (client, other) => {
    const add = async (of: Client): Promise<void> => {
      for (let i = 0; i < 15; i++) await of.counter('counter/a').add(2)
    }
    await Promise.all([add(client), add(client), add(other), add(other)])
    const counter = client.counter('counter/b')
    const swaps = [
      await counter.compareAndSet(0, 5),
      await counter.compareAndSet(0, 6),
      await counter.compareAndSet(5, 7),
    ]
    await client.put('counter/c', 'seven')
    const wrong = [await codeOf(client.counter('counter/c').add()), await codeOf(counter.add(0.5))]
    return [await client.counter('counter/a').get(), swaps, await counter.get(), wrong]
  },
  'a queue: each job is completed once, in order, with its results': async (client, other) => {
    const codec = codecs.json<{ n: number }>()
    // The leases of released locks may still be there.
    const earlier = new Set(await client.leases())
    const queue = client.queue('queue/a', codec)
    for (let n = 0; n < 12; n++) await queue.push({ n })
    await queue.push({ n: 99 }, { id: 'own' })
    await queue.push({ n: 99 }, { id: 'own' })
    const results = client.with({ codec: codecs.json<number>(), prefix: 'queue/results/' })
    const taken: number[] = []
    const work = async (of: Client): Promise<void> => {
      const jobs = of.queue('queue/a', codec)
      for (;;) {
        const job = await jobs.tryTake()
        if (job === undefined) return
        taken.push(job.value.n)
        await job.complete(results.op.put(`${job.value.n}`, job.token))
      }
    }
    await Promise.all([work(client), work(other), work(other)])
    const done = await results.scan().all()
    assert.ok(done.every(({ version }) => version === 1))
    const own = (await client.leases()).filter((id) => !earlier.has(id))
    return [[...taken].sort((a, b) => a - b), done.length, await queue.size(), own.length]
  },
  'a queue: what a lost worker had is taken by the next, and the lost one cannot complete it': async (
    client,
    other,
  ) => {
    const queue = client.queue('queue/b', codecs.text)
    const waiting = other.queue('queue/b', codecs.text).take()
    // A job with an id is not packed, so its claim has a key.
    await queue.push('first', { id: 'first' })
    const slow = await waiting
    const next = queue.take()
    const results = client.with({ codec: codecs.text, prefix: 'queue/done/' })
    // The job's lease expires while its worker is still running it.
    const lease = (await client.get('queue/b/claims/' + slow.id))?.lease ?? 0n
    await client.revokeLease(lease)
    const quick = await next
    assert.ok(quick.token > slow.token)
    await quick.complete(results.op.put('by', 'quick'))
    const late = await codeOf(slow.complete(results.op.put('by', 'slow')))
    await queue.push('second')
    const given = await queue.take()
    await given.requeue()
    const again = await queue.take()
    await again.complete()
    return [late, (await results.get('by'))?.value, quick.value, given.value === again.value, await queue.size()]
  },
  'a queue: attempts, priorities, delays, and a worker that goes on': async (client, other) => {
    const queue = client.queue('queue/c', codecs.text)
    await queue.push('bad', { attempts: 2, backoffMs: 1 })
    await queue.push('late', { delayMs: 50 })
    await queue.push('first', { priority: 5 })
    await queue.push('own', { id: 'own' })
    const seen: string[] = []
    const worker = other.queue('queue/c', codecs.text).work(
      async ({ value, attempt }) => {
        seen.push(`${value} ${attempt}`)
        if (value === 'bad') throw new Error('it is bad')
      },
      { concurrency: 2 },
    )
    await until(() => seen.length === 5)
    await worker.stop()
    const errors: string[] = []
    for await (const { error = '' } of queue.list({ state: 'dead' })) errors.push(error)
    return [seen[0], seen.toSorted(), errors, await queue.counts()]
  },
  'a queue: replace, promote, a new value, a final failure, a listing and a schedule': async (client) => {
    const queue = client.queue('queue/d', codecs.text)
    for (const value of ['old', 'replaced']) await queue.push(value, { id: 'a', replace: true, delayMs: 3_600_000 })
    await queue.promote('a')
    const job = await queue.take()
    await job.setValue(`${job.value}, changed`)
    await job.fail('no', { final: true })
    const listed: unknown[] = []
    for await (const { state, value } of queue.list()) listed.push(state, value)
    await queue.schedules.set('often', { everyMs: 1_000 }, 'tick')
    const ticks = new Set<string>()
    const worker = queue.work(async ({ id }) => void ticks.add(id))
    await until(() => ticks.size >= 2)
    await worker.stop()
    return [listed, await queue.schedules.delete('often')]
  },
}

const EXPECTED: Readonly<Record<string, unknown>> = {
  'a lock: one at a time, in order, with growing tokens': ['w0', 'w1', 'w2', 'w3', 'w4', 'w5'],
  'a lock that is not had in time leaves nothing behind, nor does one that is given up': ['timed-out', 'cancelled'],
  'a lease that is gone: its signal tells, the next one has the lock, and a fenced write is refused': [
    true,
    [false, true],
  ],
  'a lock on a lease of the caller, which stays': [0, true],
  'read locks are shared, and exclude the exclusive one, in order': [
    [undefined, undefined],
    ['writes', 'reads'],
  ],
  'an election: one leads, the others see whom, and the next follows': [
    'cancelled',
    'lease-lost',
    [undefined, 'ann', 'ann, again', 'bob', undefined],
    undefined,
  ],
  barriers: [[true, false], 'timed-out'],
  'double barriers: all begin together and end together, twice': [
    'timed-out',
    0,
    ['first comes', 'first begins', 'second comes', 'second begins'],
  ],
  'counters: none is lost': [120, [true, false, true], 7, ['codec-failed', 'invalid-request']],
  'a queue: each job is completed once, in order, with its results': [
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 99],
    13,
    0,
    0,
  ],
  'a queue: what a lost worker had is taken by the next, and the lost one cannot complete it': [
    'lease-lost',
    'quick',
    'first',
    true,
    0,
  ],
  'a queue: attempts, priorities, delays, and a worker that goes on': [
    'first 1',
    ['bad 1', 'bad 2', 'first 1', 'late 1', 'own 1'],
    ['it is bad'],
    { waiting: 0, active: 0, delayed: 0, dead: 1 },
  ],
  'a queue: replace, promote, a new value, a final failure, a listing and a schedule': [
    ['dead', 'replaced, changed'],
    true,
  ],
}

/** The client and etcdctl share one wait queue, so each excludes the other. */
async function besideEtcdctl(client: Client, endpoints: readonly string[]): Promise<void> {
  const theirs = ctl(endpoints, 'lock', 'beside')
  await until(() => theirs.said().includes('beside/'))
  assert.equal(await client.tryLock('beside'), undefined)
  assert.equal(await client.tryReadLock('beside'), undefined)
  const ours = client.lock('beside')
  await theirs.end()
  const lock = await ours
  const waiting = ctl(endpoints, 'lock', 'beside')
  while ((await client.range({ prefix: 'beside/', countOnly: true })).count < 2) continue
  assert.equal(waiting.said(), '')
  await lock.release()
  await until(() => waiting.said().includes('beside/'))
  await waiting.end()

  const candidate = ctl(endpoints, 'elect', 'chair', 'theirs')
  await until(() => candidate.said().includes('theirs'))
  assert.equal((await client.election('chair').leader())?.text, 'theirs')
  const listening = ctl(endpoints, 'elect', '-l', 'chair')
  const campaign = client.election('chair').campaign('ours')
  await candidate.end()
  const leadership = await campaign
  await until(() => listening.said().includes('ours'))
  await leadership.proclaim('ours, again')
  await until(() => listening.said().includes('ours, again'))
  await listening.end()
  await leadership.resign()
}

describe('coordination', () => {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const clients: Client[] = []
  const two = (endpoints: readonly string[]): [Client, Client] => {
    const opened = [0, 1].map(() => connectClient(world, { endpoints })) as [Client, Client]
    clients.push(...opened)
    return opened
  }
  after(() => {
    for (const child of children) child.kill('SIGKILL')
    for (const client of clients) client.close()
    world.stop()
  })

  describe('on Skein', () => {
    let skein: TestCluster
    let pair: [Client, Client]
    before(async () => {
      skein = await startCluster(3)
      pair = two(skein.endpoints)
    })
    after(async () => skein?.close())
    for (const [name, body] of Object.entries(STORIES))
      test(name, async () => assert.deepEqual(await body(...pair, skein.endpoints), EXPECTED[name]))
    test('shares a lock with etcdctl', { skip: missing('etcdctl') }, async () =>
      besideEtcdctl(pair[0], skein.endpoints),
    )
  })

  describe('on real etcd', { skip: missing('etcd') }, () => {
    let etcd: EtcdCluster
    let pair: [Client, Client]
    before(async () => {
      etcd = await startEtcd(1)
      pair = two(etcd.endpoints)
    })
    after(async () => etcd?.close())
    for (const [name, body] of Object.entries(STORIES).filter(([title]) => !title.startsWith('a queue')))
      test(name, async () => assert.deepEqual(await body(...pair, etcd.endpoints), EXPECTED[name]))
    test('shares a lock with etcdctl', { skip: missing('etcdctl') }, async () => besideEtcdctl(pair[0], etcd.endpoints))
    test('refuses to push or take a job', async () => {
      const queue = pair[0].queue('queue/e')
      const refused = { code: 'unimplemented', message: /does not work on etcd/ }
      await assert.rejects(queue.push(1), refused)
      await assert.rejects(queue.tryTake(), refused)
      assert.equal((await pair[0].range({ prefix: 'queue/e/' })).count, 0)
    })
  })
})
