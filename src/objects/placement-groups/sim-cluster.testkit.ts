/** A harness for integration tests of blob storage on simulated clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../../client/index.ts'
import type { SimCluster, SimServer, Simulation } from '../../lab/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { askS3, type SimS3Answer, type SimS3Request } from './sim-s3.testkit.ts'

/** SKEIN_TELL=1 prints what the servers log. */
const PRINTS_LOGS = process.env['SKEIN_TELL'] !== undefined
const SIZES = { inlineBytes: 1024, chunkBytes: 16_384, blockBytes: 1024 }

export type Harness = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  /** The names of the events that the servers have logged. */
  readonly events: readonly string[]
  readonly ask: (server: number, request: SimS3Request) => Promise<SimS3Answer>
}

export const contentOf = (sizeBytes: number, salt: number): Uint8Array =>
  Uint8Array.from({ length: sizeBytes }, (_, at) => (at * 31 + (at >> 8) * 7 + salt) & 0xff)

export function clusterTest(
  name: string,
  {
    servers = 3,
    seed,
    quotaBytes,
    ...files
  }: { servers?: number; seed: number; quotaBytes?: number; scrubMs?: number; dayMs?: number; inlineBytes?: number },
  run: (b: Harness) => Promise<void>,
): void {
  test(name, async () => {
    const events: string[] = []
    const simulation = createSimulation({
      seed,
      yieldMacrotask,
      onFinding: (finding) => void (PRINTS_LOGS && console.log(finding)),
      onLog(process, atMs, _level, event, fields) {
        events.push(event)
        if (PRINTS_LOGS) console.log(atMs.toFixed(1), process, event, fields)
      },
    })
    const cluster = createSimCluster(simulation, servers, {
      ...(quotaBytes !== undefined && { quotaBytes }),
      tuning: { files: { ...SIZES, ...files } },
    })
    await simulation.runAsync(async () => {
      while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
      const process = simulation.process('client')
      const client = connectClient(process.world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
      await client.buckets.create('photos')
      const key = await client.accessKeys.create()
      client.close()
      await run({
        simulation,
        cluster,
        events,
        ask: (server, request) => askS3(process, cluster.endpoints[server] ?? '', key, request),
      })
    })
    assert.deepEqual([cluster.problems, simulation.findings], [[], []])
  })
}

export async function until(b: Harness, what: string, condition: () => boolean, limitMs = 120_000): Promise<void> {
  const endMs = b.simulation.nowMs + limitMs
  while (!condition()) {
    assert.ok(
      b.simulation.nowMs < endMs,
      JSON.stringify(b.cluster.servers.map(filesOf)) + `not within ${limitMs} ms: ${what}`,
    )
    await b.simulation.sleep(100)
  }
}

export const filesOf = (server: SimServer): readonly string[] =>
  server.process.disk
    .files()
    .map(({ path }) => path)
    .filter((path) => path.includes('/files/'))
    .map((path) => path.slice(path.lastIndexOf('/') + 1))
    .sort()

/** Whether all servers have the same chunks, and at least one. */
export const areEqual = ({ cluster }: Harness): boolean => {
  const [first = [], ...others] = cluster.servers.map(filesOf)
  return first.length > 0 && others.every((files) => files.join() === first.join())
}
