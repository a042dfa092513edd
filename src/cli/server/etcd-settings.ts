/**
 * The flags of etcd's server, and how etcd reads them from its command line and its `ETCD_*` variables.
 * Source: etcd `pkg/flags/flag.go` and `server/etcdmain/config.go`.
 */
import { existsSync } from 'node:fs'
import { SERVER_DEFAULTS, unquoted } from '../../platform/base/index.ts'
import { usage } from '../exit.ts'
import { flag, option, type OptionSpecs } from '../options.ts'
import { goBool, goInt } from './go-syntax.ts'
import { durationText } from '../duration.ts'

/** The etcd flags that `skein etcd` supports, with the same effect as in etcd. */
export const ETCD_OPTIONS: OptionSpecs = {
  name: option('NAME', 'member name (default: default)'),
  'data-dir': option('DIR', 'data directory (default NAME.etcd)'),
  'listen-client-urls': option('URL,…', 'listen addresses for clients (default http://127.0.0.1:2379)'),
  'advertise-client-urls': option('URL,…', 'addresses advertised to clients (required with --listen-client-urls)'),
  'listen-metrics-urls': option(
    'URL,…',
    'also serve health probes and /metrics here, and nothing else (default: none)',
  ),
  'cert-file': option('FILE', 'server certificate, which enables TLS (default: no TLS)'),
  'key-file': option('FILE', 'private key (required with --cert-file)'),
  'trusted-ca-file': option('FILE', 'require client certificates signed by this CA (default: none)'),
  'client-cert-auth': flag('also use the common name of a client certificate as the user name'),
  'client-crl-file': option('FILE', 'certificate revocation lists (default: none)'),
  'client-cert-allowed-hostname': option('HOST,…', 'allowed host names in client certificates (default: any)'),
  'client-cert-allowed-cn': option('NAME,…', 'allowed common names in client certificates (default: any)'),
  'tls-min-version': option('VERSION', 'minimum TLS version: TLS1.2 or TLS1.3 (default TLS1.2)'),
  'cipher-suites': option('NAME,…', 'allowed TLS 1.2 cipher suites (default: those of Node.js)'),
  'quota-backend-bytes': option('BYTES', `storage quota; negative disables it (default ${SERVER_DEFAULTS.quotaBytes})`),
  'auto-compaction-mode': option('MODE', 'periodic or revision (default periodic)'),
  'auto-compaction-retention': option(
    'N',
    'history to retain: a duration, a number of hours, or a number of revisions; 0 keeps all (default: compact at half the quota)',
  ),
  'watch-progress-notify-interval': option(
    'DURATION',
    `interval of progress notifications to idle watches (default ${durationText(SERVER_DEFAULTS.watchProgressMs)})`,
  ),
  'experimental-watch-progress-notify-interval': option(
    'DURATION',
    `the same, by its name before etcd 3.6 (default ${durationText(SERVER_DEFAULTS.watchProgressMs)})`,
  ),
  'auth-token': option('KIND', 'type of auth token: simple or jwt,… (default simple)'),
  'auth-token-ttl': option(
    'SECONDS',
    `idle time after which an auth token expires (default ${SERVER_DEFAULTS.authTokenTtlMs / 1_000})`,
  ),
  'bcrypt-cost': option('COST', `bcrypt cost of password hashes (default ${SERVER_DEFAULTS.bcryptCost})`),
  cors: option('ORIGIN,…', 'allowed CORS origins (default: none)'),
  'host-whitelist': option('NAME,…', 'without TLS, accept HTTP requests only for these hosts (default: no list)'),
  'enable-grpc-gateway': flag('serve the JSON gateway; on unless set to false'),
  'log-level': option('LEVEL', 'debug, info, warn or error (default info)'),
  'initial-cluster': option('NAME=URL,…', 'initial members with their peer URLs (default: this server)'),
  'initial-cluster-state': option('STATE', 'new, or existing to join after etcdctl member add (default new)'),
  'initial-cluster-token': option(
    'TEXT',
    'distinguishes this cluster from others; used only at first start (default: empty)',
  ),
  'listen-peer-urls': option('URL,…', 'listen addresses for other members (default: none)'),
  'initial-advertise-peer-urls': option(
    'URL,…',
    'address advertised to other members; only the first is used (default: from --initial-cluster)',
  ),
  'peer-cert-file': option('FILE', 'certificate for https peer URLs, as server and as client (default: none)'),
  'peer-key-file': option('FILE', 'private key (required with --peer-cert-file)'),
  'peer-trusted-ca-file': option('FILE', 'require member certificates signed by this CA (default: none)'),
  'peer-client-cert-auth': flag('also hand the cluster key to new members over mTLS'),
  'peer-crl-file': option('FILE', 'certificate revocation lists for members (default: none)'),
  'peer-cert-allowed-hostname': option('HOST,…', 'allowed host names in member certificates (default: any)'),
  'peer-cert-allowed-cn': option('NAME,…', 'allowed common names in member certificates (default: any)'),
  'cluster-key-file': option(
    'FILE',
    'not a flag of etcd: the members’ secret, from skein keygen (required for several members without --peer-client-cert-auth)',
  ),
  'accept-cluster-key-file': option(
    'FILE',
    'not a flag of etcd: a second cluster key during a rotation (default: none)',
  ),
  'auto-disarm': flag('not a flag of etcd: disarm the NOSPACE alarm below seven eighths of the quota'),
  'heartbeat-interval': option('MS', `Raft heartbeat interval (default ${SERVER_DEFAULTS.heartbeatIntervalMs})`),
  'election-timeout': option('MS', `Raft election timeout (default ${SERVER_DEFAULTS.electionTimeoutMs})`),
}

