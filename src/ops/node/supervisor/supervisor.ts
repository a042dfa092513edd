/**
 * Supervises the server processes of `skein up`.
 *
 * Guarantees: (1) A server that exits is not restarted, unless it was removed and `resize` wants it. (2) `stop` terminates every process, even a
 * paused one, within two seconds. (3) A stop signal to one server stops the whole cluster (`onStopAsked`), but a crash
 * or SIGKILL does not. (4) Commands for one server are serialised.
 */
import { join } from 'node:path'
import type { Child } from './child.ts'
import { refuse, type SkeinError } from '../../../platform/base/index.ts'
import { commandLine, EXIT_REMOVED } from '../index.ts'
import type { ServerState } from '../../health/index.ts'
import { startServer, stopServer, supervised, type Supervised } from './supervised.ts'

export type ServerView = {
  readonly name: string
  readonly address: string
  readonly state: ServerState
  readonly pid: number | undefined
}

export type NotStarted = { readonly name: string; readonly error: SkeinError }

type ServerOptions = {
  readonly name: string
  readonly address: string
  /** Extra command-line options for this server only, as `--name=value`. */
  readonly extraArgs?: readonly string[]
}

export type SupervisorOptions = {
  /** The path of the `skein` executable's script, which each child server runs. */
  readonly script: string
  readonly servers: readonly ServerOptions[]
  /** Addresses of a running cluster to join. If omitted, the servers bootstrap a new cluster. */
  readonly join?: readonly string[]
  /** How many of the servers bootstrap the cluster. The others join them. Default: all. */
  readonly founders?: number | undefined
  /** Whether a server that is no founder joins again after it was removed, as under a scaling policy. */
  readonly rejoins?: boolean
  readonly directory: string
  readonly keyFile: string
  readonly token: string
  readonly logLevel: string
  /** Extra command-line options for all servers, as `--name=value`. */
  readonly extraArgs: readonly string[]
  /** Called when a server exits unexpectedly. `isRemoved` means that it is no longer a member, and cannot restart. */
  onDown(name: string, reason: string, isRemoved: boolean): void
  /** Called when one server receives a stop signal, which is taken as a request to stop the whole cluster. */
  onStopRequested(name: string, reason: unknown): void
  /** Called with each human-readable line of a server's stderr. */
  onLine(line: string): void
}

export interface Supervisor {
  readonly servers: readonly ServerView[]
  /** Starts all servers, waits until each is ready or has exited, and resolves with those that did not start. */
  startAll(): Promise<readonly NotStarted[]>
  /**
   * Runs exactly these servers, which extend or shorten the present list. Starts the new ones, and those that were
   * removed or failed to start. Keeps the directories of those that it stops. Resolves like `startAll`.
   */
  resize(servers: readonly ServerOptions[]): Promise<readonly NotStarted[]>
  /** Sends SIGKILL to a server, and resolves when it has exited. */
  kill(name: string): Promise<void>
  /** Sends SIGSTOP to a server. Its connections stay open, but it responds to nothing. */
  pause(name: string): Promise<void>
  resume(name: string): Promise<void>
  /** Starts a server again. If it runs, it is stopped gracefully first. Resolves when it is ready. */
  restart(name: string): Promise<void>
  /** Stops all servers, and resolves when their processes have exited. Idempotent. */
  stop(): Promise<void>
}

/** The Raft election timeout of a local cluster: half the default, because loopback latency is negligible. */
const ELECTION_TIMEOUT_MS = 500
/**
 * How long a server may take to stop before it gets SIGKILL: the supervisor promises to stop all within two seconds.
 */
const STOP_MS = 1_800
/** Data servers start in batches: dozens of starting processes would starve the voters of CPU time. */
const JOIN_CONCURRENCY = 5

