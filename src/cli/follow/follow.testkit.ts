/** A simulated etcd and a cluster that follows it. A Skein server plays the etcd, which cannot run in the simulator. */
import assert from 'node:assert/strict'
import { concatBytes } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { startServer } from '../../server/index.ts'
import { createSimCluster, type SimCluster, type Simulation } from '../../lab/index.ts'
import { restoreServer } from '../../cluster/member/index.ts'
import { migrationClustersOf } from '../../ops/node/follow/sides.ts'
import type { MigrationClusters } from '../../ops/follow/phases.ts'

export type Pair = {
  readonly old: SimCluster
  readonly endpoints: readonly string[]
  /** Crashes a server of the new cluster, and starts it again after this time. */
  crash(at: number, downMs: number): Promise<void>
  connect(process: string, endpoints: readonly string[]): Client
  /** The migration dependencies of a simulated follower or `finish` process. */
  sides(process: string): MigrationClusters
}

const CLIENT_MS = 60_000

/** `fill` writes to the etcd before the snapshot is made. */
export async function makePair(
  simulation: Simulation,
  servers: number,
  fill: (etcd: Client) => Promise<void>,
): Promise<Pair> {
  const old = createSimCluster(simulation, 1)
  const connect = (name: string, endpoints: readonly string[]): Client =>
    connectClient(simulation.process(name).world, { endpoints, timeoutMs: CLIENT_MS })
  await simulation.sleep(3_000)
  const etcd = connect('filler', old.endpoints)
  await fill(etcd)
  const parts: Uint8Array[] = []
  for await (const { bytes } of etcd.maintenance.snapshot()) parts.push(bytes)
  etcd.close()

  const members = Array.from({ length: servers }, (_, i) => {
    const name = `N${1 + i}`
    return { name, address: `${name}:2379` }
  })
  const common = { dataDirectory: 'data', cluster: members, clusterToken: 'new', engine: 'memory' } as const
  const start = async ({ name, address }: { readonly name: string; readonly address: string }): Promise<void> => {
    const options = { ...common, name, listen: address, clusterKey: new Uint8Array(32).fill(9), insecure: true }
    const started = await new Promise<string>((done) =>
      startServer(
        simulation.process(name).world,
        options,
        () => undefined,
        (result) => done(result.ok ? 'ok' : result.error.message),
      ),
    )
    assert.equal(started, 'ok')
  }
  for (const { name } of members) {
    const { world } = simulation.process(name)
    await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
    const made = await new Promise((done) =>
      restoreServer(world, { ...common, name, file: 'backup', follows: true }, ({ ok }) => done(ok)),
    )
    assert.equal(made, true)
  }
  await Promise.all(members.map(start))
  const endpoints = members.map(({ address }) => address)
  return {
    old,
    endpoints,
    connect,
    async crash(at, downMs) {
      const member = members[at]
      assert.ok(member)
      const process = simulation.process(member.name)
      process.crash({ silent: false })
      await simulation.sleep(downMs)
      process.restart()
      await start(member)
    },
    sides(name) {
      const { world } = simulation.process(name)
      const pause = async (ms: number): Promise<void> => simulation.sleep(ms)
      return { ...migrationClustersOf(world, connect(name, old.endpoints), connect(name, endpoints)), pause }
    },
  }
}

/** The code with which a call fails, or `done`. */
export const codeOf = async (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'done',
    (error: { readonly code: string }) => error.code,
  )
