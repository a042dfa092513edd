/** Validates server options and applies defaults before anything is opened. */
import {
  asBytes,
  DEFAULT_VOTERS,
  err,
  failure,
  MAX_SUPPORTED_LEVEL,
  ok,
  SERVER_DEFAULTS,
  type Failure,
  type Result,
} from '../../platform/base/index.ts'
import { addressProblem, isHostName, isLoopback, type Address, type TlsOptions } from '../../platform/world/index.ts'
import { isFailureDomainName, isSpaceName, MAX_SPACE_PORTS, type ServerSite } from '../../protocol/wire/index.ts'
import { MAX_MEMBERS } from '../../replication/replica/index.ts'
import { CLUSTER_KEY_BYTES } from './storage/cluster-key.ts'
import { clusterIdOf, memberIdOf, type BootstrapInfo } from './members/identity.ts'
import { BCRYPT_COST } from './users/passwords.ts'
import { MIN_MEMORY_BYTES } from './memory-budget.ts'
import type { ServerOptions, Tuning } from './types.ts'

export type Settings = {
  readonly name: string
  /** The address that this server advertises to peers and clients. */
  readonly address: Address
  /** Bootstrap information from the `cluster` option, if given. */
  readonly bootstrapInfo: BootstrapInfo | undefined
  /** Endpoints of the cluster to join. Empty if this server bootstraps one. */
  readonly join: readonly Address[]
  readonly peerTls: TlsOptions | undefined
  readonly engine: 'lmdb' | 'memory'
  readonly electionTimeoutMs: number
  readonly heartbeatIntervalMs: number
  readonly spareCopyDelayMs: number
  readonly requestTimeoutMs: number
  readonly replaceAfterMs: number
  readonly voters: number
  readonly autoDisarm: boolean
  readonly site: ServerSite
}

const MIN_ELECTION_TIMEOUT_MS = 50
/**
 * Default time before an unreachable server's replicas are rebuilt elsewhere. Long enough for a machine upgrade or
 * crash restart.
 */
const REPLACE_AFTER_MS = SERVER_DEFAULTS.replaceAfterMs
const SPARE_COPY_DELAY_MS = { usual: SERVER_DEFAULTS.spareCopyDelayMs, most: 100 } as const

/** Validates options and applies defaults. Errors: invalid-request (names the option), insecure-address. */
export function resolveOptions(options: ServerOptions): Result<Settings> {
  const invalid =
    checkOptions(options) ?? checkAuthOptions(options) ?? checkVoters(options.voterCount ?? DEFAULT_VOTERS)
  if (invalid !== undefined) return err(invalid)
  const electionTimeoutMs = options.electionTimeoutMs ?? SERVER_DEFAULTS.electionTimeoutMs
  return ok({
    name: options.name,
    address: advertisedBy(options) ?? options.listen,
    bootstrapInfo: bootstrapInfoOf(options),
    join: options.join ?? [],
    peerTls: peerTlsOf(options),
    engine: options.engine ?? 'lmdb',
    electionTimeoutMs,
    heartbeatIntervalMs:
      options.heartbeatIntervalMs ?? Math.min(SERVER_DEFAULTS.heartbeatIntervalMs, electionTimeoutMs / 5),
    spareCopyDelayMs: options.spareCopyDelayMs ?? SPARE_COPY_DELAY_MS.usual,
    requestTimeoutMs: options.requestTimeoutMs ?? 5000 + 2 * electionTimeoutMs,
    replaceAfterMs: options.replaceAfterMs ?? REPLACE_AFTER_MS,
    voters: options.voterCount ?? DEFAULT_VOTERS,
    autoDisarm: options.autoDisarm ?? options.isEmbedded === true,
    site: { zone: options.zone ?? '', machine: options.machine ?? '' },
  })
}

export function loadTuningOf({ tuning }: Pick<ServerOptions, 'tuning'>): Required<Tuning['load']> {
  return { costFactor: tuning?.load?.costFactor ?? 1, timeFactor: tuning?.load?.timeFactor ?? 1 }
}

/** The advertised address, if configured. */
export function advertisedBy({ name, advertise, cluster }: ServerOptions): Address | undefined {
  return advertise ?? cluster?.find((member) => member.name === name)?.address
}

/**
 * TLS options for peer connections. If peers share the client port, `peerTls` defaults to `tls` (without its allowed
 * names), and only `tls` decides whether certificates are required.
 */
export function peerTlsOf({
  tls,
  peerTls,
  listeners,
}: Pick<ServerOptions, 'tls' | 'peerTls' | 'listeners'>): TlsOptions | undefined {
  if (listeners?.peers !== undefined) return listeners.peers.tls
  if (tls === undefined) return peerTls
  const { allowedCommonNames: _, allowedHostNames: __, ...shared } = tls
  return { ...(peerTls ?? shared), requestClientCert: tls.requestClientCert === true }
}

