/**
 * `skein up` runs a cluster of real processes on this machine, in the foreground. A server that was killed stays down
 * until `skein restart`.
 */
import { createServer } from 'node:net'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { DEFAULT_VOTERS, SkeinError } from '../../platform/base/index.ts'
import { waitForLeader } from '../cluster/wait-for-leader.ts'
import { majorityOf } from '../../ops/health/index.ts'
import { withWorld } from '../client-session.ts'
import { MAX_REPLICATION_FACTOR, MIN_SCALING_VOTERS } from '../../protocol/wire/index.ts'
import { followPolicy, setUpPolicy } from './autoscale.ts'
import type { Breakable } from './break.ts'
import {
  createSupervisor,
  DEFAULT_PORT,
  DEFAULT_SERVERS,
  MAX_SERVERS,
  openClusterDirectory,
  openControl,
  otherPort,
  readClusterFile,
  sendControlRequest,
  serverAddress,
  serverName,
  type ClusterDirectory,
  type Control,
  type ControlResponse,
  type ControlRequest,
  type NotStarted,
  type Supervisor,
} from '../../ops/node/supervisor/index.ts'
import { brief, dataDirectory } from '../endpoints.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandLine, commandName, DEFAULT_DATA } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { HOST_OPTIONS, httpHostsOf } from '../server/http-hosts.ts'
import { LOG_LEVELS } from '../server/server.ts'
import { MAINTENANCE_OPTIONS, maintenanceOf } from '../server/server-maintenance.ts'
import { listenForStop } from '../../ops/node/index.ts'
import { asOwner } from './root-auth.ts'
import { prove, welcome } from './welcome.ts'
import { openNodeWorld, readPageFiles } from '../../platform/world/node/index.ts'

/** The default data directory of `skein up --breakable`. It is separate because that mode creates two demo spaces. */
const BREAKABLE_DATA = './skein-breakable'

export const UP_OPTIONS: OptionSpecs = {
  servers: option(
    'N',
    `number of servers in a new cluster; those beyond --voters are data servers (default ${DEFAULT_SERVERS})`,
  ),
  'max-servers': option(
    'N',
    'grow and shrink with the load, up to this number of servers; see skein help scale (default: a fixed size)',
  ),
  port: option(
    'PORT',
    `port of S1; the others use the following ports (default ${DEFAULT_PORT}, or as at the last start)`,
  ),
  data: option('DIR', `directory for all files of the cluster (default ${DEFAULT_DATA})`),
  'log-level': option('LEVEL', `level of each server’s DIR/NAME/server.log: ${LOG_LEVELS.join(', ')} (default info)`),
  ...MAINTENANCE_OPTIONS,
  ...HOST_OPTIONS,
  breakable: flag(`also serve a page for injecting partitions and crashes (default directory ${BREAKABLE_DATA})`),
  welcome: flag('write a value, read it back, and suggest next steps'),
}

const NO_LEADER_NOTICE_MS = 5_000

/** The path of the `skein` executable's script, which the child servers run too. */
export const SCRIPT: string = fileURLToPath(new URL('../main.js', import.meta.url))

