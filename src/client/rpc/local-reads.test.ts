import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulationOf } from '../../lab/sim/simulation.ts'
import { EMPTY, ok } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { LocalReads } from './local-reads.ts'

const OWN = { clusterId: 1n, memberId: 2n, revision: 1, raftTerm: 1 }
const RPC = { path: '/etcdserverpb.KV/Range', message: EMPTY, writes: false, decode: () => ok('local') }

/** A member with peers, whose barriers the given member answers. */
async function withPeers(
  memberId: bigint,
  play: (read: () => Promise<string>, endShare: () => number, sleep: (ms: number) => Promise<void>) => Promise<void>,
): Promise<void> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const listeners: (() => void)[] = []
  const store = {
    readableKey: Uint8Array.of(0),
    refresh: () => 'with-peers',
    onEnded: (listener: () => void) => listeners.push(listener),
    header: () => OWN,
    prepare: () => ({ consistency: 'linearizable', run: () => EMPTY }),
  }
  const host = {
    world: simulation.process('application').world,
    cluster: { last: OWN, observe: () => undefined },
    credentials: { open: new Map() },
    deadlineOf: () => Infinity,
    call: async () => simulation.sleep(1).then(() => 'remote'),
    callAt: async () => ({ header: { ...OWN, memberId } }),
  }
  const reads = new LocalReads(host as never, { address: 'a:1', open: async () => store } as never, { endpoints: [] })
  const endShare = () => listeners.splice(0).map((listener) => listener()).length
  const sleep = async (ms: number) => simulation.sleep(ms)
  await simulation.runAsync(async () => play(async () => reads.call(RPC, {}), endShare, sleep), { untilMs: 600_000 })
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
