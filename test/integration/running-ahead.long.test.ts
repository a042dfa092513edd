/** A simulated server that applies while its WAL writes: no exit shows such a write before it is durable. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codecs, connectClient, httpGetText, withLocalServer, type Client } from '../../src/client/index.ts'
import type { ServerOptions } from '../../src/cluster/member/index.ts'
import { createSimCluster, createSimulation, unexpectedCrashes } from '../../src/lab/index.ts'
import type { SimCluster, SimServer, Simulation } from '../../src/lab/index.ts'
import { simulateLocalStores } from '../../src/lab/local-reads.ts'
import { beginStore, metricsOf, onSite, textOf } from '../../src/lab/scenarios/archive/site.testkit.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'

const SLOW_WRITE_MS = 3_000

const batchesAheadIn = (metrics: string): number => Number(/^skein_log_batches_ahead_total (\d+)/m.exec(metrics)?.[1])

class Run {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly server: SimServer
  readonly client: Client
  /** The disk's calls outside the WAL's directory, since the slow write began. */
  diskCalls: string[] = []

  constructor(simulation: Simulation, servers: number, options: Partial<ServerOptions>) {
    this.simulation = simulation
    const tuning = { checkpointDelayMs: 200 }
    this.cluster = createSimCluster(simulation, servers, { hasOutputGate: true, engine: 'lmdb', tuning, ...options })
    this.server = this.cluster.servers[0] as SimServer
    for (const { process } of this.cluster.servers) process.disk.profile = { ...process.disk.profile, syncMaxMs: 0.5 }
    this.client = this.connect('writer')
  }

  connect(name: string): Client {
    const options = { endpoints: [this.server.address], timeoutMs: 30_000 }
    return connectClient(this.simulation.process(name).world, options)
  }

  async warmUp(): Promise<void> {
    for (let writes = 0; writes < 30; writes++) await this.client.put('order', 'paid')
    await this.simulation.sleep(1_000)
  }

  async batchesAhead({ address }: SimServer = this.server): Promise<number> {
    const request = { address, path: '/metrics', timeoutMs: 5_000, maxBytes: 1e7 }
    return batchesAheadIn((await httpGetText(this.simulation.process('monitor').world, request)) ?? '')
  }

  /** The WAL's write must begin within 20 ms. */
  async stallNextWrite(stallMs: number): Promise<void> {
    const { disk } = this.server.process
    const fast = disk.profile
    let isFirst = true
    this.diskCalls = []
    disk.fault = (operation, path) => {
      const isInLog = path.includes('log/')
      disk.profile = isInLog && isFirst ? { ...fast, minMs: stallMs, maxMs: stallMs } : fast
      if (isInLog) isFirst = false
      else this.diskCalls.push(`${operation} ${path}`)
    }
    await this.simulation.sleep(20)
    disk.profile = fast
    assert.ok(!isFirst, 'the write has begun')
  }

  /** Resolves once the server has applied a put and a push, whose WAL write takes seconds. */
  async beginSlowWrite(): Promise<{ readonly outcome: Promise<string> }> {
    const { client, server } = this
    const revision = server.running?.status().revision
    const write = client
      .txn()
      .do(client.with({ codec: codecs.text }).op.put('order', 'packed'), client.queue('mail').op.push('packed'))
    const outcome = codeOf(write.commit())
    await this.stallNextWrite(SLOW_WRITE_MS)
    assert.notEqual(server.running?.status().revision, revision, 'the server runs ahead')
    return { outcome }
  }

  /** Opens a watch, which adds what it sees to the result. */
  async observe(): Promise<string[]> {
    const seen: string[] = []
    const watch = this.connect('watcher').with({ codec: codecs.text }).watch({ key: 'order' })
    await watch.started
    const follow = async (): Promise<void> => {
      for await (const { events } of watch) if (events.some(({ entry }) => entry.value === 'packed')) seen.push('event')
    }
    void codeOf(follow())
    return seen
  }
}

