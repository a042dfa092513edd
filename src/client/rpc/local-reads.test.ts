import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulationOf } from '../../lab/sim/simulation.ts'
import { EMPTY, ok } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { LocalReads } from './local-reads.ts'

const OWN = { clusterId: 1n, memberId: 2n, revision: 1, raftTerm: 1 }
const RPC = { path: '/etcdserverpb.KV/Range', message: EMPTY, writes: false, decode: () => ok('local') }
const SERIALIZABLE = { ...RPC, message: Uint8Array.of(1) }
const OPTIONS = { endpoints: [], auth: { username: 'ann', password: 'secret' } }
const STORE = {
  hasUsers: true,
  readableKey: Uint8Array.of(0),
  header: () => OWN,
  get: () => ({ found: [], revision: 1 }),
  prepare: (_path: string, message: Uint8Array) => ({
    consistency: message === SERIALIZABLE.message ? 'serializable' : 'linearizable',
    run: () => EMPTY,
    mayRetry: () => false,
  }),
}
const HOST = {
  cluster: { last: OWN, observe: () => undefined },
  credentials: { open: new Map() },
  deadlineOf: () => Infinity,
}

/** A member with peers, whose barriers the given member answers. */
async function withPeers(
  memberId: bigint,
  play: (
    read: () => Promise<string>,
    endShare: () => number,
    sleep: (ms: number) => Promise<void>,
    reads: LocalReads,
  ) => Promise<void>,
  remoteResponse: unknown = 'remote',
): Promise<void> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const listeners: (() => void)[] = []
  const store = { ...STORE, refresh: () => 'with-peers', onEnded: (listener: () => void) => listeners.push(listener) }
  const host = {
    ...HOST,
    world: simulation.process('application').world,
    call: async () => simulation.sleep(1).then(() => remoteResponse),
    callAt: async () => ({ header: { ...OWN, memberId } }),
  }
  const reads = new LocalReads(host as never, { address: 'a:1', open: async () => store } as never, OPTIONS)
  const endShare = () => listeners.splice(0).map((listener) => listener()).length
  const sleep = async (ms: number) => simulation.sleep(ms)
  await simulation.runAsync(async () => play(async () => reads.call(RPC, {}), endShare, sleep, reads), {
    untilMs: 600_000,
  })
}

test('only a barrier that the own member has answered confirms its state', async () => {
  for (const [memberId, expected] of [
    [OWN.memberId, 'local'],
    [3n, 'remote'],
  ] as const)
    await withPeers(memberId, async (read) => {
      for (let n = 0; n < 10; n++) await read()
      assert.deepEqual(await Promise.all([read(), read(), read()]), ['remote', expected, expected])
    })
})

test('with users, a function reads its revision only once the own member has answered a later read', async () => {
  for (const [memberId, isConfirmed] of [
    [OWN.memberId, true],
    [3n, false],
  ] as const)
    await withPeers(memberId, async (read, _endShare, _sleep, reads) => {
      for (let n = 0; n < 10; n++) await read()
      const earlier = Promise.all([read(), read(), read()])
      await Promise.resolve()
      const options = reads.beginRun()
      await earlier
      assert.equal(reads.getNow([], 1, options), undefined)
      await Promise.all([read(), read(), read()])
      assert.equal(reads.getNow([], 1, options) !== undefined, isConfirmed)
      assert.equal(reads.getNow([], 1, undefined), undefined)
    })
})

test('with users, a serializable read or a lease read confirms no permissions', async () =>
  withPeers(
    OWN.memberId,
    async (read, _endShare, _sleep, reads) => {
      for (let n = 0; n < 10; n++) await read()
      const options = reads.beginRun()
      await reads.call(SERIALIZABLE, {})
      await reads.call(RPC, { trustClocks: true })
      assert.equal(reads.getNow([], 1, options), undefined)
      await read()
      assert.notEqual(reads.getNow([], 1, options), undefined)
    },
    { header: OWN },
  ))

test('closing settles the reads that wait for a burst, although no turn follows', async () => {
  const world = { clock: { monotonicMs: () => 0 }, endOfTurn: () => undefined }
  const store = { ...STORE, refresh: () => 'alone', onEnded: () => undefined }
  const host = { ...HOST, world, call: async () => 'remote' }
  const reads = new LocalReads(host as never, { open: async () => store } as never, OPTIONS)
  for (let n = 0; n < 10; n++) await reads.call(RPC, {})
  const answers: string[] = []
  for (let n = 0; n < 2_000; n++) void reads.call(RPC, {}).then((answer) => answers.push(answer))
  reads.close()
  await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual([answers.length, answers[0], answers.at(-1)], [2_000, 'local', 'remote'])
})

test('a share that has served nothing is not opened again at once', async () =>
  withPeers(OWN.memberId, async (read, endShare, sleep) => {
    const sharesAfterReads = async () => {
      for (let n = 0; n < 10; n++) await read()
      return endShare()
    }
    assert.deepEqual([await sharesAfterReads(), await sharesAfterReads()], [1, 0])
    await sleep(10_000)
    assert.equal(await sharesAfterReads(), 1)
  }))
