/** A simulated cluster for integration tests of object backup and restore. */
import assert from 'node:assert/strict'
import { connectClient, connectObjectBackup, type Client, type ObjectBackupCalls } from '../../client/index.ts'
import {
  BackupStore,
  createSimCluster,
  createSimulation,
  WELL,
  type SimCluster,
  type SimProcess,
  type Simulation,
} from '../../lab/index.ts'
import { askS3 } from '../../objects/placement-groups/sim-s3.testkit.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { BackupSource, BackupContext, RestoreReport, SaveReport } from './index.ts'
import { restoreObjects, saveCluster } from './index.ts'

export type Stage = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  readonly calls: ObjectBackupCalls
  readonly context: BackupContext
  readonly store: BackupStore
  /** Sends an S3 request, and resolves with the status and body. */
  readonly s3: (method: string, path: string, body?: Uint8Array) => Promise<readonly [number, Uint8Array]>
  /** Runs a backup, calling `between` between its two object listings. */
  readonly save: (between?: () => Promise<unknown>, calls?: ObjectBackupCalls) => Promise<SaveReport>
  readonly restore: (
    saved: SaveReport,
    restoreOptions?: Partial<Parameters<typeof restoreObjects>[3]>,
    calls?: ObjectBackupCalls,
  ) => Promise<RestoreReport>
}

export function withCluster(use: (stage: Stage) => Promise<void>, tuning: object = {}): () => Promise<void> {
  return async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const cluster = createSimCluster(simulation, 3, {
      tuning: { files: { inlineBytes: 1024, chunkBytes: 16_384, blockBytes: 1024, ...tuning } },
    })
    await simulation.runAsync(async () => {
      while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
      const process: SimProcess = simulation.process('application')
      const options = { endpoints: cluster.endpoints, timeoutMs: 20_000 }
      const client = connectClient(process.world, options)
      const calls = connectObjectBackup(process.world, options)
      await client.buckets.create('photos')
      const key = await client.accessKeys.create()
      const store = new BackupStore(simulation)
      const context = { world: process.world, target: store.target(process.world, WELL, () => 1) }
      await use({
        simulation,
        cluster,
        client,
        calls,
        context,
        store,
        async s3(method, path, body) {
          const response = await askS3(process, cluster.endpoints[0] ?? '', key, {
            method,
            path,
            ...(body && { body }),
          })
          return [response.status, response.body]
        },
        async save(between = async () => Promise.resolve(), files = calls) {
          const spaces: BackupSource['spaces'] = new Map([
            [
              'default',
              {
                minRevision: async () => {
                  await between()
                  return 0
                },
                async *chunks() {
                  for await (const { bytes } of client.maintenance.snapshot()) yield bytes
                },
                servers: async () => Promise.resolve([]),
              },
            ],
          ])
          return saveCluster(context, { cluster: 'c', spaces, files, owner: 'test' })
        },
        async restore({ manifest }, restoreOptions = {}, own = calls) {
          assert.ok(manifest.files !== undefined)
          return restoreObjects(context, own, manifest.files, { start: '', ...restoreOptions })
        },
      })
      client.close()
      calls.close()
    })
    assert.deepEqual([...cluster.problems, ...simulation.findings], [])
  }
}
