/** Clusters of real servers inside the test process: real sockets on loopback, real files in a temporary directory. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connectClient, type ClientOptions } from '../../src/client/index.ts'
import type { RunningServer, ServerOptions } from '../../src/cluster/member/index.ts'
import { startServer, type PageFiles } from '../../src/server/index.ts'
import { freePorts, openNodeWorld } from '../../src/platform/world/node/index.ts'

/** A timeout that is long enough even on a busy machine. */
const TIMEOUT_MS = 60_000

export type TestServer = { readonly name: string; readonly address: string; readonly running: RunningServer }

export type TestCluster = {
  readonly servers: readonly TestServer[]
  readonly endpoints: readonly string[]
  readonly directory: string
  leader(): TestServer | undefined
  close(): Promise<void>
}

/**
 * Starts `count` servers and waits until all agree on a leader. `options` may be a function of the server's index.
 * `page` supplies the console's files, which are omitted by default. Servers beyond the option `voterCount` join as data
 * servers.
 */
export async function startCluster(
  count: number,
  options: Partial<ServerOptions> | ((place: number) => Partial<ServerOptions>) = {},
  page?: PageFiles,
): Promise<TestCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-test-'))
  const ports = await freePorts(count)
  const members = ports.map((port, i) => ({ name: `S${i + 1}`, address: `127.0.0.1:${port}` }))
  const optionsAt = (place: number): Partial<ServerOptions> =>
    typeof options === 'function' ? options(place) : options
  const founders = members.slice(0, optionsAt(0).voterCount)
  const started = await Promise.allSettled(
    members.map(async (member, place): Promise<TestServer> => {
      const world = openNodeWorld({
        onFail: (violation) => {
          throw violation
        },
      })
      const running = await new Promise<RunningServer>((resolve, reject) => {
        startServer(
          world,
          {
            name: member.name,
            dataDirectory: join(directory, member.name),
            listen: member.address,
            ...(place < founders.length ? { cluster: founders } : { join: founders.map(({ address }) => address) }),
            clusterKey: new Uint8Array(32).fill(7),
            ...optionsAt(place),
          },
          () => {},
          (result) => (result.ok ? resolve(result.value) : reject(new Error(result.error.message))),
          page,
        )
      })
      return { name: member.name, address: member.address, running }
    }),
  )
  const servers = started.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
  const close = async (): Promise<void> => {
    await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.running.stop(resolve))))
    rmSync(directory, { recursive: true, force: true })
  }
  try {
    for (const one of started) if (one.status === 'rejected') throw one.reason
    await until(() => {
      const known = servers.map((server) => server.running.status().leader)
      return known.every((id) => id !== undefined && id === known[0])
    })
  } catch (error) {
    await close()
    throw error
  }
  return {
    servers,
    endpoints: servers.map((server) => server.address),
    directory,
    leader: () => servers.find((server) => server.running.status().role === 'leader'),
    close,
  }
}

/** Polls until the condition is true. Rejects after `limitMs`. */
export async function until(condition: () => boolean, limitMs: number = TIMEOUT_MS): Promise<void> {
  const end = Date.now() + limitMs
  while (!condition()) {
    if (Date.now() > end)
      throw new Error(`the condition did not come true within ${limitMs} ms: ${condition.toString()}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/** Resolves once each of these servers reports that it is ready. */
export async function allReady(endpoints: readonly string[]): Promise<void> {
  const isReady = async (endpoint: string): Promise<boolean> => (await fetch(`http://${endpoint}/readyz`)).ok
  const end = Date.now() + TIMEOUT_MS
  while (!(await Promise.all(endpoints.map(isReady))).every(Boolean)) {
    if (Date.now() > end) throw new Error(`not all of ${endpoints.join(', ')} are ready after ${TIMEOUT_MS} ms`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/**
 * Resolves once each server lists all members with names and addresses, which a member publishes only after it knows a
 * leader.
 */
export async function allListed(endpoints: readonly string[], options: Partial<ClientOptions> = {}): Promise<void> {
  const world = openNodeWorld({ onFail: assert.ifError })
  const end = Date.now() + TIMEOUT_MS
  for (const endpoint of endpoints) {
    const client = connectClient(world, { ...options, endpoints: [endpoint] })
    try {
      while ((await client.memberList()).members.some(({ name }) => name === '')) {
        if (Date.now() > end) throw new Error(`${endpoint} does not know all names after ${TIMEOUT_MS} ms`)
        await new Promise((resolve) => setTimeout(resolve, 5))
      }
    } finally {
      client.close()
    }
  }
}
