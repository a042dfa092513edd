/** The soak's cluster: a server or an application on each host, with TLS and users, and the clients and commands that reach it. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Client, type ClientOptions, connectClient, type UserOptions } from '../../../src/client/index.ts'
import { CLI, serverName, skeinCommand, writeClusterKey } from '../../../src/lab/real/command-lines.ts'
import type { Hosts } from '../../../src/lab/real/hosts.ts'
import { type CommandLine, createProcess, guard, type RealProcess } from '../../../src/lab/real/process.ts'
import { APPLICATION_USER, ROOT } from '../../../src/lab/scenarios/mixed/users.ts'
import { failure, SkeinError } from '../../../src/platform/base/index.ts'
import type { TlsOptions, World } from '../../../src/platform/world/index.ts'
import type { Pair } from '../../support/certificates.testkit.ts'
import type { ApplicationOptions, WorkerKind } from './application.ts'
import { type Layout, SPARED_SERVER, zoneOf } from './layout.ts'
import { heapDirectoryOf, SMALL_WAL } from './resources.ts'

/** Packing starts at a quarter of this quota, with packs of a 32nd. */
export const OBJECT_QUOTA_BYTES: number = 32 * 2 ** 20
/** With data servers. Well above a fault and a restart, or a data server would take a voter's place for good. */
export const REPLACE_AFTER_MS = 60_000
export const ARCHIVE_KEY: string = randomBytes(32).toString('hex')
const PORT = 7701
const REQUEST_TIMEOUT_MS = 5_000
const COMMAND_LIMIT_MS = 180_000
/** A restore or a verification reads the archive of every member that the run has replaced. */
const READING_LIMIT_MS = 480_000
const RECOVERY_LIMIT_MS = 90_000
/** The limit of every check of liveness. */
export const RETRY_LIMIT_MS = 180_000
const RETRY_MS = 500
const POLL_MS = 1_000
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
/** The previous release lacks the calls of the other workers. */
const PREVIOUS_WORKERS: readonly WorkerKind[] = ['queues']
const APPLICATION = fileURLToPath(new URL('application.js', import.meta.url))
/**
 * V8 resizes its young generation by over 100 MiB with the allocation rate, which would look like a leak or hide one. The
 * size applies to every thread.
 */
const heapProbeFlags = (directory: string): readonly string[] => [
  '--min-semi-space-size=4',
  '--max-semi-space-size=4',
  '--expose-gc',
  '--import',
  `${new URL('heap-probe.js', import.meta.url).href}?directory=${encodeURIComponent(heapDirectoryOf(directory))}`,
]

export type ClusterPlan = {
  readonly layout: Layout
  readonly hasZones: boolean
  /** Whether the embedded servers of this build have continuous backup. */
  readonly hasArchive: boolean
  /** The length of a day in lifecycle rules, which only an embedded server can change. */
  readonly dayMs: number | undefined
  readonly workers: readonly WorkerKind[]
}

type CommandOptions = {
  /** The CLI of another build. */
  readonly cli?: string
  /** Lets an application start on an empty disk. */
  readonly replaceLostDisk?: true
  /** Lets several processes of an application share the directory. */
  readonly isShared?: true
}

type StandIn = readonly [server: number, process: RealProcess]

export type SoakCluster = ClusterPlan & {
  readonly world: World
  readonly hosts: Hosts
  readonly directory: string
  /** Those of the layout's servers. One further host is free for autoscaling. */
  readonly endpoints: readonly string[]
  readonly processes: readonly RealProcess[]
  readonly tls: TlsOptions
  /** Of all servers, in the order of `processes`. */
  readonly addresses: readonly string[]
  /** The flags with which a `skein` command connects as root. */
  readonly rootFlags: readonly string[]
  /** `server` pins the client to one server. */
  connect(auth: UserOptions | undefined, server?: number, options?: Partial<ClientOptions>): Client
  commandOf(server: number, options?: CommandOptions): CommandLine
  /** Runs a `skein` command as root. */
  skein(...args: readonly string[]): Promise<void>
  /** Starts the voters and then the data servers, and waits until all are healthy. */
  start(options?: CommandOptions): Promise<void>
  /** Rejects if a server does not pass the probe in time. `standIn` runs that server instead of its usual process. */
  awaitHealthy(probe?: '/health' | '/readyz', standIn?: StandIn): Promise<void>
  stop(): Promise<void>
}