type Setting = { readonly seed?: number; readonly servers?: number; readonly options?: Partial<ServerOptions> }

async function simulate({ seed = 1, servers = 1, options = {} }: Setting, play: (run: Run) => Promise<void>) {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const run = new Run(simulation, servers, options)
  await simulation.runAsync(async () => simulation.sleep(3_000).then(async () => play(run)), { untilMs: 600_000 })
  assert.deepEqual([...run.cluster.problems, ...unexpectedCrashes(simulation)], [], `seed ${seed}`)
}

test('no response, read or watch event shows a write before it is durable', async () =>
  simulate({}, async (run) => {
    const seen = await run.observe()
    const reader = run.connect('reader')
    await reader.get('order')
    await run.warmUp()
    const { outcome } = await run.beginSlowWrite()
    void outcome.then((code) => seen.push(`put ${code}`))
    for (const consistency of ['linearizable', 'serializable'] as const)
      void reader
        .range({ key: 'order', serializable: consistency === 'serializable' })
        .then(() => seen.push(consistency))
    await run.simulation.sleep(SLOW_WRITE_MS - 100)
    assert.deepEqual(seen.splice(0), [])
    await run.simulation.sleep(1_000)
    assert.deepEqual(seen.toSorted(), ['event', 'linearizable', 'put ok', 'serializable'])
  }))

test('a local read gets the state before the write that runs ahead, without waiting', async () =>
  // With the option `backup`, a simulated server's process may await promises, as its client does.
  simulate({ options: { backup: false, tuning: { checkpointDelayMs: 60_000 } } }, async (run) => {
    await run.warmUp()
    const { address, process, running } = run.server
    let localReads = 0
    const open = simulateLocalStores(process.world, running ?? assert.fail(), () => localReads++)
    const embedded = connectClient(process.world, withLocalServer({ endpoints: [address] }, { address, open }))
    const read = async () => [await textOf(embedded, 'order'), localReads]
    for (let reads = 0; reads < 10; reads++) await read()
    await run.warmUp()
    // The reader has not seen the state that it must get.
    await run.client.put('order', 'picked')
    const { outcome } = await run.beginSlowWrite()
    localReads = 0
    assert.deepEqual(await read(), ['picked', 1])
    assert.equal(await outcome, 'ok')
    assert.deepEqual(await read(), ['packed', 2])
  }))

for (const [title, engine] of [
  ['a checkpoint of the layered engine waits for the write that runs ahead', 'lmdb'],
  ['a checkpoint of the memory engine waits for the write that runs ahead', 'memory'],
] as const)
  test(title, async () =>
    simulate({ options: { engine } }, async (run) => {
      await run.warmUp()
      await run.beginSlowWrite()
      await run.simulation.sleep(SLOW_WRITE_MS - 100)
      assert.deepEqual(run.diskCalls.splice(0), [])
      await run.simulation.sleep(200)
      assert.match(run.diskCalls.join(), /engine/)
    }),
  )

test('a server that joins during the write gets nothing before it is durable, and ends running ahead', async () =>
  // The first server stays the sole voter.
  simulate({ options: { voterCount: 1 } }, async (run) => {
    await run.warmUp()
    await run.beginSlowWrite()
    const newcomer = run.cluster.join('S2')
    await run.simulation.sleep(SLOW_WRITE_MS - 100)
    assert.equal(newcomer.running === undefined, true)
    await run.simulation.sleep(10_000)
    assert.equal(newcomer.running?.status().role, 'data')
    const batches = await run.batchesAhead()
    await run.warmUp()
    assert.equal(await run.batchesAhead(), batches)
  }))

