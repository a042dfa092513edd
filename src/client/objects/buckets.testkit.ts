/** Test harness: a simulated cluster with the bucket `photos`. */
import { test } from 'node:test'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient, type Bucket, type Client, type ClientOptions } from '../index.ts'

export type BucketScene = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  readonly photos: Bucket
  /** Connects another client from the process `app`. */
  readonly connect: (options?: Partial<ClientOptions>) => Client
}

export function bucketTest(name: string, servers: number, run: (scene: BucketScene) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const cluster = createSimCluster(simulation, servers, {})
    await simulation.runAsync(async () => {
      await simulation.sleep(3_000)
      const connect: BucketScene['connect'] = (options) =>
        connectClient(simulation.process('app').world, { endpoints: cluster.endpoints.slice(0, servers), ...options })
      const client = connect()
      await client.buckets.create('photos')
      await run({ simulation, cluster, client, photos: client.bucket('photos'), connect })
    })
  })
}

/** Bytes whose pattern does not repeat at any size of a buffer. */
export function patterned(sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes)
  for (let at = 0; at < sizeBytes; at++) bytes[at] = at % 251
  return bytes
}

export async function keysOf(objects: AsyncIterable<{ readonly key: string }>): Promise<readonly string[]> {
  const keys: string[] = []
  for await (const { key } of objects) keys.push(key)
  return keys
}