export type Site = {
  readonly world: World
  readonly hosts: Hosts
  readonly ca: string
  readonly certificate: Pair
}

const addressesOf = (hosts: Hosts): readonly string[] => hosts.addresses.map((address) => `${address}:${PORT}`)

/** Outside the data directory, which a move to an empty disk deletes. */
export const applicationLogOf = (directory: string, server: number): string =>
  join(directory, `${serverName(server)}.log`)

/** Outside the cluster's directory, in which the checkers look for blobs. */
export const archiveOf = (directory: string): string => `${directory}-archive`

/** The bundles that applications import, or the modules of a release that has none. */
function entryPointsOf(cli: string): string {
  const dist = join(cli, '..', '..', '..')
  return join(dist, existsSync(join(dist, 'lib')) ? 'lib' : 'src')
}

function commandLines(
  { hosts, ca, certificate }: Site,
  directory: string,
  token: string,
  plan: ClusterPlan,
): SoakCluster['commandOf'] {
  const { layout, hasZones, hasArchive, dayMs, workers } = plan
  const endpoints = addressesOf(hosts)
  const founders = endpoints.slice(0, layout.voters)
  const hasDataServers = layout.voters < layout.servers
  const flagsOf = (server: number): readonly string[] => [
    ...SERVER_FLAGS,
    `--cluster-token=${token}`,
    `--tls-ca=${ca}`,
    `--tls-cert=${certificate.cert}`,
    `--tls-key=${certificate.key}`,
    ...(hasZones ? [`--zone=${zoneOf(server)}`] : []),
    ...(hasDataServers ? [`--voters=${layout.voters}`, `--replace-after=${REPLACE_AFTER_MS}ms`] : []),
    ...(server >= layout.servers ? ['--rejoin'] : []),
  ]
  const applicationOf = (
    server: number,
    { cli = CLI, replaceLostDisk, isShared }: CommandOptions,
  ): ApplicationOptions => ({
    sourceDirectory: entryPointsOf(cli),
    clusterDirectory: directory,
    logFile: applicationLogOf(directory, server),
    isShared: isShared === true,
    workers: workers.filter((kind) => cli === CLI || PREVIOUS_WORKERS.includes(kind)),
    server: {
      ...SETTINGS,
      name: serverName(server),
      listen: endpoints[server] as string,
      dataDirectory: join(directory, serverName(server)),
      ...(server >= layout.voters || replaceLostDisk
        ? { join: founders }
        : { cluster: founders.map((address, i) => ({ name: serverName(i), address })) }),
      ...(replaceLostDisk && { replaceLostDisk }),
      ...(hasZones && { zone: zoneOf(server) }),
      ...(hasDataServers && { voterCount: layout.voters, replaceAfterMs: REPLACE_AFTER_MS }),
      ...(hasArchive && cli === CLI && { backup: { to: archiveOf(directory), key: ARCHIVE_KEY } }),
      clusterToken: token,
      tls: { files: { ca, cert: certificate.cert, key: certificate.key } },
      client: { auth: APPLICATION_USER },
      tuning: { ...SMALL_WAL, files: { sweepMs: SWEEP_MS, ...(dayMs !== undefined && { dayMs }) } },
    },
  })
  return (server, options = {}) => {
    const [node, ...args]: CommandLine = layout.embedded.includes(server)
      ? [process.execPath, APPLICATION, JSON.stringify(applicationOf(server, options))]
      : skeinCommand({ directory, endpoints, founders: layout.voters }, server, flagsOf(server), options.cli)
    return hosts.on(server, [node, ...(server === SPARED_SERVER ? heapProbeFlags(directory) : []), ...args])
  }
}

