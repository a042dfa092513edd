/**
 * Translates etcd's flags into options of `skein server`. A flag that controls access or data either has the same
 * effect as in etcd or is rejected. `etcd-flags.long.test.ts` checks this against a real etcd.
 */
import type { AccessRules, Listeners } from '../../cluster/member/index.ts'
import { isHostName, isLoopback } from '../../platform/world/index.ts'
import type { EtcdSettings, EtcdVariables, Values } from './etcd-settings.ts'
import { integerOf, invalid, readSettings, textOf, word } from './etcd-settings.ts'
import { CLIENT_TLS, tlsWords } from './etcd-tls.ts'
import { clientUrlsOf } from './etcd-urls.ts'
import { goDurationMs } from './go-syntax.ts'
import { MIN_WATCH_PROGRESS_MS } from './server-maintenance.ts'

export type Translated = {
  readonly name: string
  readonly dataDirectory: string
  /** The advertised client address. */
  readonly address: string
  /** The arguments for `skein server`, except those for its peers (`etcd-peers.ts`). */
  readonly words: readonly string[]
  /** Access settings that `skein server` has no flags for. */
  readonly access: AccessRules
  readonly listeners: Listeners
  readonly settings: EtcdSettings
  readonly warnings: readonly string[]
}

export function translate(words: readonly string[], variables: EtcdVariables): Translated {
  const settings = readSettings(words, variables)
  const { values } = settings
  if (!['new', 'existing'].includes(values.get('initial-cluster-state') ?? 'new'))
    invalid(values, 'initial-cluster-state', 'new or existing')
  const name = values.get('name') ?? 'default'
  const dataDirectory = textOf(values, 'data-dir') ?? `${name}.etcd`
  const hasTls = textOf(values, 'cert-file') !== undefined
  const { listen, address, listeners } = clientUrlsOf(values, hasTls)
  const level = values.get('log-level') ?? 'info'
  const exposed = [{ address: listen, hasTls }, ...listeners.clients].filter(
    (url) => !url.hasTls && !isLoopback(url.address),
  )
  const hosts = hostWhitelistOf(values)
  return {
    name,
    dataDirectory,
    address,
    words: [
      `--name=${name}`,
      `--data=${dataDirectory}`,
      `--listen=${listen}`,
      '--log-to=stderr',
      `--log-level=${/panic|fatal/.test(level) ? 'error' : level}`,
      ...(exposed.length > 0 ? ['--insecure'] : []),
      ...word('cluster-token', textOf(values, 'initial-cluster-token')),
      ...tlsWords(values, CLIENT_TLS),
      ...word('cors', corsOf(values)),
      ...word('http-host', hosts?.filter(isHostName).join(',') || undefined),
      ...authWords(values),
      ...word('auto-compaction-mode', values.get('auto-compaction-mode')),
      ...word('auto-compaction-retention', retentionOf(values)),
      ...quotaWords(values),
      ...(values.get('auto-disarm') === 'true' ? ['--auto-disarm'] : []),
      ...word('watch-progress-notify-interval', progressIntervalOf(values)),
    ],
    access: {
      ignoresCommonNames: values.get('client-cert-auth') !== 'true',
      disablesGateway: values.get('enable-grpc-gateway') === 'false',
      ...(hosts !== undefined && { hostWhitelist: hosts }),
    },
    listeners,
    settings,
    warnings: [
      ...settings.warnings,
      ...(!hasTls && textOf(values, 'trusted-ca-file') !== undefined
        ? ['--trusted-ca-file has no effect without --cert-file: clients need no certificate']
        : []),
      ...exposed.map((url) => `${url.address} has no TLS, and other machines may reach it`),
    ],
  }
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
  const flag = ['watch-progress-notify-interval', 'experimental-watch-progress-notify-interval'].find((candidate) =>
    values.has(candidate),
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
