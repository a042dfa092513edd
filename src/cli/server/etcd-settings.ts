/**
 * The flags of etcd's server, and how etcd reads them from its command line and its `ETCD_*` variables.
 * Source: etcd `pkg/flags/flag.go` and `server/etcdmain/config.go`.
 */
import { usage } from '../exit.ts'
import type { OptionSpecs } from '../options.ts'
import { flag, option } from '../options.ts'
import { goBool } from './go-syntax.ts'

/** Flags that have etcd's effect. */
export const ETCD_OPTIONS: OptionSpecs = {
  name: option('NAME', 'name of this server (default: default)'),
  'data-dir': option('DIR', 'directory for its files (default: NAME.etcd)'),
  'listen-client-urls': option('URL', 'address on which it listens (default http://127.0.0.1:2379)'),
  'advertise-client-urls': option('URL,…', 'addresses at which clients reach it; the first one counts'),
  'cert-file': option('FILE', 'use TLS, with this certificate'),
  'key-file': option('FILE', 'private key of --cert-file'),
  'trusted-ca-file': option('FILE', 'refuse clients without a certificate of this CA'),
  'client-cert-auth': flag('also take the common name of a client’s certificate as its user'),
  'client-crl-file': option('FILE', 'certificate revocation lists of the CA'),
  'client-cert-allowed-hostname': option('HOST,…', 'accept only clients whose certificate is for one of these hosts'),
  'client-cert-allowed-cn': option('NAME,…', 'the same for common names'),
  'tls-min-version': option('VERSION', 'oldest version of TLS to accept: TLS1.2 or TLS1.3'),
  'cipher-suites': option('NAME,…', 'cipher suites to allow in TLS 1.2'),
  'quota-backend-bytes': option('N', 'largest size of the database'),
  'auto-compaction-mode': option('MODE', 'periodic or revision'),
  'auto-compaction-retention': option(
    'N',
    'how much history to keep; 0 keeps all (default: compact at half the quota)',
  ),
  'auth-token': option('KIND', 'tokens for logins: simple or jwt,…'),
  'auth-token-ttl': option('N', 'seconds after which an unused login ends'),
  'bcrypt-cost': option('N', 'cost of hashing a password'),
  cors: option('ORIGIN,…', 'web pages of these origins may call this server'),
  'host-whitelist': option('NAME,…', 'without TLS, answer HTTP requests only for these hosts'),
  'enable-grpc-gateway': flag('serve the JSON gateway; =false turns it off'),
  'log-level': option('LEVEL', 'debug, info, warn or error'),
  'initial-cluster': option('NAME=URL', 'may name this server only'),
  'initial-cluster-state': option('STATE', 'new, or existing, which refuses a directory without data'),
  'initial-cluster-token': option('TEXT', 'tells this cluster from others; counts at the first start only'),
}

const setOf = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/))

/**
 * Ignored flags: they tune etcd's internals or concern peers. A single server has no peers, and none can join without
 * the cluster key in its data directory.
 */
const IGNORED = setOf(
  `listen-peer-urls initial-advertise-peer-urls initial-election-tick-advance heartbeat-interval election-timeout
  snapshot-count max-snapshots max-wals wal-dir backend-batch-interval backend-batch-limit backend-bbolt-freelist-type max-txn-ops
  max-request-bytes max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout socket-reuse-port
  socket-reuse-address raft-read-timeout raft-write-timeout strict-reconfig-check pre-vote enable-v2 v2-deprecation
  enable-pprof metrics listen-metrics-urls listen-client-http-urls logger log-outputs log-format log-package-levels log-rotation-config-json
  enable-log-rotation debug feature-gates bootstrap-defrag-threshold-megabytes compaction-batch-limit compaction-sleep-interval
  corrupt-check-time compact-hash-check-time watch-progress-notify-interval warning-apply-duration warning-unary-request-duration
  downgrade-check-time max-learners memory-mlock snapshot-catchup-entries peer-cert-file peer-key-file peer-client-cert-auth
  peer-trusted-ca-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-crl-file peer-auto-tls self-signed-cert-validity
  client-cert-file client-key-file peer-client-cert-file peer-client-key-file unsafe-no-fsync`,
)