export async function up(parsed: Parsed, output: Output): Promise<number> {
  const { directory, servers, max, voters, port, logLevel, isBreakable } = settingsOf(parsed)
  const signals = listenForStop()
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  let cluster: ClusterDirectory | undefined
  let supervisor: Supervisor | undefined
  let control: Control | undefined
  let breakable: Breakable | undefined
  let shouldUndo = true
  const stopped = new AbortController()
  try {
    cluster = await openClusterDirectory(world, directory, { servers, voters, port }).catch(async (error: unknown) =>
      refuseToStartTwice(directory, error),
    )
    await requireFreePorts(cluster, directory)
    const { lostKey } = await cluster.save()
    if (lostKey) {
      output.progress(
        `skein: WARNING: ${cluster.keyFile} was missing, and there is a new one now. Access keys, auth tokens and device tokens ` +
          'that were issued before are rejected. If you have a copy of the old file, stop the cluster and put it there.',
      )
    }
    const all = serversIn(cluster)
    const founders = cluster.founders ?? cluster.servers
    // Imported lazily: the fault injection proxies load the test lab, which would slow down a plain `skein up`.
    if (isBreakable) breakable = await (await import('./break.ts')).openBreakable(all)
    const running = createSupervisor({
      script: SCRIPT,
      servers: all.map(({ name, address }) => ({ name, address, extraArgs: breakable?.optionsOf(name) ?? [] })),
      founders: cluster.founders,
      rejoins: max !== undefined,
      directory,
      keyFile: cluster.keyFile,
      token: cluster.token,
      logLevel,
      extraArgs: Object.keys({ ...MAINTENANCE_OPTIONS, ...HOST_OPTIONS }).flatMap((name) => {
        const value = parsed.text(name)
        return value === undefined ? [] : [`--${name}=${value}`]
      }),
      onDown(name, reason, isRemoved) {
        if (output.json) output.object({ event: 'server-down', server: name, how: reason })
        else {
          const restartAdvice = isRemoved ? '.' : `; start it with: ${commandLine(`restart ${name}`, directory)}`
          output.progress(`${name} is down: ${reason}. The others continue${restartAdvice}`)
        }
      },
      // Ctrl-C also signals the child servers, and one may report its SIGINT before this process receives its own.
      onStopRequested: (name, reason) =>
        signals.request(reason === 'SIGINT' ? reason : `${name} received a stop signal, which stops all servers`),
      onLine: (line) => output.progress(line),
    })
    supervisor = running
    breakable?.control(running)
    control = await openControl(directory, (request) => handleControlRequest(running, request))
    const verb = cluster.found ? 'starting again' : 'starting'
    output.progress(
      `skein: ${verb} ${cluster.servers === 1 ? '1 server' : `${cluster.servers} servers`} on ${directory}`,
    )
    const scaling = max === undefined ? undefined : { directory, cluster, supervisor, max, signal: stopped.signal }
    const stopReason = signals.requested.then((reason) => {
      stopped.abort()
      // Keep a new cluster's files when it is stopped during startup: its servers may already have acknowledged writes.
      shouldUndo = false
      return reason
    })
    const isReady = running.startAll().then(async (missing) => {
      if (stopped.signal.aborted) return
      reportNotStarted(running, missing, { directory, voters: founders }, output)
      shouldUndo = false
      if (scaling !== undefined) await setUpPolicy(scaling)
      await announce(
        running,
        missing,
        () => stopped.signal.aborted,
        { directory, isWelcomed: parsed.flag('welcome') },
        output,
      )
      if (!stopped.signal.aborted) await breakable?.announce(directory, output)
      if (scaling !== undefined) await followPolicy(scaling, output)
    })
    const why = await Promise.race([stopReason, isReady.then(() => stopReason)])
    output.progress(`skein: stopping (${why})`)
    // Ignore startup errors caused by the shutdown.
    isReady.catch(() => undefined)
    return EXIT.ok
  } finally {
    stopped.abort()
    control?.close()
    await supervisor?.stop()
    await breakable?.close()
    if (shouldUndo) cluster?.undo()
    cluster?.release()
    world.stop()
    signals.release()
  }
}

type Settings = {
  readonly directory: string
  readonly servers: number | undefined
  readonly max: number | undefined
  readonly voters: number
  readonly port: number | undefined
  readonly logLevel: string
  readonly isBreakable: boolean
}