for (const [title, space] of [
  ['a lock and a running job outlast a write that hangs for longer than their leases', undefined],
  ['a lock and a running job in another space outlast a write that hangs', 'billing'],
] as const)
  test(title, async () =>
    simulate({}, async (run) => {
      if (space !== undefined) await run.client.spaces.create(space)
      const holder = space === undefined ? run.connect('holder') : run.connect('holder').space(space)
      const lock = await holder.lock('deploy')
      const signals: AbortSignal[] = []
      const handle = async ({ signal }: { signal: AbortSignal }) => (signals.push(signal), run.simulation.sleep(50_000))
      holder.queue('mail').work(handle, { concurrency: 2 })
      await holder.queue('mail').push('paid')
      await run.warmUp()
      void codeOf(run.client.put('order', 'packed'))
      await run.stallNextWrite(30_000)
      await run.simulation.sleep(40_000)
      assert.deepEqual([lock.signal.aborted, signals.map(({ aborted }) => aborted)], [false, [false]])
    }),
  )

test('a server does not run ahead on a file system that may copy on write', async () =>
  simulate({}, async (run) => {
    run.server.process.disk.impair({ copiesOnWrite: true })
    await run.warmUp()
    assert.equal(await run.batchesAhead(), 0)
  }))

test('no server runs ahead with two voters', async () =>
  simulate({ servers: 2 }, async (run) => {
    await run.warmUp()
    for (const server of run.cluster.servers) assert.equal(await run.batchesAhead(server), 0)
  }))

test('a server with an archive does not run ahead', async () =>
  onSite({}, async (site) => {
    const { machine, client } = await beginStore(site)
    const { disk } = machine.process
    disk.profile = { ...disk.profile, syncMaxMs: 0.5 }
    for (let writes = 0; writes < 30; writes++) await client.put('order', 'paid')
    assert.equal(batchesAheadIn(await metricsOf(site, machine)), 0)
  }))

test('if a copy-on-write disk fills up under the write, the reserve makes room for it', async () =>
  simulate({}, async (run) => {
    const { disk } = run.server.process
    disk.capacityBytes = 2 ** 30
    while (disk.peek('data/engine/reserve') === undefined) await run.warmUp()
    await run.warmUp()
    const batches = await run.batchesAhead()
    await run.client.put('order', 'picked')
    disk.impair({ copiesOnWrite: true, capacityBytes: disk.usedBytes })
    await run.client.put('order', 'packed')
    assert.deepEqual([(await run.batchesAhead()) - batches, disk.fullAtMs > 0], [2, true])
  }))

const FAULTS: Readonly<Record<string, (run: Run) => Promise<void>>> = {
  async 'a power loss'({ simulation, server }) {
    await simulation.sleep(1_500)
    server.crash({ keepWrites: false })
  },
  async 'a failed fsync'({ simulation, server }) {
    server.process.disk.fault = (operation) => (operation === 'datasync' ? 'disk-failed' : undefined)
    while (server.up) await simulation.sleep(10)
  },
  async 'a disk that stays full'({ simulation, server }) {
    server.process.disk.fault = (operation) => (['write', 'datasync'].includes(operation) ? 'disk-full' : undefined)
    while (server.up) await simulation.sleep(10)
    server.crash({ keepWrites: false })
  },
}

for (const [name, strike] of Object.entries(FAULTS))
  test(`after ${name} inside the write, the server has shown nothing of it, and recovers`, async () => {
    for (let seed = 1; seed <= 4; seed++)
      await simulate({ seed, options: { engine: seed === 4 ? 'memory' : 'lmdb' } }, async (run) => {
        const seen = await run.observe()
        await run.warmUp()
        const { outcome } = await run.beginSlowWrite()
        void outcome.then((code) => seen.push(`put ${code}`))
        await strike(run)
        await run.simulation.sleep(50)
        assert.deepEqual(seen.splice(0), [], `seed ${seed}`)
        run.server.process.disk.fault = undefined
        run.server.start()
        // The client sends it again, and it takes effect once, whether the first has survived or not.
        assert.equal(await outcome, 'ok')
        run.client.queue('mail').work(async () => void seen.push('job'))
        await run.simulation.sleep(10_000)
        assert.deepEqual(seen.toSorted(), ['event', 'job', 'put ok'], `seed ${seed}`)
      })
  })