/**
 * TLS options for clients. Allowed peer names are included, because members act as clients when joining and through the
 * CLI.
 */
export function clientTlsOf({ tls, peerTls }: Pick<ServerOptions, 'tls' | 'peerTls'>): TlsOptions | undefined {
  if (tls?.allowedCommonNames === undefined && tls?.allowedHostNames === undefined) return tls
  return {
    ...tls,
    allowedCommonNames: [...(tls.allowedCommonNames ?? []), ...(peerTls?.allowedCommonNames ?? [])],
    allowedHostNames: [...(tls.allowedHostNames ?? []), ...(peerTls?.allowedHostNames ?? [])],
  }
}

function bootstrapInfoOf(options: ServerOptions): BootstrapInfo | undefined {
  const { cluster, clusterToken: token = '', name, beginsAsOlder, floorLevel } = options
  if (cluster === undefined) return undefined
  const id = clusterIdOf(token, cluster)
  const members = cluster.map((member) => ({
    name: member.name,
    address: member.address,
    id: memberIdOf(id, member.name),
  }))
  const foundedLevel = beginsAsOlder === true || floorLevel !== undefined ? undefined : MAX_SUPPORTED_LEVEL
  return { cluster: id, member: memberIdOf(id, name), token, joined: false, foundedLevel, members }
}

/** Validates the replication and placement options. */
function replicationProblem(options: ServerOptions): string | undefined {
  const { replaceAfterMs, spareCopyDelayMs: delayMs = 0, zone = '', machine = '' } = options
  if (!(typeof delayMs === 'number' && delayMs >= 0 && delayMs <= SPARE_COPY_DELAY_MS.most))
    return `the option spareCopyDelayMs must be a number from 0 to ${SPARE_COPY_DELAY_MS.most}, not ${JSON.stringify(delayMs)}`
  if (replaceAfterMs !== undefined && !(replaceAfterMs >= 1))
    return `the time after which a server is replaced (replaceAfterMs) must be at least 1 ms, not ${replaceAfterMs}`
  const invalid = [zone, machine].find((name) => !isFailureDomainName(name))
  if (invalid === undefined) return undefined
  return `the name of a zone or machine may have only letters, digits, ".", "-" and "_", not ${JSON.stringify(invalid)}`
}

function storageProblem({ autoDisarm = false, memoryBytes = MIN_MEMORY_BYTES }: ServerOptions): string | undefined {
  if (typeof autoDisarm !== 'boolean') return 'the option autoDisarm must be true or false'
  if (typeof memoryBytes === 'number' && memoryBytes >= MIN_MEMORY_BYTES) return undefined
  return `the option memoryBytes must be a number of at least ${MIN_MEMORY_BYTES} (128 MiB), not ${String(memoryBytes)}`
}

function hostsProblem({ httpHosts = [] }: ServerOptions): string | undefined {
  if (!Array.isArray(httpHosts)) return 'the option httpHosts must be a list of names'
  const invalid = httpHosts.find((host) => !isHostName(host))
  if (invalid === undefined) return undefined
  return `an allowed HTTP host (httpHosts) must be a name without scheme and port, such as skein.example.com, not ${JSON.stringify(invalid)}`
}

export function checkVoters(voters: number): Failure | undefined {
  if (Number.isInteger(voters) && voters >= 1 && voters <= MAX_MEMBERS) return undefined
  return failure(
    'invalid-request',
    `the number of voters must be a whole number from 1 to ${MAX_MEMBERS}, not ${voters}`,
  )
}

function checkAuthOptions({ bcryptCost = BCRYPT_COST.usual, authTokenTtlMs = 1 }: ServerOptions): Failure | undefined {
  const { least, most } = BCRYPT_COST
  if (!(Number.isInteger(bcryptCost) && bcryptCost >= least && bcryptCost <= most))
    return failure(
      'invalid-request',
      `the bcrypt cost must be a whole number from ${least} to ${most}, not ${bcryptCost}`,
    )
  if (authTokenTtlMs > 0) return undefined
  return failure('invalid-request', `an auth token must last for more than 0 ms, not ${authTokenTtlMs}`)
}

function timingProblem(options: ServerOptions): string | undefined {
  const electionTimeoutMs = options.electionTimeoutMs ?? 1000
  if (!(electionTimeoutMs >= MIN_ELECTION_TIMEOUT_MS))
    return `the election timeout must be at least ${MIN_ELECTION_TIMEOUT_MS} ms, not ${electionTimeoutMs}`
  const heartbeatIntervalMs = options.heartbeatIntervalMs ?? Math.min(100, electionTimeoutMs / 5)
  if (!(heartbeatIntervalMs > 0 && heartbeatIntervalMs <= electionTimeoutMs / 5))
    return `the heartbeat interval must be above 0 and at most a fifth of the election timeout (${electionTimeoutMs / 5} ms), not ${heartbeatIntervalMs}`
  if (options.corruptCheckMs !== undefined && !(options.corruptCheckMs >= 1))
    return `the interval of the corruption check (corruptCheckMs) must be at least 1 ms, not ${options.corruptCheckMs}`
  return undefined
}