const setOf = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/))

/** Ignored flags, which tune etcd's internals. */
const IGNORED = setOf(
  `initial-election-tick-advance snapshot-count max-snapshots max-wals wal-dir backend-batch-interval backend-batch-limit backend-bbolt-freelist-type max-txn-ops
  max-request-bytes max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout socket-reuse-port
  socket-reuse-address raft-read-timeout raft-write-timeout strict-reconfig-check pre-vote enable-v2 v2-deprecation
  enable-pprof metrics listen-client-http-urls logger log-outputs log-format log-package-levels log-rotation-config-json
  enable-log-rotation debug feature-gates bootstrap-defrag-threshold-megabytes compaction-batch-limit compaction-sleep-interval
  corrupt-check-time compact-hash-check-time warning-apply-duration warning-unary-request-duration
  downgrade-check-time max-learners memory-mlock snapshot-catchup-entries peer-auto-tls self-signed-cert-validity
  client-cert-file client-key-file peer-client-cert-file peer-client-key-file unsafe-no-fsync`,
)

const NO_DISCOVERY = { harmless: [''], why: 'a single server discovers no others' } as const
// Bitnami's etcd image enables authentication from ETCD_ROOT_PASSWORD. Ignoring it would let every client read and
// write.
const NO_ROOT = { harmless: [''], why: 'begin without it, then: skein user add root, skein auth enable' } as const

/**
 * etcd flags that Skein does not implement. Each is rejected unless its value is `harmless`, meaning that it has no
 * effect.
 */
const REFUSED: Readonly<Record<string, { readonly harmless: readonly string[]; readonly why: string }>> = {
  'config-file': { harmless: [''], why: 'give its settings as flags or variables' },
  discovery: NO_DISCOVERY,
  'discovery-srv': NO_DISCOVERY,
  'discovery-endpoints': NO_DISCOVERY,
  proxy: { harmless: ['off'], why: 'name the servers to the clients' },
  'force-new-cluster': { harmless: ['false'], why: 'skein restore makes a new cluster from a backup' },
  'auto-tls': { harmless: ['false'], why: 'give a certificate: --cert-file and --key-file' },
  'tls-max-version': { harmless: ['', 'TLS1.3'], why: 'TLS 1.3 cannot be turned off' },
  'root-password': NO_ROOT,
  'root-password-file': NO_ROOT,
}

/** etcd's boolean flags that control access or data. A value that Go's `ParseBool` would reject is an error. */
const STRICT_BOOLEANS = setOf(
  'client-cert-auth enable-grpc-gateway peer-client-cert-auth peer-auto-tls force-new-cluster auto-tls',
)
const TUNING_BOOLEANS = setOf(
  `initial-election-tick-advance socket-reuse-port socket-reuse-address strict-reconfig-check pre-vote enable-v2
  enable-pprof enable-log-rotation debug memory-mlock unsafe-no-fsync`,
)
/**
 * Flags that may override their `ETCD_*` variable instead of conflicting with it, as they control neither access nor
 * data.
 */
const OVERRIDABLE = setOf(
  `name advertise-client-urls log-level initial-cluster initial-cluster-token watch-progress-notify-interval
  experimental-watch-progress-notify-interval listen-metrics-urls listen-peer-urls initial-advertise-peer-urls
  heartbeat-interval election-timeout`,
)

export type EtcdVariables = Readonly<Record<string, string | undefined>>

export type EtcdSettings = {
  /** Flag values by flag name. Booleans that control access or data are normalised to `true` or `false`. */
  readonly values: ReadonlyMap<string, string>
  /** The flags that were set by an `ETCD_*` environment variable rather than on the command line. */
  readonly fromVariables: ReadonlySet<string>
  readonly warnings: readonly string[]
}

