/**
 * Creates the clients of a CLI command. Of several endpoints, prefers the first that responds and knows a leader, so a
 * paused or partitioned server costs milliseconds instead of a timeout.
 */
import { statSync } from 'node:fs'
import { DEFAULT_TIMEOUT_MS, PHRASE, SkeinError, tlsHintFor } from '../platform/base/index.ts'
import type { AvailableSpace, Client, ClientOptions, ShardedSpace } from '../client/index.ts'
import { codecs, connectClient } from '../client/index.ts'
import type { TlsOptions, World } from '../platform/world/index.ts'
import { openNodeWorld, variable, type PemPart } from '../platform/world/node/index.ts'
import { restartHint } from './up/restart-hint.ts'
import { shortReason } from '../ops/doctor/index.ts'
import { sendControlRequest } from '../ops/node/supervisor/index.ts'
import { KEY_OPTION, keyOf, storedKeyOf } from './client-key.ts'
import { brief, DATA_OPTION, findEndpoints, type Endpoints } from './endpoints.ts'
import { refuse, usage } from './exit.ts'
import { commandLine, howToStart } from './command-name.ts'
import { duration, option, warnIfGiven, type OptionSpecs, type Parsed } from './options.ts'
import { withFlags } from './flag-wording.ts'
import { readPemFile } from './option-files.ts'
import { explainRejectedUser, USER_OPTION, userOf } from './password.ts'
import { rejectOtherCluster } from './up/other-cluster.ts'
import { durationText } from './duration.ts'

export const CLIENT_OPTIONS: OptionSpecs = {
  endpoints: option(
    'HOST:PORT,…',
    'servers to connect to; one is enough (default: SKEIN_ENDPOINTS, else the cluster in --data, else local ports 7701 to 7705)',
  ),
  ...DATA_OPTION,
  timeout: duration(`request timeout (default ${durationText(DEFAULT_TIMEOUT_MS)})`),
  ...USER_OPTION,
  ...KEY_OPTION,
  'tls-ca': option('FILE', 'use TLS, and verify the servers with this CA certificate (default: SKEIN_TLS_CA)'),
  'tls-cert': option('FILE', 'client certificate for mTLS (default: none)'),
  'tls-key': option('FILE', 'private key (required with --tls-cert)'),
}

/** The options of commands that read or write the data of one space. */
export const DATA_OPTIONS: OptionSpecs = {
  space: option('NAME', 'space to use; see skein help space (default: SKEIN_SPACE, else the space named default)'),
  ...CLIENT_OPTIONS,
}

const PROBE_MS = 1_000
/** After a response from a server without a leader, how long to wait for a server that has one. */
const LEADER_WAIT_MS = 300

export type Connect = (options: ClientOptions) => Client
export type CommandSession = {
  readonly connect: Connect
  /** The clients' clock, network and disk (the World interface), as implemented on Node.js. */
  readonly world: World
  readonly endpoints: Endpoints
  /** The client options (TLS, credentials, timeout) from the command line. */
  readonly options: Omit<ClientOptions, 'endpoints'>
}

export const timeoutOf = (parsed: Parsed): number | undefined => parsed.durationMs('timeout', 1, 3_600_000)

export async function withSession(parsed: Parsed, use: (session: CommandSession) => Promise<number>): Promise<number> {
  const endpoints = await findEndpoints(parsed)
  const stored = await storedKeyOf(endpoints.directory ?? parsed.text('data'))
  if (endpoints.from === 'option' && stored.key === undefined) warnIfGiven(parsed, ['data'], 'with --endpoints')
  const timeoutMs = timeoutOf(parsed)
  const connectOptions = {
    ...clientTls(parsed, endpoints),
    ...(await userOf(parsed)),
    ...stored,
    ...(await keyOf(parsed)),
    ...(timeoutMs !== undefined && { timeoutMs }),
  }
  return withWorld(async (connect, world) => {
    const options = await loggedIn(connect, endpoints, connectOptions)
    const session = { connect, world, endpoints, options }
    await rejectOtherCluster(endpoints, () => connect({ ...options, endpoints: endpoints.addresses }))
    try {
      return await use(session)
    } catch (error) {
      // An error that names another party, such as an S3 endpoint, is not about the cluster.
      if (!(error instanceof SkeinError) || error.details['party'] !== undefined) throw error
      if (error.code === 'unreachable') return await throwUnreachable(session, error)
      throw explainRejectedUser(parsed, error)
    }
  })
}

/**
 * Authenticates once for all of a command's clients, because password hashing is deliberately slow. A failure is
 * ignored here: the command's next call reports it.
 */
