/** Server options for quota, compaction, watches, corruption checks and auth tokens. Most use etcd's flag names. */
import type { ServerOptions } from '../../cluster/member/index.ts'
import { jwtOf } from './auth-token.ts'
import { durationMs, durationOrCountMs, durationText, HOUR_MS } from '../duration.ts'
import { usage } from '../exit.ts'
import { duration, flag, option, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import { refuseIfMonths, DEFAULT_VOTERS, SERVER_DEFAULTS } from '../../platform/base/index.ts'

/** The shortest interval of progress notifications, as in etcd. */
export const MIN_WATCH_PROGRESS_MS = 100

export const MAINTENANCE_OPTIONS: OptionSpecs = {
  'quota-bytes': option(
    'BYTES',
    `storage quota of the database and of each space, above which writes are rejected; -1 disables it (default ${SERVER_DEFAULTS.quotaBytes})`,
  ),
  'object-quota-bytes': option(
    'BYTES',
    'storage quota of the object metadata, which includes small objects; -1 disables it (default: --quota-bytes)',
  ),
  'auto-disarm': flag('disarm the NOSPACE alarm once a space is below seven eighths of its quota'),
  'memory-bytes': option(
    'BYTES',
    'memory from which write buffers and caches are sized, at least 128 MiB (default: that of the container or machine)',
  ),
  'auto-compaction-mode': option(
    'MODE',
    'unit of --auto-compaction-retention: periodic for time, revision for revisions (default periodic)',
  ),
  'auto-compaction-retention': option(
    'N',
    'history to retain: a duration such as 1h30m, a number of hours, or a number of revisions; 0 keeps all (default: compact at half the quota)',
  ),
  'watch-progress-notify-interval': option(
    'DURATION',
    `interval of progress notifications to idle watches that ask for them, at least 100ms (default ${durationText(SERVER_DEFAULTS.watchProgressMs)})`,
  ),
  'corrupt-check-interval': option(
    'DURATION',
    'interval of the leader’s hash check of all replicas, such as 1h, or 0 (default: never)',
  ),
  'auth-token': option(
    'KIND',
    'type of auth token: simple, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m (default simple)',
  ),
  'auth-token-ttl': duration(
    `idle time after which an auth token expires (default ${durationText(SERVER_DEFAULTS.authTokenTtlMs)})`,
    { unitMs: 1_000 },
  ),
  'bcrypt-cost': option(
    'COST',
    `bcrypt cost of password hashes, 4 to 31; each step doubles the time (default ${SERVER_DEFAULTS.bcryptCost})`,
  ),
  'replace-after': option(
    'DURATION',
    `how long a server may be unreachable before its replicas and its vote move elsewhere, or never (default ${durationText(SERVER_DEFAULTS.replaceAfterMs)})`,
  ),
  voters: option(
    'N',
    `number of voters beyond which joining servers become data servers, 1 to 32 (default ${DEFAULT_VOTERS})`,
  ),
}

type Maintenance = Pick<
  ServerOptions,
  | 'quotaBytes'
  | 'objectQuotaBytes'
  | 'autoDisarm'
  | 'memoryBytes'
  | 'autoCompaction'
  | 'corruptCheckMs'
  | 'replaceAfterMs'
  | 'voterCount'
  | 'authTokenTtlMs'
  | 'bcryptCost'
  | 'jwt'
  | 'tuning'
>

export function maintenanceOf(parsed: Parsed): Maintenance {
  const quotaBytes = parsed.number('quota-bytes', -1, Number.MAX_SAFE_INTEGER)
  const objectQuotaBytes = parsed.number('object-quota-bytes', -1, Number.MAX_SAFE_INTEGER)
  const memoryBytes = parsed.number('memory-bytes', 2 ** 27, Number.MAX_SAFE_INTEGER)
  const autoCompaction = autoCompactionOf(parsed)
  const interval = parsed.text('corrupt-check-interval') ?? '0'
  const corruptCheckMs = durationOrCountMs(interval, HOUR_MS)
  if (corruptCheckMs === undefined)
    usage(`--corrupt-check-interval must be a time like 10m or 1h30m, not ${JSON.stringify(interval)}`)
  const replaceAfterMs = replaceAfterOf(parsed.text('replace-after'))
  const tokenTtlMs = parsed.durationMs('auth-token-ttl', 1_000, 1_000_000_000_000)
  const bcryptCost = parsed.number('bcrypt-cost', 4, 31)
  const voterCount = parsed.number('voters', 1, 32)
  return {
    ...(voterCount !== undefined && { voterCount }),
    ...jwtOf(parsed.text('auth-token') ?? 'simple'),
    ...(tokenTtlMs !== undefined && { authTokenTtlMs: tokenTtlMs }),
    ...(bcryptCost !== undefined && { bcryptCost }),
    ...(replaceAfterMs !== undefined && { replaceAfterMs }),
    ...(corruptCheckMs > 0 && { corruptCheckMs }),
    ...(quotaBytes !== undefined && { quotaBytes }),
    ...(objectQuotaBytes !== undefined && { objectQuotaBytes }),
    ...(parsed.flag('auto-disarm') && { autoDisarm: true }),
    ...(memoryBytes !== undefined && { memoryBytes }),
    ...(autoCompaction !== undefined && { autoCompaction }),
    ...watchProgressOf(parsed.text('watch-progress-notify-interval')),
  }
}

function watchProgressOf(text: string | undefined): Pick<ServerOptions, 'tuning'> {
  if (text === undefined) return {}
  const watchProgressMs = durationMs(text)
  if (watchProgressMs === undefined || watchProgressMs < MIN_WATCH_PROGRESS_MS)
    usage(`--watch-progress-notify-interval must be a time like 5s or 10m, at least 100ms, not ${JSON.stringify(text)}`)
  return { tuning: { watchProgressMs } }
}

function replaceAfterOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (text === 'never') return Number.POSITIVE_INFINITY
  const afterMs = durationOrCountMs(text, HOUR_MS)
  if (afterMs === undefined || afterMs === 0)
    usage(`--replace-after must be a time like 10m or 1h30m, or never, not ${JSON.stringify(text)}`)
  return afterMs
}

function autoCompactionOf(parsed: Parsed): ServerOptions['autoCompaction'] {
  const mode = parsed.text('auto-compaction-mode') ?? 'periodic'
  if (mode !== 'periodic' && mode !== 'revision')
    usage(`--auto-compaction-mode must be periodic or revision, not ${JSON.stringify(mode)}`)
  const text = parsed.text('auto-compaction-retention')
  if (text === undefined) {
    warnIfGiven(parsed, ['auto-compaction-mode'], 'without --auto-compaction-retention')
    return undefined
  }
  if (mode === 'revision') {
    const revisions = parsed.number('auto-compaction-retention', 0, Number.MAX_SAFE_INTEGER) ?? 0
    return { mode, revisions }
  }
  refuseIfMonths('--auto-compaction-retention', text)
  const retentionMs = durationOrCountMs(text, HOUR_MS)
  if (retentionMs === undefined)
    usage(
      `--auto-compaction-retention must be a time like 10min or 1h30m, or a number of hours, not ${JSON.stringify(text)}`,
    )
  return { mode, retentionMs }
}