const isExperimental = (name: string): boolean => name.startsWith('experimental-') && !Object.hasOwn(ETCD_OPTIONS, name)
const isIgnored = (name: string): boolean => IGNORED.has(name) || isExperimental(name)
const isKnown = (name: string): boolean =>
  Object.hasOwn(ETCD_OPTIONS, name) || Object.hasOwn(REFUSED, name) || isIgnored(name)
const variableOf = (name: string): string => `ETCD_${name.toUpperCase().replaceAll('-', '_')}`

/** Merges etcd's flags and `ETCD_*` variables. Throws usage errors. */
export function readSettings(words: readonly string[], variables: EtcdVariables): EtcdSettings {
  const { known, unknown } = readVariables(variables)
  const flags = readFlags(words)
  const shadowed = [...flags].filter(([name, value]) => (known.get(name) ?? value) !== value).map(([name]) => name)
  const conflict = shadowed.find((name) => !isIgnored(name) && !OVERRIDABLE.has(name))
  if (conflict !== undefined)
    usage(`--${conflict} and ${variableOf(conflict)} differ, which etcd refuses too: give only one of them`)
  const values = new Map([...known, ...flags])
  for (const [name, { harmless, why: reason }] of Object.entries(REFUSED)) {
    const value = values.get(name)
    if (value !== undefined && !harmless.includes(value)) usage(`skein etcd does not support --${name}: ${reason}`)
  }
  const ignored = [...values.keys()].filter(isIgnored).map((name) => `--${name}`)
  return {
    values,
    fromVariables: new Set([...known.keys()].filter((name) => !flags.has(name))),
    warnings: [
      ...(ignored.length > 0 ? [`without a meaning here: ${ignored.join(', ')}`] : []),
      ...(unknown.length > 0 ? [`etcd knows no such variable: ${unknown.join(', ')}`] : []),
    ],
  }
}

/**
 * Reads the `ETCD_*` variables. As in etcd, an empty one is unset, and an unknown one is no error: another program may
 * use it.
 */
function readVariables(variables: EtcdVariables): { known: Map<string, string>; unknown: string[] } {
  const known = new Map<string, string>()
  const unknown: string[] = []
  for (const [variable, source = ''] of Object.entries(variables)) {
    // Earlier releases kept a line end and quotes, even in the name of the directory that has the data.
    const value = variable === 'ETCD_DATA_DIR' && existsSync(source) ? source : unquoted(source.trim())
    if (!variable.startsWith('ETCD_') || value === '') continue
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-')
    if (!isKnown(name)) unknown.push(variable)
    else if (variable === variableOf(name) || isIgnored(name)) known.set(name, checked(name, value, variable))
    else usage(`etcd ignores ${variable}: write ${variableOf(name)}, or unset it`)
  }
  return { known, unknown }
}

/** Parses etcd's command line. A flag begins with one dash or two, and if it is repeated the last value wins. */
function readFlags(words: readonly string[]): ReadonlyMap<string, string> {
  const flags = new Map<string, string>()
  for (let i = 0; i < words.length; i++) {
    const [, name, inline] = /^--?([a-z][a-z0-9-]*)(?:=([^]*))?$/.exec(words[i] as string) ?? []
    if (name === undefined) usage(`skein etcd takes the flags of etcd, not ${JSON.stringify(words[i])}`)
    if (!isKnown(name)) usage(`skein etcd does not know the flag --${name}`)
    const value = inline ?? (takesWord(name, words[i + 1]) ? words[++i] : 'true')
    if (value === undefined) usage(`--${name} needs a value`)
    flags.set(name, checked(name, value, `--${name}`))
  }
  return flags
}

/**
 * Whether a flag takes the next argument as its value. An `--experimental-*` flag may be boolean, so it never takes
 * another flag.
 */
function takesWord(name: string, next: string | undefined): boolean {
  if (isExperimental(name)) return next !== undefined && !/^--?[a-z]/.test(next)
  return !STRICT_BOOLEANS.has(name) && !TUNING_BOOLEANS.has(name)
}

function checked(name: string, value: string, source: string): string {
  if (!STRICT_BOOLEANS.has(name)) return value
  return String(goBool(value) ?? usage(`${source} must be true or false, not ${JSON.stringify(value)}`))
}

export type Values = EtcdSettings['values']

/** Returns an etcd flag's value, treating an empty string as unset, as etcd does. */
export const textOf = (values: Values, name: string): string | undefined => values.get(name) || undefined
/** The argument for an option of `skein server`, if it has a value. */
export const word = (name: string, value: string | bigint | undefined): readonly string[] =>
  value === undefined ? [] : [`--${name}=${value}`]
export const invalid = (values: Values, name: string, expected: string): never =>
  usage(`--${name} must be ${expected}, not ${JSON.stringify(values.get(name))}`)

export function integerOf(values: Values, name: string): bigint | undefined {
  const text = values.get(name)
  return text === undefined ? undefined : (goInt(text) ?? invalid(values, name, 'a whole number'))
}
