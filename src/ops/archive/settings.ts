/** Checks the option `backup`, and applies its defaults. */
import type { BackupOptions } from '../../cluster/member/index.ts'
import {
  ARCHIVE_DEFAULTS,
  isBucketLocation,
  refuse,
  unknownOption,
  type OptionNames,
} from '../../platform/base/index.ts'
import type { AckMode } from './ack-gate.ts'

const MIN_INTERVAL_MS = 100
const MAX_INTERVAL_MS = 3_600_000
const MIN_KEEP_MS = 1_000
const MIN_IMAGE_BYTES = 64 * 1024 * 1024

export type ArchiveSettings = Required<Pick<BackupOptions, 'intervalMs' | 'keepMs' | 'minImageBytes'>> & {
  readonly handOver: boolean
  /** Undefined leaves it to `ackModeOf`. */
  readonly acknowledge?: BackupOptions['acknowledge']
  /** The name that was given as `handOver`. */
  readonly deployment?: string
  /** Whether `handOver` was given as undefined, as from an unset environment variable. */
  readonly lacksDeployment?: boolean
}

const NAMES: OptionNames<BackupOptions> = {
  to: true,
  key: true,
  handOver: true,
  acknowledge: true,
  singleWriter: true,
  intervalMs: true,
  keepMs: true,
  endpoint: true,
  region: true,
  addressing: true,
  credentials: true,
  minImageBytes: true,
}

const invalid = (message: string, hint?: string): never => refuse('invalid-request', message, hint)

/** Throws `invalid-request`. */
export function settingsOf(backup: BackupOptions): ArchiveSettings {
  if (typeof backup !== 'object' || backup === null || Array.isArray(backup))
    invalid("the option backup must be an object, such as { to: 's3://bucket/prefix' }")
  const unknown = unknownOption('backup', backup, Object.keys(NAMES))
  if (unknown !== undefined) invalid(unknown)
  checkTarget(backup)
  const deployment = isDeploymentName(backup.handOver) ? backup.handOver : undefined
  const handOver = deployment !== undefined || (backup.handOver ?? false)
  const { singleWriter = false, minImageBytes = MIN_IMAGE_BYTES } = backup
  const { intervalMs = ARCHIVE_DEFAULTS.intervalMs, keepMs = ARCHIVE_DEFAULTS.keepMs } = backup
  if (typeof handOver !== 'boolean')
    return invalid('backup.handOver must be true or false, or the name of a deployment')
  const { acknowledge } = backup
  if (acknowledge !== undefined && acknowledge !== 'archive' && acknowledge !== 'disk')
    invalid(`backup.acknowledge must be 'archive' or 'disk', not ${JSON.stringify(acknowledge)}`)
  if (typeof singleWriter !== 'boolean') invalid('backup.singleWriter must be true or false')
  if (handOver && singleWriter)
    invalid('backup.handOver needs a target with conditional writes, so it excludes backup.singleWriter')
  if (typeof intervalMs !== 'number' || !(intervalMs >= MIN_INTERVAL_MS && intervalMs <= MAX_INTERVAL_MS))
    invalid(
      `backup.intervalMs must be a number from ${MIN_INTERVAL_MS} to ${MAX_INTERVAL_MS}, not ${JSON.stringify(intervalMs)}`,
    )
  if (typeof keepMs !== 'number' || !(keepMs >= MIN_KEEP_MS))
    invalid(`backup.keepMs must be a number of at least ${MIN_KEEP_MS}, not ${JSON.stringify(keepMs)}`)
  return {
    handOver,
    intervalMs,
    keepMs,
    minImageBytes,
    ...(acknowledge && { acknowledge }),
    ...(deployment !== undefined && { deployment }),
    ...('handOver' in backup && backup.handOver === undefined && !singleWriter && { lacksDeployment: true }),
  }
}

/** Where the bucket is the only disk, a write waits for it. With `acknowledge: 'disk'`, the lease then bounds the loss. */
export function ackModeOf({ handOver, acknowledge }: ArchiveSettings, isOnlyDisk: boolean = false): AckMode {
  if (acknowledge === 'archive') return 'archive'
  if (!handOver && !isOnlyDisk) return 'open'
  return acknowledge === 'disk' ? 'lease' : 'archive'
}

/** The string 'false' of an environment variable must pass neither for a value nor for a name. */
const isDeploymentName = (value: unknown): value is string =>
  typeof value === 'string' && !/^(true|false|yes|no|on|off|0|1|undefined|)$/i.test(value.trim())

function checkTarget(backup: BackupOptions): void {
  const { to, key, credentials } = backup
  if (typeof to !== 'string' || to.trim() === '')
    invalid('backup.to must be s3://BUCKET/PREFIX, or the path of a directory')
  isBucketLocation(to)
  // An unset environment variable must not turn encryption off.
  if ('key' in backup && typeof key !== 'string' && !ArrayBuffer.isView(key))
    invalid(
      `backup.key is ${key === undefined ? 'undefined' : 'no string'}`,
      'For an archive without encryption, leave the option out.',
    )
  if (credentials !== undefined && typeof credentials !== 'function')
    invalid('backup.credentials must be a function that resolves with { accessKeyId, secretAccessKey }')
}
