/** The flags of `skein server` for continuous backup. */
import type { BackupOptions } from '../../cluster/member/index.ts'
import { ENCRYPTION_OPTION } from '../backup/encryption-key.ts'
import { S3_OPTIONS } from '../backup/s3-settings.ts'
import { ARCHIVE_DEFAULTS, refuseIfMonths } from '../../platform/base/index.ts'
import { durationText } from '../duration.ts'
import { usage } from '../exit.ts'
import { readOptionBytes } from '../option-files.ts'
import { duration, flag, isGiven, option, type OptionSpecs, type Parsed } from '../options.ts'

const WITH_TARGET: OptionSpecs = {
  'backup-interval': duration(
    `time between two uploads to the archive (default ${durationText(ARCHIVE_DEFAULTS.intervalMs)})`,
  ),
  'backup-keep': duration(
    `how long each moment of the archive can be restored (default ${durationText(ARCHIVE_DEFAULTS.keepMs)})`,
  ),
  'backup-hand-over': flag('stop when an empty server of the same deployment asks for the archive'),
  'backup-deployment': option(
    'NAME',
    'with --backup-hand-over: the name of this deployment (default: the hosting platform’s, if that is globally unique)',
  ),
  'backup-acknowledge': option(
    'WHEN',
    'acknowledge a write once the archive, or the disk, has it (default: archive with --backup-hand-over or without a volume, else disk)',
  ),
  'backup-single-writer': flag(
    'promise that no two servers use the target at once, so that it needs no conditional writes',
  ),
  ...ENCRYPTION_OPTION,
  ...S3_OPTIONS,
}

export const BACKUP_OPTIONS: OptionSpecs = {
  'backup-to': option(
    'TARGET',
    'back up continuously to this directory or s3://BUCKET/PREFIX, and restore an empty --data from it (default: none)',
  ),
  'no-backup': flag('end the continuous backup of a directory that has had one'),
  ...WITH_TARGET,
}

export function backupOf(parsed: Parsed): { readonly backup?: BackupOptions | false } {
  const to = parsed.text('backup-to')
  if (to === undefined) {
    const orphan = Object.keys(WITH_TARGET).find((name) => isGiven(parsed, name))
    if (orphan !== undefined) usage(`--${orphan} needs --backup-to`)
    return parsed.flag('no-backup') ? { backup: false } : {}
  }
  if (parsed.flag('no-backup')) usage('give either --backup-to or --no-backup, not both')
  const intervalMs = parsed.durationMs('backup-interval', 100, 3_600_000)
  refuseIfMonths('--backup-keep', parsed.text('backup-keep'))
  const keepMs = parsed.durationMs('backup-keep', 1_000, Number.MAX_SAFE_INTEGER)
  const keyFile = parsed.text('encryption-key-file')
  const [handOver, singleWriter] = [parsed.flag('backup-hand-over'), parsed.flag('backup-single-writer')]
  if (handOver && singleWriter)
    usage('--backup-hand-over needs conditional writes, so it excludes --backup-single-writer')
  const deployment = parsed.text('backup-deployment')
  if (deployment !== undefined && !handOver) usage('--backup-deployment needs --backup-hand-over')
  const acknowledge = parsed.text('backup-acknowledge')
  if (acknowledge !== undefined && acknowledge !== 'archive' && acknowledge !== 'disk')
    usage(`--backup-acknowledge must be archive or disk, not ${JSON.stringify(acknowledge)}`)
  const backup: BackupOptions = {
    to,
    ...(acknowledge !== undefined && { acknowledge }),
    handOver: deployment ?? handOver,
    singleWriter,
    ...(intervalMs !== undefined && { intervalMs }),
    ...(keepMs !== undefined && { keepMs }),
    ...(keyFile !== undefined && { key: readOptionBytes(keyFile, '--encryption-key-file') }),
  }
  return { backup }
}