async function loggedIn(
  connect: Connect,
  { addresses }: Endpoints,
  options: CommandSession['options'],
): Promise<CommandSession['options']> {
  const { auth, ...anonymousOptions } = options
  if (auth === undefined) return options
  const client = connect({ ...anonymousOptions, endpoints: addresses })
  const token = await client.users.login(auth.username, auth.password).catch(() => undefined)
  client.close()
  return token === undefined ? options : { ...options, auth: { ...auth, token } }
}

export async function withClient(
  parsed: Parsed,
  use: (client: Client, session: CommandSession) => Promise<number>,
): Promise<number> {
  return withSession(parsed, async (session) => {
    const { connect, endpoints, options } = session
    const { addresses } = endpoints
    const fastest =
      addresses.length > 1 ? await firstToRespond(connect({ ...options, endpoints: addresses }), addresses) : undefined
    const ordered = fastest === undefined ? addresses : [fastest, ...addresses.filter((address) => address !== fastest)]
    return use(connect({ ...options, endpoints: ordered }), session)
  })
}

/** Returns the space that the command line or the environment names, or undefined for `default`. */
export function spaceName(parsed: Parsed): string | undefined {
  const name = parsed.text('space') ?? variable('SKEIN_SPACE') ?? ''
  return name === '' || name === 'default' ? undefined : name
}

/** A command's handlers for available and sharded spaces. */
export type OtherSpaceHandlers = {
  readonly available?: (space: AvailableSpace) => Promise<number>
  readonly sharded?: (space: ShardedSpace<Uint8Array>, session: CommandSession) => Promise<number>
}

/** Calls `use` with a client of the selected space, or the handler in `others` for that kind of space. */
export async function withSpace(
  parsed: Parsed,
  use: (client: Client, session: CommandSession) => Promise<number>,
  otherKinds?: OtherSpaceHandlers,
): Promise<number> {
  const name = spaceName(parsed)
  return withSpaceAndCluster(parsed, async (client, spaceClient, session) => {
    if (otherKinds === undefined || name === undefined) return use(spaceClient, session)
    // A serializable read, so that the command also works on a partitioned server.
    const spaces = await client.spaces.list({ serializable: true })
    const space = spaces.find((candidate) => candidate.name === name || candidate.shard?.of === name)
    const { available, sharded } = otherKinds
    if (space?.kind === 'available' && available !== undefined)
      return available(client.space(name, { kind: 'available' }))
    if (space?.shard?.of === name && sharded !== undefined)
      return sharded(client.space(name, { kind: 'sharded' }).with({ codec: codecs.bytes }), session)
    return use(spaceClient, session)
  })
}

/** Calls `use` with a client of the cluster, and with a client of the chosen space. */
export async function withSpaceAndCluster(
  parsed: Parsed,
  use: (client: Client, spaceClient: Client, session: CommandSession) => Promise<number>,
): Promise<number> {
  const name = spaceName(parsed)
  return withClient(parsed, (client, session) => use(client, name === undefined ? client : client.space(name), session))
}

/** Calls `use` with a function that connects clients, and closes all these clients afterwards. */
export async function withWorld<T>(use: (connect: Connect, world: World) => Promise<T>): Promise<T> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const clients: Client[] = []
  try {
    return await use((options) => {
      const client = connectClient(world, options)
      clients.push(client)
      return client
    }, world)
  } finally {
    for (const client of clients) client.close()
    world.stop()
  }
}

async function firstToRespond(client: Client, addresses: readonly string[]): Promise<string | undefined> {
  return new Promise((resolve) => {
    let pendingCount = addresses.length
    let leaderless: string | undefined
    let timer: NodeJS.Timeout | undefined
    const decide = (address: string | undefined): void => {
      clearTimeout(timer)
      resolve(address)
      // Cancel the remaining probes, which would delay the command's exit.
      client.close()
    }
    for (const address of addresses) {
      client
        .status(address, { timeoutMs: PROBE_MS })
        .then(
          (status) => {
            if (status.leader !== 0n) return decide(address)
            leaderless ??= address
            timer ??= setTimeout(() => decide(leaderless), LEADER_WAIT_MS)
            return undefined
          },
          () => undefined,
        )
        .finally(() => {
          if (--pendingCount === 0) decide(leaderless)
        })
        .catch(() => undefined)
    }
  })
}