/** Parses and validates the options of `skein up`, before any server starts. */
function settingsOf(parsed: Parsed): Settings {
  if (parsed.positionals.length > 0) usage(`skein up takes options only, not ${JSON.stringify(parsed.positionals[0])}`)
  const isBreakable = parsed.flag('breakable')
  const directory = dataDirectory(parsed, isBreakable ? BREAKABLE_DATA : DEFAULT_DATA)
  const servers = parsed.number('servers', 1, MAX_SERVERS)
  const port = parsed.number('port', 1, 65_535)
  const max = parsed.number('max-servers', MIN_SCALING_VOTERS, MAX_SERVERS)
  const count = servers ?? readClusterFile(directory)?.servers ?? DEFAULT_SERVERS
  const maxServers = Math.max(count, max ?? 0)
  if (port !== undefined && port + maxServers - 1 > 65_535)
    usage(
      `--port ${port} is too high: ${maxServers} servers need ports up to ${port + maxServers - 1}, and 65535 is the last`,
    )
  if (isBreakable && count > MAX_REPLICATION_FACTOR)
    usage(`--breakable takes at most ${MAX_REPLICATION_FACTOR} servers, because its spaces have a replica on each`)
  const logLevel = parsed.text('log-level') ?? 'info'
  if (!LOG_LEVELS.includes(logLevel))
    usage(`--log-level must be one of ${LOG_LEVELS.join(', ')}, not ${JSON.stringify(logLevel)}`)

  // Validate the flags that are forwarded to the servers, so that a bad value gives one error instead of one per
  // server.
  // The spaces of `--breakable` have a replica on every server, and its page treats all as voters.
  const { voterCount: voters = isBreakable ? count : DEFAULT_VOTERS } = maintenanceOf(parsed)
  httpHostsOf(parsed)
  if (max === undefined) return { directory, servers, max, voters, port, logLevel, isBreakable }
  if (isBreakable) usage('--breakable needs a fixed size, so it takes no --max-servers')
  const isNew = readClusterFile(directory) === undefined
  if (isNew && (Math.min(count, voters) < MIN_SCALING_VOTERS || count > max))
    usage(`--max-servers ${max} needs --servers from ${MIN_SCALING_VOTERS} to ${max}, and ${MIN_SCALING_VOTERS} voters`)
  // The cluster may have grown since its first start.
  return { directory, servers: isNew ? servers : undefined, max, voters, port, logLevel, isBreakable }
}

function serversIn(cluster: ClusterDirectory): readonly { readonly name: string; readonly address: string }[] {
  return Array.from({ length: cluster.servers }, (_, i) => ({
    name: serverName(i),
    address: serverAddress(cluster, i),
  }))
}

/** Rethrows the error, with a better message if the directory's cluster is already running. */
async function refuseToStartTwice(directory: string, error: unknown): Promise<never> {
  if (!(error instanceof SkeinError) || error.code !== 'data-in-use') throw error
  const { servers } = await sendControlRequest(directory, { command: 'list' }).catch(() => {
    throw error
  })
  const port = Number(servers[0]?.address.split(':').at(-1))
  return refuse(
    'data-in-use',
    `the cluster of ${directory} is already running, at ${brief(servers.map(({ address }) => address))}`,
    `See it with: ${commandLine('status', directory)} ; or start another one: ${commandName()} up --data DIR --port ${otherPort(port)}`,
  )
}

/** Warns about each server that did not start. Throws if those that did start are not a quorum. */
function reportNotStarted(
  supervisor: Supervisor,
  missing: readonly NotStarted[],
  { directory, voters }: { readonly directory: string; readonly voters: number },
  output: Output,
): void {
  const servers = supervisor.servers.length
  // Votes can move to other servers, so only the number is known.
  const majority = majorityOf(voters)
  const started = servers - missing.length
  const [first, ...extra] = missing
  if (first === undefined) return
  if (started < majority) {
    if (servers === 1) throw first.error
    const { code, message, hint } = first.error
    const otherFailures = extra.length === 0 ? '' : `; ${extra.map(({ name }) => name).join(', ')} did not start either`
    const description = `${first.name} did not start: ${message}${otherFailures}. ${started} of ${servers} servers are not a quorum`
    refuse(code, description, hint)
  }
  for (const { name, error } of missing) {
    const { code, message, hint } = error
    if (output.json) output.object({ event: 'server-not-started', server: name, code, message, hint })
    else {
      output.progress(
        `skein: WARNING: ${name} did not start, and the others continue without it: ${message}\n  ${hint}\n` +
          `  (${code}; once that is repaired: ${commandLine(`restart ${name}`, directory)})`,
      )
    }
  }
}