function checkOptions(options: ServerOptions): Failure | undefined {
  const invalidOption = (message: string): Failure => failure('invalid-request', message)
  // Check option types at run time, because plain JavaScript callers may pass anything.
  if (typeof options.name !== 'string' || options.name === '')
    return invalidOption('the option name must be a non-empty string: the name of this server in `cluster`')
  if (typeof options.dataDirectory !== 'string' || options.dataDirectory === '')
    return invalidOption('the option dataDirectory must be the path of a directory')
  if (typeof options.listen !== 'string') return invalidOption('the option listen must be HOST:PORT')
  if (options.cluster === undefined && options.join === undefined)
    return invalidOption(
      'one of the options cluster and join must be given: cluster bootstraps a new cluster, and join lists servers of a running one',
    )
  if (options.cluster !== undefined && !Array.isArray(options.cluster))
    return invalidOption('the option cluster must be a list of { name, address }')
  if (options.join !== undefined && (!Array.isArray(options.join) || options.join.length === 0))
    return invalidOption('the option join must be a list of HOST:PORT')
  if (options.clusterKey !== undefined && asBytes(options.clusterKey) === undefined)
    return invalidOption(`the option clusterKey must be a Uint8Array of ${CLUSTER_KEY_BYTES} bytes`)
  if (options.acceptClusterKey !== undefined && asBytes(options.acceptClusterKey)?.length !== CLUSTER_KEY_BYTES)
    return invalidOption(`the option acceptClusterKey must be a Uint8Array of ${CLUSTER_KEY_BYTES} bytes`)
  const founders = options.cluster ?? []
  const names = founders.map((member) => member.name)
  if (options.cluster !== undefined && !names.includes(options.name)) {
    return invalidOption(
      `the cluster list names ${names.join(', ') || 'no server'}, but not this server, ${JSON.stringify(options.name)}`,
    )
  }
  if (new Set(names).size !== names.length)
    return invalidOption(`the cluster list names a server twice: ${names.join(', ')}`)
  const addresses = founders.map(({ address }) => address)
  if (new Set(addresses).size !== addresses.length)
    return invalidOption(`the cluster list has an address twice: ${addresses.join(', ')}`)
  const peerAddresses = [...(options.advertise === undefined ? [] : [options.advertise]), ...(options.join ?? [])]
  const spacePorts = Object.entries(options.listenSpaces ?? {})
  const invalidSpacePort = spacePorts.find(([name]) => !isSpaceName(name))
  if (invalidSpacePort !== undefined)
    return invalidOption(`listenSpaces: ${JSON.stringify(invalidSpacePort[0])} is no name of a space`)
  if (spacePorts.length > MAX_SPACE_PORTS)
    return invalidOption(`listenSpaces: at most ${MAX_SPACE_PORTS} spaces may have a port, not ${spacePorts.length}`)
  const listenAddresses = [options.listen, ...spacePorts.map(([, address]) => address)]
  for (const address of [...listenAddresses, ...peerAddresses, ...founders.map((member) => member.address)]) {
    const invalid = addressProblem(address)
    if (invalid !== undefined) return invalidOption(invalid)
  }
  if (options.clusterKey !== undefined && options.clusterKey.length !== CLUSTER_KEY_BYTES) {
    return invalidOption(
      `the cluster key must have ${CLUSTER_KEY_BYTES} bytes, this one has ${options.clusterKey.length}`,
    )
  }
  const problem =
    timingProblem(options) ?? replicationProblem(options) ?? hostsProblem(options) ?? storageProblem(options)
  if (problem !== undefined) return invalidOption(problem)
  const compaction = options.autoCompaction
  if (compaction !== undefined) {
    const retention = compaction.mode === 'periodic' ? compaction.retentionMs : compaction.revisions
    if (!(retention >= 0))
      return invalidOption(`the retention of automatic compaction must be 0 or more, not ${retention}`)
  }
  const allowed = [options.tls, options.peerTls].flatMap((tls) => [tls?.allowedCommonNames, tls?.allowedHostNames])
  if (allowed.some((list) => list !== undefined) && options.tls?.requestClientCert !== true)
    return invalidOption('allowed names of certificates need the option tls with requestClientCert: true')
  const exposed = listenAddresses.find((address) => !isLoopback(address))
  if (options.insecure !== true && options.tls === undefined && exposed !== undefined) {
    return failure(
      'insecure-address',
      `${exposed} can be reached from other machines, and without TLS the network could read and change its traffic`,
    )
  }
  return undefined
}
