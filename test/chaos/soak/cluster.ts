/** The soak's cluster: a server or an application on each host, with TLS and users, and the clients and commands that reach it. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { dirname, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Client, connectClient, type UserOptions } from '../../../src/client/index.ts'
import { CLI, serverName, skeinCommand, writeClusterKey } from '../../../src/lab/real/command-lines.ts'
import type { Hosts } from '../../../src/lab/real/hosts.ts'
import { type CommandLine, createProcess, guard, type RealProcess } from '../../../src/lab/real/process.ts'
import { ROOT } from '../../../src/lab/scenarios/mixed/users.ts'
import { failure, SkeinError } from '../../../src/platform/base/index.ts'
import type { TlsOptions, World } from '../../../src/platform/world/index.ts'
import type { Pair } from '../../support/certificates.testkit.ts'
import type { ApplicationOptions } from './application.ts'
import { heapDirectoryOf, SPARED_SERVER } from './resources.ts'

/** Packing starts at a quarter of this quota, with packs of a 32nd. */
export const OBJECT_QUOTA_BYTES: number = 32 * 2 ** 20
const PORT = 7701
const REQUEST_TIMEOUT_MS = 5_000
const COMMAND_LIMIT_MS = 180_000
const RECOVERY_LIMIT_MS = 90_000
const RETRY_LIMIT_MS = 180_000
const RETRY_MS = 500
/** Short retention, so that the history stops growing early. Cheap password hashes, because clients log in often. */
const SETTINGS = {
  autoCompaction: { mode: 'periodic', retentionMs: 300_000 },
  corruptCheckMs: 120_000,
  bcryptCost: 4,
  objectQuotaBytes: OBJECT_QUOTA_BYTES,
} as const
const SERVER_FLAGS = [
  `--auto-compaction-retention=${SETTINGS.autoCompaction.retentionMs}ms`,
  `--corrupt-check-interval=${SETTINGS.corruptCheckMs}ms`,
  `--bcrypt-cost=${SETTINGS.bcryptCost}`,
  `--object-quota-bytes=${SETTINGS.objectQuotaBytes}`,
]
/** Packs are otherwise swept once a day. Only an embedded server has this option. */
const SWEEP_MS = 60_000
const APPLICATION = fileURLToPath(new URL('application.js', import.meta.url))
/** V8 resizes its young generation by over 100 MiB with the allocation rate, which would look like a leak or hide one. */
const heapProbeFlags = (directory: string): readonly string[] => [
  '--min-semi-space-size=16',
  '--max-semi-space-size=16',
  '--expose-gc',
  '--import',
  `${new URL('heap-probe.js', import.meta.url).href}?directory=${encodeURIComponent(heapDirectoryOf(directory))}`,
]

export type SoakCluster = {
  readonly world: World
  readonly directory: string
  readonly endpoints: readonly string[]
  readonly processes: readonly RealProcess[]
  /** The indexes of the processes that are applications. */
  readonly embedded: readonly number[]
  readonly tls: TlsOptions
  /** `server` pins the client to one server. */
  connect(auth: UserOptions | undefined, server?: number): Client
  /** The command line of a server of this build, or of the build of `cli`. */
  commandOf(server: number, cli?: string): CommandLine
  /** Runs a `skein` command as root. Rejects with a `SkeinError` unless it exits with 0. */
  skein(...args: readonly string[]): Promise<void>
  /** Rejects if a server does not become healthy in time. */
  awaitHealthy(): Promise<void>
  stop(): Promise<void>
}

export type Site = {
  readonly world: World
  readonly hosts: Hosts
  readonly ca: string
  readonly certificate: Pair
}

