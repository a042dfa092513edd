/**
 * Translates etcd's flags into options of `skein server`. A flag that controls access or data either has the same
 * effect as in etcd or is rejected. `etcd-flags.long.test.ts` checks this against a real etcd.
 */
import type { AccessRules } from '../../cluster/member/index.ts'
import { isHostName, isLoopback, parseAddress } from '../../platform/world/index.ts'
import { usage } from '../exit.ts'
import type { EtcdSettings, EtcdVariables } from './etcd-settings.ts'
import { readSettings } from './etcd-settings.ts'
import { goDurationMs, goInt } from './go-syntax.ts'
import { MIN_WATCH_PROGRESS_MS } from './server-maintenance.ts'

export type Translated = {
  readonly name: string
  readonly dataDirectory: string
  /** The advertised client address. */
  readonly address: string
  /** The arguments for `skein server`. */
  readonly words: readonly string[]
  /** Access settings that `skein server` has no flags for. */
  readonly access: AccessRules
  readonly settings: EtcdSettings
  readonly warnings: readonly string[]
}

type Values = EtcdSettings['values']

/** Returns an etcd flag's value, treating an empty string as unset, as etcd does. */
const textOf = (values: Values, flag: string): string | undefined => values.get(flag) || undefined
const word = (option: string, value: string | bigint | undefined): readonly string[] =>
  value === undefined ? [] : [`--${option}=${value}`]
const invalid = (values: Values, flag: string, expected: string): never =>
  usage(`--${flag} must be ${expected}, not ${JSON.stringify(values.get(flag))}`)

export function translate(words: readonly string[], variables: EtcdVariables): Translated {
  const settings = readSettings(words, variables)
  const { values } = settings
  checkCluster(values)
  const name = values.get('name') ?? 'default'
  const dataDirectory = textOf(values, 'data-dir') ?? `${name}.etcd`
  const hasTls = textOf(values, 'cert-file') !== undefined
  const { listen, address } = addressesOf(values, hasTls)
  const level = values.get('log-level') ?? 'info'
  const isOpen = !isLoopback(listen) && !hasTls
  const hosts = hostWhitelistOf(values)
  return {
    name,
    dataDirectory,
    address,
    words: [
      `--name=${name}`,
      `--data=${dataDirectory}`,
      `--cluster=${name}=${address}`,
      `--listen=${listen}`,
      '--log-to=stderr',
      `--log-level=${/panic|fatal/.test(level) ? 'error' : level}`,
      ...(isOpen ? ['--insecure'] : []),
      ...word('cluster-token', textOf(values, 'initial-cluster-token')),
      ...tlsWords(values, hasTls),
      ...word('cors', corsOf(values)),
      ...word('http-host', hosts?.filter(isHostName).join(',') || undefined),
      ...authWords(values),
      ...word('auto-compaction-mode', values.get('auto-compaction-mode')),
      ...word('auto-compaction-retention', retentionOf(values)),
      ...quotaWords(values),
      ...word('watch-progress-notify-interval', progressIntervalOf(values)),
    ],
    access: {
      ignoresCommonNames: values.get('client-cert-auth') !== 'true',
      disablesGateway: values.get('enable-grpc-gateway') === 'false',
      ...(hosts !== undefined && !hasTls && { hostWhitelist: hosts }),
    },
    settings,
    warnings: [
      ...settings.warnings,
      ...(!hasTls && textOf(values, 'trusted-ca-file') !== undefined
        ? ['--trusted-ca-file has no effect without --cert-file: clients need no certificate']
        : []),
      ...(isOpen ? [`${listen} has no TLS, and other machines may reach it`] : []),
    ],
  }
}

function checkCluster(values: Values): void {
  // Count distinct member names: `--initial-cluster` lists a member once for each of its peer URLs.
  const names = new Set(
    values
      .get('initial-cluster')
      ?.split(',')
      .map((entry) => entry.split('=', 1)[0]),
  )
  if (names.size > 1)
    usage('skein etcd runs one server alone, but --initial-cluster names several: see skein help server')
  if (!['new', 'existing'].includes(values.get('initial-cluster-state') ?? 'new'))
    invalid(values, 'initial-cluster-state', 'new or existing')
}

/**
 * Translates etcd's TLS flags. A trusted CA alone requires client certificates. Source: `ServerConfig` in etcd's
 * `transport/listener.go`.
 */
function tlsWords(values: Values, hasTls: boolean): readonly string[] {
  const ca = hasTls ? textOf(values, 'trusted-ca-file') : undefined
  const [hosts, commonNames] = ['client-cert-allowed-hostname', 'client-cert-allowed-cn'].map((flag) => {
    const names = textOf(values, flag)
    // Reject allowed names that would match more certificates than in etcd: Skein trims spaces, and OpenSSL reads a
    // leading dot as any subdomain.
    const isWidened = names?.split(',').some((one) => one !== one.trim() || one.startsWith('.'))
    return isWidened === true ? invalid(values, flag, 'whole names with only commas between them') : names
  })
  if (hosts !== undefined && commonNames !== undefined)
    usage('give either --client-cert-allowed-hostname or --client-cert-allowed-cn, not both')
  const crl = textOf(values, 'client-crl-file')
  const needsCa = [
    ...(values.get('client-cert-auth') === 'true' ? ['--client-cert-auth'] : []),
    ...word('client-crl-file', crl),
    ...word('client-cert-allowed-hostname', hosts),
    ...word('client-cert-allowed-cn', commonNames),
  ]
  if (ca === undefined && needsCa.length > 0) usage(`${needsCa[0]} needs --cert-file, --key-file and --trusted-ca-file`)
  return [
    ...word('tls-cert', textOf(values, 'cert-file')),
    ...word('tls-key', textOf(values, 'key-file')),
    ...(ca === undefined ? [] : [`--tls-ca=${ca}`, '--client-cert-auth']),
    ...word('tls-crl', crl),
    ...word('client-cert-allowed-hostname', hosts),
    ...word('client-cert-allowed-cn', commonNames),
    ...word('tls-min-version', textOf(values, 'tls-min-version')),
    ...word('cipher-suites', values.get('cipher-suites')),
  ]
}

