/** Embedded servers on simulated machines, whose directories can be copied. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../../src/client/index.ts'
import { createSimulation, type Simulation } from '../../src/lab/index.ts'
import { simulateLocalStores } from '../../src/lab/local-reads.ts'
import type { Done, Result } from '../../src/platform/base/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import { startEmbedded, type EmbeddedServer, type Runtime, type StartOptions } from '../../src/server/embedded/index.ts'
import { startServer } from '../../src/server/index.ts'

export type Three = [EmbeddedServer, EmbeddedServer, EmbeddedServer]
type Files = ReadonlyMap<string, Uint8Array>

/** The machines a1 and b1 both run the member S1. */
const nameOn = (machine: string): string => `S${machine.slice(1)}`
export const addressOf = (machine: string): string => `${machine}:7701`
export const listOf = (...machines: string[]): Pick<StartOptions, 'cluster'> => ({
  cluster: machines.map((machine) => ({ name: nameOn(machine), address: addressOf(machine) })),
})

const completed = async <T>(start: (done: Done<T>) => void): Promise<T> => {
  const result = await new Promise<Result<T>>(start)
  return result.ok ? result.value : assert.fail(result.error.message)
}

export class Machines {
  readonly simulation: Simulation
  /** Lines such as `a1 warning: …` and `a1 removed: …`. */
  events = ''
  /** The reads that embedded clients have answered without a server. */
  localReads = 0

  constructor(simulation: Simulation) {
    this.simulation = simulation
  }

  async start(machine: string, options: Partial<StartOptions> = {}): Promise<EmbeddedServer> {
    const process = this.simulation.process(machine)
    if (!process.running) process.restart()
    const { world } = process
    const runtime: Runtime = {
      openWorld: () => ({ ...world, stop: () => undefined }),
      startServer,
      localStoresOf: (server) => simulateLocalStores(world, server, () => this.localReads++),
      connect: (client) => connectClient(world, client),
      warn: () => undefined,
      guardExitHandler: (handler) => handler,
    }
    const own = { name: nameOn(machine), listen: addressOf(machine), dataDirectory: 'data' }
    return startEmbedded(runtime, { ...own, clusterKey: new Uint8Array(32), insecure: true, ...options }, (event) => {
      if (event.type === 'warning') this.events += `${machine} warning: ${event.message}\n`
      if (event.type === 'removed') this.events += `${machine} removed: ${event.reason.message}\n`
    })
  }

  /** Starts the machines, and writes through each. */
  async startAll(machines: readonly string[], options: Partial<StartOptions> = listOf(...machines)): Promise<Three> {
    const servers = await Promise.all(machines.map(async (machine) => this.start(machine, options)))
    for (const server of servers) await this.assertServes(server)
    return servers as Three
  }

  async assertServes(server: EmbeddedServer): Promise<void> {
    await server.ready({ timeoutMs: 30_000 })
    const client = connectClient(this.simulation.process('client').world, { endpoints: [server.address] })
    await client.put('through', server.address)
    client.close()
  }

  /** An atomic snapshot of the data directory. */
  async snapshot(machine: string): Promise<Files> {
    const { world, disk } = this.simulation.process(machine)
    const paths: string[] = []
    for (const folder of FOLDERS) {
      const names = await completed<readonly string[]>((done) => world.disk.list(folder, done))
      paths.push(...names.map((name) => `${folder}/${name}`))
    }
    const files = new Map<string, Uint8Array>()
    for (const path of paths) {
      const bytes = disk.peek(path)
      if (bytes !== undefined) files.set(path, bytes.slice())
    }
    return files
  }

  /** Reboots the machine with only these files. */
  async mount(machine: string, files: Files): Promise<void> {
    const process = this.simulation.process(machine)
    process.crash({ keepWrites: true, silent: false })
    process.disk.lose('data')
    process.restart()
    const { disk } = process.world
    for (const folder of FOLDERS) await completed<void>((done) => disk.makeDirectory(folder, done))
    for (const [path, bytes] of files) await completed<void>((done) => disk.replace(path, [bytes], done))
  }
}

const FOLDERS = ['data', 'data/log', 'data/engine']

export function machinesTest(name: string, body: (machines: Machines) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    await simulation.runAsync(async () => body(new Machines(simulation)), { untilMs: 600_000, maxEvents: 5_000_000 })
    assert.deepEqual(simulation.findings, [])
  })
}