/** Prepares a cluster whose id derives from `token`, and starts no server. Those in `embedded` run in applications. */
export function createCluster(
  { world, hosts, ca, certificate }: Site,
  directory: string,
  token: string,
  embedded: readonly number[] = [],
): SoakCluster {
  const endpoints = hosts.addresses.map((address) => `${address}:${PORT}`)
  const tls = { ca: readFileSync(ca, 'utf8') }
  const flags = [...SERVER_FLAGS, '--cluster-token', token]
  flags.push('--tls-ca', ca, '--tls-cert', certificate.cert, '--tls-key', certificate.key)
  writeClusterKey(directory)
  const applicationOf = (server: number, cli: string): ApplicationOptions => ({
    sourceDirectory: dirname(dirname(cli)),
    isPreviousRelease: cli !== CLI,
    clusterDirectory: directory,
    server: {
      ...SETTINGS,
      name: serverName(server),
      listen: endpoints[server] as string,
      dataDirectory: join(directory, serverName(server)),
      cluster: endpoints.map((address, i) => ({ name: serverName(i), address })),
      clusterToken: token,
      tls: { files: { ca, cert: certificate.cert, key: certificate.key } },
      tuning: { files: { sweepMs: SWEEP_MS } },
    },
    endpoints,
    ca: tls.ca,
  })
  const commandOf: SoakCluster['commandOf'] = (server, cli = CLI) => {
    const [node, ...args]: CommandLine = embedded.includes(server)
      ? [process.execPath, APPLICATION, JSON.stringify(applicationOf(server, cli))]
      : skeinCommand({ directory, endpoints }, server, flags, cli)
    return hosts.on(server, [node, ...(server === SPARED_SERVER ? heapProbeFlags(directory) : []), ...args])
  }
  const processes = endpoints.map((_, server) => createProcess(commandOf(server)))
  return {
    world,
    directory,
    endpoints,
    processes,
    embedded,
    tls,
    commandOf,
    connect: (auth, server) =>
      connectClient(world, {
        endpoints: server === undefined ? endpoints : endpoints.slice(server, server + 1),
        tls,
        timeoutMs: REQUEST_TIMEOUT_MS,
        ...(auth && { auth }),
      }),
    skein: async (...args) =>
      runCommand(args, {
        SKEIN_ENDPOINTS: endpoints.join(),
        SKEIN_TLS_CA: ca,
        SKEIN_USER: `${ROOT.username}:${ROOT.password}`,
      }),
    async awaitHealthy() {
      const endMs = performance.now() + RECOVERY_LIMIT_MS
      for (const [server, endpoint] of endpoints.entries())
        while (!(await isHealthy(endpoint, tls.ca))) {
          const { isUp, stderrTail } = processes[server] as RealProcess
          if (!isUp) throw new Error(`${serverName(server)} has exited: ${stderrTail.trim()}`)
          if (performance.now() > endMs)
            throw new Error(`${serverName(server)} is not healthy after ${RECOVERY_LIMIT_MS / 1_000} s without faults`)
          await pause(RETRY_MS)
        }
    },
    stop: async () => void (await Promise.all(processes.map(async (server) => server.kill()))),
  }
}

function runCommand(args: readonly string[], variables: Readonly<Record<string, string>>): Promise<void> {
  const options = { env: { ...process.env, ...variables }, timeout: COMMAND_LIMIT_MS }
  return new Promise((resolve, reject) => {
    const child = execFile(process.execPath, [CLI, ...args], options, (error, _stdout, stderr) => {
      if (error === null) return resolve()
      const message = `skein ${args[0]} exited with ${error.code ?? error.signal}: ${stderr.trim()}`
      return reject(new SkeinError(failure(error.code === 70 ? 'internal' : 'unreachable', message)))
    })
    guard(child)
  })
}

function isHealthy(endpoint: string, ca: string): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { ca, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }
    get(`https://${endpoint}/health`, options, (response) => {
      response.on('error', () => undefined).resume()
      resolve(response.statusCode === 200)
    }).on('error', () => resolve(false))
  })
}

/** Repeats an idempotent step until the faults let it succeed. Several pauses between faults fit into its time limit. */
export async function retry<T>(step: () => Promise<T>, pauseMs: number = RETRY_MS): Promise<T> {
  const endMs = performance.now() + RETRY_LIMIT_MS
  for (;;) {
    try {
      return await step()
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code === 'internal' || performance.now() > endMs) throw error
    }
    await pause(pauseMs)
  }
}