function corsOf(values: Values): string | undefined {
  const origins = values.get('cors')
  if (origins === undefined) return undefined
  if (origins === '' || origins === '*') return '*'
  const isWildcard = origins.split(',').some((origin) => origin.trim() === '*')
  return isWildcard ? invalid(values, 'cors', 'a list of origins, or * alone') : origins
}

/** Parses etcd's `--host-whitelist`. Undefined if all hosts are allowed. */
function hostWhitelistOf(values: Values): readonly string[] | undefined {
  const hosts = textOf(values, 'host-whitelist')?.split(',')
  if (hosts === undefined || hosts.includes('*')) return undefined
  const isValid = hosts.every((host) => isHostName(host) || /^[\da-f]*:[\da-f.]*:[\da-f:.]*$/i.test(host))
  return isValid ? hosts : invalid(values, 'host-whitelist', 'hosts without scheme and port, with only commas between')
}

function integerOf(values: Values, flag: string): bigint | undefined {
  const text = values.get(flag)
  return text === undefined ? undefined : (goInt(text) ?? invalid(values, flag, 'a whole number'))
}

function authWords(values: Values): readonly string[] {
  const ttl = integerOf(values, 'auth-token-ttl')
  return [
    ...word('auth-token', values.get('auth-token')),
    // An `--auth-token-ttl` of 0 selects etcd's default, which is also Skein's.
    ...word('auth-token-ttl', ttl === 0n ? undefined : ttl),
    ...word('bcrypt-cost', integerOf(values, 'bcrypt-cost')),
  ]
}

/**
 * Translates `--auto-compaction-retention`; a bare number is decimal. If unset, Skein compacts at half its quota, as it
 * always has.
 */
function retentionOf(values: Values): string | undefined {
  const flag = 'auto-compaction-retention'
  if (values.get(flag) === undefined) return undefined
  const text = textOf(values, flag) ?? '0'
  if (/^\+?\d+$/.test(text)) return BigInt(text).toString()
  const retentionMs = goDurationMs(text)
  if (retentionMs === 0) return '0'
  if (values.get('auto-compaction-mode') === 'revision') return invalid(values, flag, 'a number of revisions')
  if (retentionMs === undefined || retentionMs < 1) return invalid(values, flag, 'a time like 10m or 1h30m, or hours')
  return `${Math.ceil(retentionMs)}ms`
}

/** As in etcd, an interval of 0 or less selects the default, and one that is too short is raised. */
function progressIntervalOf(values: Values): string | undefined {
  const flag = ['watch-progress-notify-interval', 'experimental-watch-progress-notify-interval'].find((one) =>
    values.has(one),
  )
  if (flag === undefined) return undefined
  const intervalMs = goDurationMs(values.get(flag) ?? '') ?? invalid(values, flag, 'a time like 5s or 10m')
  return intervalMs > 0 ? `${Math.max(MIN_WATCH_PROGRESS_MS, Math.ceil(intervalMs))}ms` : undefined
}

/** Translates `--quota-backend-bytes`: 0 selects the default, and a negative value disables the quota. */
function quotaWords(values: Values): readonly string[] {
  const bytes = integerOf(values, 'quota-backend-bytes') ?? 0n
  if (bytes === 0n) return []
  return bytes < 0n || bytes > Number.MAX_SAFE_INTEGER ? ['--quota-bytes', '-1'] : word('quota-bytes', bytes)
}

function addressesOf(values: Values, hasTls: boolean): { readonly listen: string; readonly address: string } {
  const read = (flag: string): readonly string[] =>
    (values.get(flag) ?? '')
      .split(',')
      .flatMap((url) => (url.trim() === '' ? [] : [addressOf(flag, url.trim(), hasTls)]))
  const listens = read('listen-client-urls')
  if (listens.length === 0 && values.has('listen-client-urls'))
    invalid(values, 'listen-client-urls', 'like http://127.0.0.1:2379')
  const [listen = '127.0.0.1:2379', ...more] = listens
  if (more.length > 0)
    usage(
      `skein etcd listens at one address, but --listen-client-urls has several: name one, such as http://0.0.0.0:2379`,
    )
  const [address] = read('advertise-client-urls')
  if (address === undefined && values.has('listen-client-urls'))
    usage('--listen-client-urls needs --advertise-client-urls, as in etcd')
  return { listen, address: reachable(address ?? listen) }
}

/** Replaces a wildcard address, which cannot be advertised, with loopback. */
function reachable(address: string): string {
  return address.replace(/^(?:0\.0\.0\.0|\[::\]):/, '127.0.0.1:')
}

function addressOf(flag: string, url: string, hasTls: boolean): string {
  const [, scheme, address = ''] = /^(https?):\/\/([^/]+)\/?$/.exec(url) ?? []
  if (scheme === undefined || parseAddress(address) === undefined)
    usage(`--${flag} must be like http://127.0.0.1:2379, not ${JSON.stringify(url)}`)
  if ((scheme === 'https') !== hasTls)
    usage(
      hasTls
        ? `--${flag} says http, but there is a --cert-file`
        : `--${flag} says https, which needs --cert-file and --key-file`,
    )
  return address
}
