/**
 * Measures the cost of a network partition for an available space. One of three servers is isolated, both sides write
 * counters, and then the partition heals.
 */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { createServerConnection, type ServerConnection } from '../src/client/rpc/index.ts'
import { Skein, type Client } from '../src/index.ts'
import { deploy } from '../src/lab/real/index.ts'
import {
  AVAILABLE_PATHS,
  AVAILABLE_WRITE,
  SPACE_METADATA,
  VALUE_TYPE,
  WRITE_ACTION,
} from '../src/protocol/wire/index.ts'
import type { World } from '../src/platform/world/index.ts'
import { openNodeWorld } from '../src/platform/world/node/index.ts'
import { createSpace } from './create-space.ts'
import { makeDirectory, removeDirectory } from './cleanup.ts'
import { inParallel, pause } from './operations/row.ts'

const SERVERS = 3
const CUT_OFF = 2
/** The maximum number of operations per request. */
const BATCH = 128
const WIDTH = 16
const LIMIT_MS = 600_000
const NAME_DIGITS = 12
/** The size of a counter's name and amount. */
const COUNTER_BYTES = NAME_DIGITS + 8
const MIB = 1_048_576

export async function measureHealing(counters: number): Promise<void> {
  const directory = makeDirectory('skein-healing-')
  const cluster = await deploy('skein', SERVERS, 0, directory)
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const ports = cluster.clientPorts.map((port) => `127.0.0.1:${port}`)
  const clients = ports.map((endpoint) => Skein.connect({ endpoints: [endpoint], timeoutMs: 60_000 }))
  const connections = ports.map((endpoint) => createServerConnection(world, endpoint, undefined, 2_000))
  try {
    for (const server of cluster.processes) server.start()
    await createSpace(clients[0] as Client, 'counters', 'available')
    const before = await figuresOf(ports)
    // The first quarter of the writes measures the cost per change while connected; the rest, the partition's cost.
    const first = counters / 4
    await count(world, connections.slice(0, 1), 0, first)
    await untilEqual(clients, first)
    const spread = await figuresOf(ports)
    const bytes = (spread.bulkBytes - before.bulkBytes) / first / (SERVERS - 1)
    console.log(`Bytes sent for each change and peer, beside name and amount: ${(bytes - COUNTER_BYTES).toFixed(1)}`)

    const cut = cluster.member(CUT_OFF)
    for (const { proxy } of cut) proxy.set({ type: 'cut' })
    await Promise.all([
      count(world, connections.slice(0, CUT_OFF), first, counters),
      count(world, connections.slice(CUT_OFF), counters, counters + BATCH),
    ])
    const alone = await figuresOf(ports)
    for (const { proxy } of cut) proxy.set(undefined)
    const began = performance.now()
    await untilEqual(clients, counters + BATCH)
    const seconds = (performance.now() - began) / 1_000
    const healed = await figuresOf(ports)
    const sent = (healed.bulkBytes - alone.bulkBytes) / MIB
    const missed = (counters - first).toLocaleString('en')
    console.log(
      `A partition healed after ${missed} changes: converged after ${seconds.toFixed(1)} s and ${sent.toFixed(0)} MiB`,
    )
    const disk = sizeOf(join(directory, 'S1')) / MIB
    const memory = healed.residentBytes / MIB
    console.log(
      `${counters.toLocaleString('en')} counters take ${disk.toFixed(0)} MiB of disk and ${memory.toFixed(0)} MiB of memory`,
    )
  } finally {
    for (const client of clients) client.close()
    for (const connection of connections) connection.close()
    world.stop()
    await cluster.close()
    removeDirectory(directory)
  }
}

const nameOf = (number: number): string => String(number).padStart(NAME_DIGITS, '0')

/** Increments each counter in the range, in batches of the maximum size. */
async function count(world: World, connections: readonly ServerConnection[], from: number, to: number): Promise<void> {
  const encoder = new TextEncoder()
  const none = new Uint8Array(0)
  await inParallel(Math.ceil((to - from) / BATCH), WIDTH, async (batch) => {
    const begin = from + batch * BATCH
    const operations = Array.from({ length: Math.min(BATCH, to - begin) }, (_, i) => ({
      type: VALUE_TYPE.counter,
      name: encoder.encode(nameOf(begin + i)),
      map: none,
      action: WRITE_ACTION.put,
      value: none,
      amount: 1n,
      ttlMs: 0,
    }))
    const message = AVAILABLE_WRITE.encode({ operations, copies: 1 })
    const metadata = new Map([[SPACE_METADATA, 'counters']])
    const connection = connections[batch % connections.length] as ServerConnection
    const deadlineMs = world.clock.monotonicMs() + 60_000
    await new Promise<void>((resolve, reject) => {
      connection.call({ path: AVAILABLE_PATHS.write, metadata: () => metadata, message, deadlineMs }, ({ status }) =>
        status.code === 0 ? resolve() : reject(new Error(status.message)),
      )
    })
  })
}

/**
 * Waits until every replica has all counters. Replication preserves write order, so checking the last requests is
 * enough. Several are checked, because requests run concurrently.
 */
async function untilEqual(clients: readonly Client[], counters: number): Promise<void> {
  const endMs = performance.now() + LIMIT_MS
  const last = Array.from({ length: 3 * WIDTH }, (_, i) => counters - 1 - i * BATCH)
    .filter((number) => number >= 0)
    .map(nameOf)
  for (const client of clients) {
    const space = client.space('counters', { kind: 'available' })
    for (const name of last) {
      while ((await space.counter(name).get()) !== 1) {
        if (performance.now() > endMs) throw new Error(`the replicas have not converged after ${LIMIT_MS} ms`)
        await pause(20)
      }
    }
  }
}

type Figures = { readonly bulkBytes: number; readonly residentBytes: number }

/** Returns the replication bytes sent by all servers, and the first server's resident memory. */
async function figuresOf(ports: readonly string[]): Promise<Figures> {
  const pages = await Promise.all(ports.map(async (port) => (await fetch(`http://${port}/metrics`)).text()))
  const sum = (page: string, pattern: RegExp): number =>
    page
      .split('\n')
      .reduce((total, line) => total + (pattern.test(line) ? Number(line.slice(line.lastIndexOf(' '))) : 0), 0)
  return {
    bulkBytes: pages.reduce((total, page) => total + sum(page, /^skein_link_sent_bytes_total\{.*lane="bulk"/), 0),
    residentBytes: sum(pages[0] ?? '', /^process_resident_memory_bytes /),
  }
}

function sizeOf(path: string): number {
  const stats = statSync(path)
  if (!stats.isDirectory()) return stats.blocks * 512
  return readdirSync(path).reduce((total, name) => total + sizeOf(join(path, name)), 0)
}