const NO_DISCOVERY = { harmless: [''], why: 'a single server discovers no others' } as const
// Bitnami's image creates the user root from this. If it were ignored, every client could read and write.
const NO_ROOT = { harmless: [''], why: 'begin without it, then: skein user add root, skein auth enable' } as const

/** Flags whose effect Skein lacks. They are accepted with a `harmless` value only. */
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

/** Booleans that control access or data. A value that Go cannot parse is an error. */
const STRICT_BOOLEANS = setOf(
  'client-cert-auth enable-grpc-gateway peer-client-cert-auth peer-auto-tls force-new-cluster auto-tls',
)
const TUNING_BOOLEANS = setOf(
  `initial-election-tick-advance socket-reuse-port socket-reuse-address strict-reconfig-check pre-vote enable-v2
  enable-pprof enable-log-rotation debug memory-mlock unsafe-no-fsync`,
)
/** For these a flag may override its variable, because they control neither access nor data. */
const OVERRIDABLE = setOf('name advertise-client-urls log-level initial-cluster initial-cluster-token')

export type EtcdVariables = Readonly<Record<string, string | undefined>>

export type EtcdSettings = {
  /** By flag name. The value of a boolean that controls access or data is `true` or `false`. */
  readonly values: ReadonlyMap<string, string>
  /** The flags whose value comes from their variable. */
  readonly fromVariables: ReadonlySet<string>
  readonly warnings: readonly string[]
}

const isExperimental = (name: string): boolean => name.startsWith('experimental-')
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
  for (const [name, { harmless, why }] of Object.entries(REFUSED)) {
    const value = values.get(name)
    if (value !== undefined && !harmless.includes(value)) usage(`skein etcd cannot do what --${name} asks for: ${why}`)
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

/** As in etcd, an empty variable is unset, and an unknown one is no error: it may be meant for another program. */
function readVariables(variables: EtcdVariables): { known: Map<string, string>; unknown: string[] } {
  const known = new Map<string, string>()
  const unknown: string[] = []
  for (const [variable, value] of Object.entries(variables)) {
    if (!variable.startsWith('ETCD_') || value === undefined || value === '') continue
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-')
    if (!isKnown(name)) unknown.push(variable)
    else if (variable === variableOf(name) || isIgnored(name)) known.set(name, checked(name, value, variable))
    else usage(`etcd ignores ${variable}: write ${variableOf(name)}, or unset it`)
  }
  return { known, unknown }
}

/** A flag begins with one dash or two. If it is repeated, the last one counts. */
function readFlags(words: readonly string[]): ReadonlyMap<string, string> {
  const flags = new Map<string, string>()
  for (let i = 0; i < words.length; i++) {
    const [, name, inline] = /^--?([a-z][a-z0-9-]*)(?:=([^]*))?$/.exec(words[i] as string) ?? []
    if (name === undefined) usage(`skein etcd takes the flags of etcd, not ${JSON.stringify(words[i])}`)
    if (!isKnown(name)) usage(`etcd has no flag --${name} that skein etcd knows`)
    const value = inline ?? (takesWord(name, words[i + 1]) ? words[++i] : 'true')
    if (value === undefined) usage(`--${name} needs a value`)
    flags.set(name, checked(name, value, `--${name}`))
  }
  return flags
}

/** The types of experimental flags are not listed. A boolean one must not swallow the next flag as its value. */
function takesWord(name: string, next: string | undefined): boolean {
  if (isExperimental(name)) return next !== undefined && !/^--?[a-z]/.test(next)
  return !STRICT_BOOLEANS.has(name) && !TUNING_BOOLEANS.has(name)
}

function checked(name: string, value: string, given: string): string {
  if (!STRICT_BOOLEANS.has(name)) return value
  return String(goBool(value) ?? usage(`${given} must be true or false, not ${JSON.stringify(value)}`))
}
