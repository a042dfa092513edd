/**
 * `skein server` runs one server in the foreground, by itself or as a child of `skein up`. TERM and INT stop it
 * gracefully. A child also stops when the pipe of its supervisor closes.
 */
import { existsSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { fileText, hexKeyOfFile, SERVER_DEFAULTS, SkeinError } from '../../platform/base/index.ts'
import type { BootstrapMember, Identity, ServerOptions } from '../../cluster/member/index.ts'
import { isLoopback, type Diagnostics, type LogLevel } from '../../platform/world/index.ts'
import { checkPersistence, fileDiagnostics, openNodeWorld, streamDiagnostics } from '../../platform/world/node/index.ts'
import { withWorld } from '../client-session.ts'
import { readOptionBytes } from '../option-files.ts'
import { makeDataDirectory } from '../../ops/node/supervisor/index.ts'
import { MAINTENANCE_OPTIONS, maintenanceOf } from './server-maintenance.ts'
import { TLS_OPTIONS, tlsOf } from './server-tls.ts'
import { dataDirectory, parseEndpoints } from '../endpoints.ts'
import { refuse, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import { BACKUP_OPTIONS, backupOf } from './backup-options.ts'
import { HOST_OPTIONS, httpHostsOf } from './http-hosts.ts'
import { duration, flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { durationText } from '../duration.ts'

export const LOG_LEVELS: readonly string[] = ['debug', 'info', 'warn', 'error'] satisfies LogLevel[]

export const SERVER_OPTIONS: OptionSpecs = {
  name: option('NAME', 'this server’s name, unique in the cluster (required)'),
  cluster: option(
    'S1=HOST:PORT,…',
    'all members of a new cluster; the same list on each server (required at first start without --join)',
  ),
  join: option('HOST:PORT,…', 'servers of a running cluster to join (required at first start without --cluster)'),
  rejoin: flag('if this member was removed, set its data aside and join as a new one; for servers that a hook starts'),
  'cluster-key-file': option(
    'FILE',
    'shared secret of the members, from skein keygen (default: cluster-key in --data, which a single server on loopback generates)',
  ),
  'accept-cluster-key-file': option(
    'FILE',
    'during a rotation: a second cluster key, which verifies but does not sign (default: none)',
  ),
  data: option('DIR', 'data directory (default ./skein-data/NAME)'),
  listen: option(
    'HOST:PORT',
    'listen address for clients and members (default: its address in --cluster, or --advertise)',
  ),
  advertise: option(
    'HOST:PORT',
    'address advertised to clients and members (default: its address in --cluster, or --listen)',
  ),
  'listen-space': option(
    'orders=HOST:PORT,…',
    'also serve these spaces on their own ports, for etcd clients; set it on every server (default: none)',
  ),
  zone: option('NAME', 'this server’s zone; a space’s replicas are spread across zones (default: none)'),
  machine: option('NAME', 'this server’s machine, if several servers share one (default: none)'),
  insecure: flag('allow a non-loopback address without TLS'),
  'allow-anonymous': flag('let every client read and write everything, while users are not enabled'),
  'allow-ephemeral': flag('in production, allow a data directory that is erased with its container, as for a cache'),
  cors: option('ORIGIN,…', 'allowed CORS origins; * allows all, as in etcd (default: none)'),
  ...HOST_OPTIONS,
  ...BACKUP_OPTIONS,
  'expect-backups': flag(
    'make doctor, the console and an alert warn if there is no archive, and no backup of the cluster has ever succeeded',
  ),
  ...TLS_OPTIONS,
  dial: option(
    'S2=HOST:PORT,…',
    'dial these members at other addresses, such as a proxy (default: their advertised addresses)',
  ),
  engine: option('NAME', 'storage engine: lmdb, or memory, which holds all data in RAM (default lmdb)'),
  'election-timeout': duration(`Raft election timeout (default ${durationText(SERVER_DEFAULTS.electionTimeoutMs)})`),
  'heartbeat-interval': duration(
    `Raft heartbeat interval, at most a fifth of the election timeout (default ${durationText(SERVER_DEFAULTS.heartbeatIntervalMs)})`,
  ),
  'spare-copy-delay': duration(
    `lazy replication: maximum delay of small writes to followers outside the quorum; 0 disables it (default ${durationText(SERVER_DEFAULTS.spareCopyDelayMs)})`,
  ),
  'cluster-token': option('TEXT', 'distinguishes this cluster from others with the same server names (default: empty)'),
  ...MAINTENANCE_OPTIONS,
  'log-level': option('LEVEL', `log level: ${LOG_LEVELS.join(', ')} (default info)`),
  'log-to': option('WHERE', 'log destination: file, which is DIR/server.log, or stderr (default file)'),
  supervised: {
    ...flag('exit when standard input closes, and report to the supervisor on standard output'),
    hidden: true,
  },
}

const FLAG_NAMES = { directory: '--data', backup: '--backup-to', allow: '--allow-ephemeral' } as const

/** Settings that `skein etcd` passes to the server directly, because `skein server` has no flags for them. */
type EtcdModeOptions = Required<Pick<ServerOptions, 'access' | 'listeners' | 'foundsByMajority'>>

export async function runServer(parsed: Parsed, output: Output, etcdMode?: EtcdModeOptions): Promise<number> {
  if (parsed.positionals.length > 0)
    usage(`skein server takes options only, not ${JSON.stringify(parsed.positionals[0])}`)
  if (parsed.flag('rejoin') && parsed.text('join') === undefined) usage('--rejoin needs --join')
  const options = serverOptions(await withStoredCluster(parsed), etcdMode)
  const level = parsed.text('log-level') ?? 'info'
  if (!LOG_LEVELS.includes(level))
    usage(`--log-level must be one of ${LOG_LEVELS.join(', ')}, not ${JSON.stringify(level)}`)
  const logTarget = parsed.text('log-to') ?? 'file'
  if (logTarget !== 'file' && logTarget !== 'stderr')
    usage(`--log-to must be file or stderr, not ${JSON.stringify(logTarget)}`)
  // `skein up` is for development, and `skein etcd` starts wherever etcd does.
  const mayBeEphemeral = parsed.flag('allow-ephemeral') || parsed.flag('supervised') || etcdMode !== undefined
  const backupTarget = options.backup === false ? undefined : options.backup?.to
  if (!mayBeEphemeral) await checkPersistence(options.dataDirectory, backupTarget, FLAG_NAMES)
  const disk = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  await makeDataDirectory(disk, options.dataDirectory).finally(() => disk.stop())
  if (parsed.flag('rejoin')) await makeRoom(options, output)
  const diagnostics = openLog(options, level as LogLevel, logTarget)
  try {
    // Imported lazily, because loading the server's code would slow down the start of every other command.
    const { serve } = await import('./serving.ts')
    const openArchiveTarget =
      typeof options.backup === 'object' ? (await import('./archive-target.ts')).archiveTargetOf(parsed) : undefined
    return await serve({ ...options, openArchiveTarget }, diagnostics, parsed.flag('supervised'), output)
  } catch (error) {
    if (error instanceof SkeinError)
      diagnostics.log('error', error.code === 'member-removed' ? 'removed' : 'not-started', {
        code: error.code,
        message: error.message,
        hint: error.hint,
      })
    throw error
  } finally {
    await new Promise<void>((closed) => {
      diagnostics.close(closed)
    })
  }
}

async function makeRoom({ name, dataDirectory: directory }: ServerOptions, output: Output): Promise<void> {
  const { setRemovedMemberAside } = await import('./rejoin.ts')
  const aside = await withWorld(async (_connect, world) => setRemovedMemberAside(world, directory, name))
  if (aside?.keptIn !== undefined)
    output.progress(
      `skein server ${name}: the removed member may have left data. Delete ${aside.keptIn} once it is not needed.`,
    )
}

function openLog(
  options: ServerOptions,
  level: LogLevel,
  logTarget: 'file' | 'stderr',
): Diagnostics & { close(done: () => void): void } {
  const fields = { server: options.name }
  if (logTarget === 'file') return fileDiagnostics(joinPath(options.dataDirectory, 'server.log'), level, fields)
  return { ...streamDiagnostics(process.stderr, level, fields), close: (done) => done() }
}

/** Reads a list of names and addresses, such as `S1=10.0.0.1:7701,S2=10.0.0.2:7701`. */
export function parseCluster(option: string, text: string): BootstrapMember[] {
  return text.split(',').map((part) => {
    const match = /^([^=,\s]{1,64})=(\S+:\d{1,5})$/.exec(part.trim())
    if (match === null)
      usage(`--${option} must be like NAME=HOST:PORT,NAME=HOST:PORT,… but has ${JSON.stringify(part)}`)
    return { name: match[1] as string, address: match[2] as string }
  })
}

/**
 * On a restart without `--cluster` or `--join`, fills in those options from the identity stored in the data directory.
 */
async function withStoredCluster(parsed: Parsed): Promise<Parsed> {
  const name = parsed.text('name')
  if (name === undefined || parsed.text('cluster') !== undefined || parsed.text('join') !== undefined) return parsed
  const { storedIdentity } = await import('./stored-identity.ts')
  const identity = await storedIdentity(dataDirectory(parsed, `./skein-data/${name}`))
  if (identity === undefined) return parsed
  const stored = restartOptions(identity, name, parsed.text('listen'))
  return { ...parsed, text: (option) => parsed.text(option) ?? stored[option] }
}

function restartOptions(identity: Identity, name: string, listen?: string): Record<string, string | undefined> {
  const { bootstrap, joined, peers, token } = identity
  const address = identity.address || bootstrap.find(({ id }) => id === identity.member)?.address
  // Restart a server that never had a peer with `--cluster`: unlike `--join`, that lets it generate a missing cluster
  // key.
  if (!joined && bootstrap.length === 1 && peers.size === 0)
    return { cluster: `${name}=${address}`, 'cluster-token': token }
  // Pass `--join` only as a formality: a server with a stored identity never contacts those addresses. A server that
  // joined advertises its `--listen` address, as at its first start.
  const join = bootstrap.map((member) => member.address).join(',') || address
  return { join, advertise: joined && listen !== undefined && !isWildcard(listen) ? undefined : address }
}

const isWildcard = (address: string): boolean => /^(?:0\.0\.0\.0|\[::\]):/.test(address)

function serverOptions(parsed: Parsed, etcdMode: EtcdModeOptions | undefined): ServerOptions {
  const requiredOption = (name: string, example: string): string =>
    parsed.text(name) ?? usage(`skein server needs --${name}, for instance --${name} ${example}`)
  const name = requiredOption('name', 'S1')
  const joins = parsed.text('join')
  if (joins !== undefined && parsed.text('cluster') !== undefined)
    usage('give --cluster to begin a new cluster, or --join to join a running one, but not both')
  const join = joins === undefined ? undefined : parseEndpoints(joins)
  const cluster =
    join === undefined
      ? parseCluster('cluster', requiredOption('cluster', 'S1=10.0.0.1:7701,S2=10.0.0.2:7701,S3=10.0.0.3:7701'))
      : []
  const ownMember = cluster.find((member) => member.name === name)
  if (ownMember === undefined && join === undefined)
    usage(`--cluster names ${cluster.map((member) => member.name).join(', ')}, but not this server, ${name}`)
  const engine = parsed.text('engine') ?? 'lmdb'
  if (engine !== 'lmdb' && engine !== 'memory') usage(`--engine must be lmdb or memory, not ${JSON.stringify(engine)}`)
  const advertise = parsed.text('advertise')
  const electionTimeoutMs = parsed.durationMs('election-timeout', 50, 60_000)
  const heartbeatIntervalMs = parsed.durationMs('heartbeat-interval', 5, 10_000)
  const spareCopyDelayMs = parsed.durationMs('spare-copy-delay', 0, 100)
  const [zone, machine] = [parsed.text('zone'), parsed.text('machine')]
  const dial = parsed.text('dial')
  const listenSpace = parsed.text('listen-space')
  const clusterToken = parsed.text('cluster-token')
  const cors = parsed.text('cors')
  const listen = parsed.text('listen') ?? ownMember?.address ?? advertise ?? requiredOption('listen', '10.0.0.4:7701')
  const data = dataDirectory(parsed, `./skein-data/${name}`)
  // `--cluster-key-file` is optional only for a single server on loopback, for `skein etcd`, or if the data directory
  // has a key.
  const keepsKey =
    etcdMode !== undefined || (cluster.length === 1 && isLoopback(listen)) || existsSync(joinPath(data, 'cluster-key'))
  const keyFile = keepsKey ? parsed.text('cluster-key-file') : requiredOption('cluster-key-file', './cluster-key')
  const acceptedFile = parsed.text('accept-cluster-key-file')
  return {
    name,
    dataDirectory: data,
    listen,
    ...(join === undefined ? { cluster } : { join }),
    ...(keyFile !== undefined && { clusterKey: readClusterKey(keyFile) }),
    ...(acceptedFile !== undefined && { acceptClusterKey: readClusterKey(acceptedFile, '--accept-cluster-key-file') }),
    engine,
    insecure: parsed.flag('insecure'),
    ...(cors !== undefined && { cors: cors.split(',').map((origin) => origin.trim()) }),
    ...httpHostsOf(parsed),
    ...etcdMode,
    ...(parsed.flag('expect-backups') && { expectBackups: true }),
    ...((etcdMode !== undefined || parsed.flag('allow-anonymous')) && { allowAnonymous: true }),
    ...(advertise !== undefined && { advertise }),
    ...(zone !== undefined && { zone }),
    ...(machine !== undefined && { machine }),
    ...(listenSpace !== undefined && { listenSpaces: listenSpaces(listenSpace) }),
    ...(clusterToken !== undefined && { clusterToken }),
    ...(electionTimeoutMs !== undefined && { electionTimeoutMs }),
    ...(heartbeatIntervalMs !== undefined && { heartbeatIntervalMs }),
    ...(spareCopyDelayMs !== undefined && { spareCopyDelayMs }),
    ...tlsOf(parsed, { hasOthers: cluster.length !== 1 && etcdMode === undefined }),
    ...maintenanceOf(parsed),
    ...backupOf(parsed),
    ...(dial !== undefined && { dialOverrides: dialOverrides(dial, join === undefined ? cluster : undefined) }),
  }
}

function listenSpaces(text: string): Readonly<Record<string, string>> {
  const ports = parseCluster('listen-space', text).map(({ name, address }) => [name, address] as const)
  const listed = new Map(ports)
  if (listed.size < ports.length) usage('--listen-space names a space twice, but each can have only one port')
  return Object.fromEntries(listed)
}

/**
 * Parses `--dial`, and checks its names against `cluster`. A joining server passes none: it does not know the members
 * yet.
 */
function dialOverrides(
  text: string,
  cluster: readonly BootstrapMember[] | undefined,
): Readonly<Record<string, string>> {
  const members = parseCluster('dial', text)
  const unknownMember = members.find((member) => cluster?.every((listedMember) => listedMember.name !== member.name))
  if (unknownMember !== undefined) usage(`--dial names ${unknownMember.name}, which --cluster does not`)
  return Object.fromEntries(members.map((member) => [member.name, member.address]))
}

/** Reads the cluster key from a file, which has 64 hex digits. */
export function readClusterKey(path: string, flagName: string = '--cluster-key-file'): Uint8Array {
  const bytes = readOptionBytes(path, flagName)
  const key = hexKeyOfFile(bytes)
  if (key !== undefined) return key
  const { length } = fileText(bytes, path).trim()
  return refuse(
    'invalid-request',
    `${path} must have the cluster key, which is 64 hex digits, but has ${length === 64 ? 'other characters' : `${length} characters`}`,
    `Copy the key again from a server of the cluster, or for a restore of the cluster that was backed up: another key ends all access keys and tokens. Only a cluster that has never had a key gets a new one: ${commandLine('keygen NEW-FILE')}`,
  )
}