async function announce(
  supervisor: Supervisor,
  missing: readonly NotStarted[],
  isStopping: () => boolean,
  { directory, isWelcomed }: { readonly directory: string; readonly isWelcomed: boolean },
  output: Output,
): Promise<void> {
  const all = supervisor.servers
  const servers = all.filter((server) => missing.every(({ name }) => name !== server.name))
  const addresses = servers.map((server) => server.address)
  await withWorld(async (connectAnonymously) => {
    const connect = await asOwner(connectAnonymously, directory)
    const client = connect({ endpoints: addresses })
    const noLeaderNotice = setInterval(() => {
      output.progress(`skein: no leader yet; see the logs of the servers, such as ${directory}/S1/server.log`)
    }, NO_LEADER_NOTICE_MS)
    const leader = await waitForLeader(
      client,
      addresses,
      isStopping,
      Math.min(servers.length, majorityOf(all.length)),
    ).finally(() => clearInterval(noLeaderNotice))
    if (leader === undefined) return
    const leaderName = servers[leader]?.name as string
    const page = readPageFiles(import.meta.url) === undefined ? undefined : `http://${addresses[0]}/console/`
    // A server may have been killed meanwhile, which must not end the others.
    const skipWelcome = (error: unknown): undefined => {
      if (!(error instanceof SkeinError) || error.code === 'internal') throw error
      output.progress(`skein: the example write is left out: ${error.message}`)
      return undefined
    }
    const proof = isWelcomed ? await prove(connect, servers, leader).catch(skipWelcome) : undefined
    if (output.json) {
      output.object({
        event: 'ready',
        leader: leaderName,
        servers: servers.map(({ name, address, pid }) => ({ name, address, pid })),
        of: all.length,
        data: resolve(directory),
        ...(page !== undefined && { console: page }),
        ...(proof !== undefined && { proof }),
      })
      return
    }
    const partialCount = servers.length === all.length ? '' : `${servers.length} of `
    const count = all.length === 1 ? '1 server' : `${partialCount}${all.length} servers that act as one`
    if (proof === undefined) {
      output.print(`ready: ${count}, ${leaderName} leads; ${addresses.join(',')}`)
      if (page !== undefined) output.print(`See it in a browser: ${page}`)
      return
    }
    output.print(`ready: ${count}, ${leaderName} leads`)
    for (const line of welcome(output, servers, leader, proof, { directory, page })) output.print(line)
  })
}

/** Checks that all servers' ports are free before starting any, to give one clear error instead of one per server. */
async function requireFreePorts(cluster: ClusterDirectory, directory: string): Promise<void> {
  for (let i = 0; i < cluster.servers; i++) {
    const port = cluster.port + i
    const problem = await new Promise<NodeJS.ErrnoException | undefined>((resolve) => {
      const probe = createServer((socket) => socket.destroy())
      probe.once('error', resolve)
      probe.listen({ host: '127.0.0.1', port, exclusive: true }, () => probe.close(() => resolve(undefined)))
    })
    if (problem?.code === 'EADDRINUSE') {
      refuse(
        'address-in-use',
        `port ${port}, which ${serverName(i)} needs, is taken by another program`,
        `Stop that program, or use other ports: ${commandLine(`up --port ${otherPort(cluster.port)}`, directory)}`,
      )
    }
    if (problem !== undefined) refuse('permission-denied', `port ${port} cannot be listened on: ${problem.message}`)
  }
}

async function handleControlRequest(supervisor: Supervisor, request: ControlRequest): Promise<ControlResponse> {
  const name = typeof request.server === 'string' ? request.server : ''
  switch (request.command) {
    case 'kill':
    case 'pause':
    case 'resume':
    case 'restart':
      await supervisor[request.command](name)
      break
    case 'list':
      break
    default:
      request.command satisfies never
      refuse('unimplemented', `this supervisor does not know the command ${JSON.stringify(request.command)}`)
  }
  return { servers: supervisor.servers }
}