export function createSupervisor(options: SupervisorOptions): Supervisor {
  const { script, directory } = options
  const slots = options.servers.map((server): Supervised => supervised(server, argsOf(options, server)))
  let stopping: Promise<void> | undefined
  /** A founder whose slot was given up returns as a server that joins. */
  let founders = options.founders ?? slots.length
  /** The servers that `resize` starts. One that crashed or was killed is not among them. */
  const vacant = new Set<Supervised>()

  const start = async (slot: Supervised): Promise<void> => {
    if (stopping !== undefined) refuse('stopping', `cannot start ${slot.name}: the cluster is being stopped`)
    vacant.delete(slot)
    await startServer(slot, script, {
      onLine: (line) => options.onLine(line),
      onStopRequested: (reason) => options.onStopRequested(slot.name, reason),
      onDown(reason, { code, signal }) {
        if (stopping !== undefined) return
        // A server that exited on SIGTERM or SIGINT without reporting it first still counts as a request to stop the
        // whole cluster.
        if (code === 0 || signal === 'SIGTERM' || signal === 'SIGINT') options.onStopRequested(slot.name, signal)
        else if (code === EXIT_REMOVED && slot.args.includes('--rejoin')) vacant.add(slot)
        else options.onDown(slot.name, reason, code === EXIT_REMOVED)
      },
    })
  }

  const startBatch = async (batch: readonly Supervised[]): Promise<NotStarted[]> => {
    const attempts = batch.map(async (slot) =>
      start(slot).then(
        () => [],
        (error: unknown): NotStarted[] => {
          if (slot.args.includes('--rejoin')) vacant.add(slot)
          return [{ name: slot.name, error: error as SkeinError }]
        },
      ),
    )
    return (await Promise.all(attempts)).flat()
  }

  const startInBatches = async (batch: readonly Supervised[]): Promise<NotStarted[]> => {
    const missing: NotStarted[] = []
    for (let offset = 0; offset < batch.length; offset += JOIN_CONCURRENCY)
      missing.push(...(await startBatch(batch.slice(offset, offset + JOIN_CONCURRENCY))))
    return missing
  }

  const find = (name: string): Supervised => {
    const found = slots.find((slot) => slot.name.toLowerCase() === name.toLowerCase())
    const names = slots.map((slot) => slot.name).join(', ')
    return found ?? refuse('invalid-request', `there is no server ${JSON.stringify(name)}`, `Name one of ${names}.`)
  }

  const enqueue = (name: string, action: (slot: Supervised) => Promise<void>): Promise<void> => {
    const slot = find(name)
    const done = slot.queue.then(async () => {
      if (stopping !== undefined) refuse('stopping', `cannot control the server ${name}: the cluster is being stopped`)
      await action(slot)
    })
    slot.queue = done.catch(() => undefined)
    return done
  }

  const refuseAlready = ({ name }: Supervised, stateText: string, next: string, command: string): never =>
    refuse(
      'invalid-request',
      `${name} ${stateText}`,
      `Nothing to do. ${next}: ${commandLine(`${command} ${name}`, directory)}`,
    )

  const needsProcess = ({ name, child }: Supervised): Child =>
    child ??
    refuse('invalid-request', `${name} is not running`, `Start it with: ${commandLine(`restart ${name}`, directory)}`)

  return {
    get servers() {
      return slots.map(({ name, address, state, child }) => ({ name, address, state, pid: child?.pid }))
    },
    async startAll() {
      return [...(await startBatch(slots.slice(0, founders))), ...(await startInBatches(slots.slice(founders)))]
    },
    async resize(servers) {
      const surplus = slots.slice(servers.length)
      await Promise.all(
        surplus.map(async ({ name }) => enqueue(name, async (slot) => stopServer(slot, 'SIGTERM', STOP_MS))),
      )
      for (const slot of slots.splice(servers.length)) vacant.delete(slot)
      founders = Math.min(founders, servers.length)
      for (const server of servers.slice(slots.length)) {
        const slot = supervised(server, argsOf({ ...options, founders }, server))
        slots.push(slot)
        vacant.add(slot)
      }
      return startInBatches(slots.filter((slot) => vacant.has(slot) && slot.child === undefined))
    },
    kill: async (name) =>
      enqueue(name, async (slot) => {
        needsProcess(slot)
        await stopServer(slot, 'SIGKILL', STOP_MS)
      }),
    pause: async (name) =>
      enqueue(name, async (slot) => {
        const child = needsProcess(slot)
        if (slot.state === 'paused') refuseAlready(slot, 'is already paused', 'Resume it with', 'resume')
        child.pause()
        slot.state = 'paused'
      }),
    resume: async (name) =>
      enqueue(name, async (slot) => {
        const child = needsProcess(slot)
        if (slot.state !== 'paused') refuseAlready(slot, 'is not paused', 'Pause it with', 'pause')
        child.resume()
        slot.state = 'up'
      }),
    restart: async (name) =>
      enqueue(name, async (slot) => {
        await stopServer(slot, 'SIGTERM', STOP_MS)
        await start(slot)
      }),
    stop() {
      stopping ??= Promise.all(slots.map(async (slot) => stopServer(slot, 'SIGTERM', STOP_MS))).then(() => undefined)
      return stopping
    },
  }
}

function argsOf(options: SupervisorOptions, { name, address, extraArgs: serverArgs = [] }: ServerOptions): string[] {
  const { servers, directory, keyFile, token, logLevel, extraArgs } = options
  const founders = servers.slice(0, options.founders)
  const isFounder = founders.some((server) => server.name === name)
  const joinAddresses = options.join ?? (isFounder ? undefined : founders.map((server) => server.address))
  const cluster = founders.map((server) => `${server.name}=${server.address}`).join(',')
  const optionValues = {
    name,
    data: join(directory, name),
    listen: address,
    ...(joinAddresses === undefined ? { cluster } : { join: joinAddresses.join(',') }),
    // `--join` counts only at the first start, so after a change of ports a data server would find no founder.
    ...(!isFounder && !serverArgs.some((word) => word.startsWith('--dial=')) && { dial: cluster }),
    'cluster-key-file': keyFile,
    'cluster-token': token,
    'log-level': logLevel,
    'election-timeout': `${ELECTION_TIMEOUT_MS}ms`,
  }
  const words = Object.entries(optionValues).map(([option, value]) => `--${option}=${value}`)
  const rejoin = options.rejoins === true && !isFounder ? ['--rejoin'] : []
  return ['server', ...words, ...extraArgs, ...serverArgs, ...rejoin, '--supervised', '--json']
}