/** Prepares a cluster whose id derives from `token`, and starts no server. */
export function createCluster(site: Site, directory: string, token: string, plan: ClusterPlan): SoakCluster {
  const { world, hosts, ca } = site
  const { servers, voters } = plan.layout
  const endpoints = addressesOf(hosts).slice(0, servers)
  const tls = { ca: readFileSync(ca, 'utf8') }
  const user = `${ROOT.username}:${ROOT.password}`
  writeClusterKey(directory)
  const commandOf = commandLines(site, directory, token, plan)
  const processes = endpoints.map((_, server) => createProcess(commandOf(server)))
  const awaitProbe = async (probe: string, count: number, standIn?: StandIn): Promise<void> => {
    const limitMs = probe === '/readyz' ? RETRY_LIMIT_MS : RECOVERY_LIMIT_MS
    const endMs = performance.now() + limitMs
    for (const [server, endpoint] of endpoints.slice(0, count).entries())
      while (!(await passes(`https://${endpoint}${probe}`, tls.ca))) {
        const { isUp, stderrTail } = standIn?.[0] === server ? standIn[1] : (processes[server] as RealProcess)
        if (!isUp) throw new Error(`${serverName(server)} has exited: ${stderrTail.trim()}`)
        if (performance.now() > endMs)
          throw new Error(`${serverName(server)} fails ${probe} after ${limitMs / 1_000} s without faults`)
        await pause(RETRY_MS)
      }
  }
  return {
    ...plan,
    world,
    hosts,
    directory,
    endpoints,
    processes,
    tls,
    addresses: addressesOf(hosts),
    rootFlags: ['--endpoints', endpoints.join(), '--tls-ca', ca, '--user', user],
    commandOf,
    connect: (auth, server, options) =>
      connectClient(world, {
        endpoints: server === undefined ? endpoints : addressesOf(hosts).slice(server, server + 1),
        tls,
        timeoutMs: REQUEST_TIMEOUT_MS,
        ...(auth && { auth }),
        ...options,
      }),
    skein: async (...args) =>
      runCommand(args, { SKEIN_ENDPOINTS: endpoints.join(), SKEIN_TLS_CA: ca, SKEIN_USER: user }),
    async start(options) {
      for (const [i, server] of processes.entries()) {
        if (i === voters) await awaitProbe('/health', voters)
        server.start(commandOf(i, options))
      }
      await awaitProbe('/health', servers)
    },
    awaitHealthy: async (probe = '/health', standIn) => awaitProbe(probe, servers, standIn),
    stop: async () => void (await Promise.all(processes.map(async (server) => server.kill()))),
  }
}

/** Runs a `skein` command. Rejects with a `SkeinError` unless it exits with 0. */
export function runCommand(args: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<void> {
  const readsBackup = args[0] === 'restore' || args[1] === 'verify'
  const options = { env: { ...process.env, ...variables }, timeout: readsBackup ? READING_LIMIT_MS : COMMAND_LIMIT_MS }
  return new Promise((resolve, reject) => {
    const child = execFile(process.execPath, [CLI, ...args], options, (error, stdout, stderr) => {
      if (error === null) return resolve()
      const message = `skein ${args[0]} exited with ${error.code ?? error.signal}: ${stderr.trim() || stdout.trim()}`
      return reject(new SkeinError(failure(error.code === 70 ? 'internal' : 'unreachable', message)))
    })
    guard(child)
  })
}

function passes(probeUrl: string, ca: string): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { ca, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) }
    get(probeUrl, options, (response) => {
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

/** Repeats a check until it finds no problem. Returns those that remain at the time limit. */
export async function eventually(check: () => Promise<readonly string[]>): Promise<readonly string[]> {
  const endMs = performance.now() + RETRY_LIMIT_MS
  for (;;) {
    const problems = await retry(check)
    if (problems.length === 0 || performance.now() > endMs) return problems
    await pause(POLL_MS)
  }
}

/** Like `eventually`, but rejects with the remaining problems. */
export async function awaitNoProblems(check: () => Promise<readonly string[]>): Promise<void> {
  const problems = await eventually(check)
  if (problems.length > 0) throw new Error(problems.join('; '))
}