/** Throws an `unreachable` error with the likely cause and a hint. */
async function throwUnreachable({ endpoints, options }: CommandSession, error: SkeinError): Promise<never> {
  const endpointsText = describeEndpoints(endpoints)
  const reason = shortReason(error)
  const tls = tlsHint(reason, options.tls !== undefined)
  if (tls !== undefined) refuse('unreachable', `no server could be reached ${endpointsText}: ${reason}`, tls)
  if (hasAny(reason, TIMEOUTS)) {
    const withinTimeout = options.timeoutMs === undefined ? '' : ` within ${options.timeoutMs} ms`
    const hint = 'If they are busy, wait longer with --timeout DURATION. skein status shows their state.'
    refuse('unreachable', `no server answered ${endpointsText}${withinTimeout}`, hint)
  }
  // Omit the reason if the connection was simply refused: "is it running?" already says that.
  const why = reason === PHRASE.nothingListens ? '' : ` (${reason})`
  const { directory } = endpoints
  const supervised =
    directory === undefined
      ? undefined
      : await sendControlRequest(directory, { command: 'list' }).catch(() => undefined)
  const hint = restartHint(supervised?.servers ?? [], directory) ?? howToReach(endpoints)
  return refuse('unreachable', `no server answers ${endpointsText}: is it running?${why}`, hint)
}

export function describeEndpoints({ addresses }: Endpoints): string {
  return addresses.length === 1 ? `at ${addresses[0]}` : `at any of ${brief(addresses)}`
}

/** Returns the hint on how to start a server, for when no endpoint accepts connections. */
export function howToReach({ from, directory }: Endpoints): string {
  if (from === 'store')
    return 'Run the command on the machine, and in the container, of the process that serves the store.'
  return from === 'option' || from === 'environment'
    ? `Start it there, name other servers with --endpoints HOST:PORT,… or start a cluster on this machine: ${commandLine('up')}`
    : `Start one with: ${howToStart(directory)}`
}

const TIMEOUTS: readonly string[] = [PHRASE.callTimeout, PHRASE.silent, PHRASE.dialTimeout]
/** Besides the phrase, these are the words of Node.js and OpenSSL. */
const CLOSED: readonly string[] = [PHRASE.connectionEnded, 'reset']
const CLOSED_IN_HANDSHAKE: readonly string[] = [...CLOSED, 'TLS', 'ECONNRESET', 'closed before']

const hasAny = (reason: string, phrases: readonly string[]): boolean =>
  phrases.some((phrase) => reason.includes(phrase))

/** Returns a hint if a connection error suggests a TLS misconfiguration. */
export function tlsHint(reason: string, usesTls: boolean): string | undefined {
  const knownHint = tlsHintFor(reason)
  if (knownHint !== undefined) return withFlags(knownHint)
  if (!usesTls) {
    return hasAny(reason, CLOSED) ? 'Something listens there. If it uses TLS, give its CA: --tls-ca ca.pem' : undefined
  }
  if (reason.startsWith(PHRASE.keyMismatch))
    return 'Give --tls-key the key that belongs to the certificate of --tls-cert.'
  if (reason.startsWith(PHRASE.untrustedClient))
    return 'Present a certificate that the servers accept: --tls-cert FILE --tls-key FILE'
  return hasAny(reason, CLOSED_IN_HANDSHAKE)
    ? 'Something listens there, but perhaps without TLS: leave out --tls-ca and --tls-cert, or check the address.'
    : undefined
}

/** SKEIN_TLS_CA applies only to explicit endpoints. Discovered `skein up` servers do not use TLS. */
function clientTls(parsed: Parsed, { from }: Endpoints): { tls?: TlsOptions } {
  const isNamed = from !== 'data' && from !== 'default'
  const paths: Partial<Record<PemPart, string>> = {}
  const load = (part: PemPart, path: string, name: string): string => {
    const pem = readPemFile(part, path, name)
    // New connections read a file again, so that a long command outlives a certificate. A pipe can be read once.
    if (statSync(path).isFile() && !path.startsWith('/dev/')) paths[part] = path
    return pem
  }
  const read = (part: PemPart): string | undefined => {
    const name = `tls-${part}`
    const path = parsed.text(name)
    if (path !== undefined) return load(part, path, `--${name}`)
    const defaultPath = part === 'ca' && isNamed ? variable('SKEIN_TLS_CA') : undefined
    return defaultPath === undefined ? undefined : load(part, defaultPath, 'SKEIN_TLS_CA')
  }
  const [ca, cert, key] = [read('ca'), read('cert'), read('key')]
  if ((cert === undefined) !== (key === undefined)) usage('--tls-cert and --tls-key must be given together')
  if (ca === undefined && cert === undefined) return {}
  return {
    tls: {
      files: paths,
      ...(ca !== undefined && { ca }),
      ...(cert !== undefined && key !== undefined && { cert, key }),
    },
  }
}
