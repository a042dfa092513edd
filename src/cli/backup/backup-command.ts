/** The verbs of `skein backup`. */
import { CLIENT_OPTIONS, DATA_OPTIONS } from '../client-session.ts'
import type { Command } from '../command.ts'
import { noun } from '../noun.ts'
import { duration, flag, option, type OptionSpecs } from '../options.ts'
import { createBackup, verifyBackup } from './backup.ts'
import { ENCRYPTION_OPTION } from './encryption-key.ts'
import { CLOCK_STEP_OPTIONS, isArchive, refuseArchive } from './known-target.ts'
import { S3_OPTIONS } from './s3-settings.ts'

const DEFAULT = { ...flag('the default: back up everything'), hidden: true } as const
const CREATE_OPTIONS: OptionSpecs = {
  all: DEFAULT,
  'all-spaces': DEFAULT,
  files: DEFAULT,
  as: option('etcd', 'write one space as an etcd snapshot, with all that etcd can represent (default: Skein’s format)'),
  force: flag('replace an existing file once the new backup is complete'),
  serializable: flag('back up what the given servers hold, which may lack the latest writes; works without a quorum'),
  ...DATA_OPTIONS,
  space: option('NAME', 'back up only this space, into one file (default: everything)'),
}
const SINGLE_WRITER_OPTION: OptionSpecs = {
  'single-writer': flag('promise that no two servers use the archive at once, so that it needs no conditional writes'),
}
const archiveCommands = async (): Promise<typeof import('./archive/commands.ts')> => import('./archive/commands.ts')

export const BACKUP_COMMAND: Command = noun({
  name: 'backup',
  group: 'backup',
  summary: 'back up spaces and objects, and list, verify or prune backups',
  details: [
    'TARGET is a directory or s3://BUCKET/PREFIX. It has incremental snapshots, or the archive of continuous backup.',
  ],
  options: { ...ENCRYPTION_OPTION, ...S3_OPTIONS },
  examples: ['backup create /mnt/backup', 'backup verify /mnt/backup', 'backup prune /mnt/backup --keep 14d'],
  verbs: [
    {
      name: 'create',
      summary: 'back up the whole cluster with its objects, or one space',
      usage: 'TARGET | FILE --space NAME | FILE --as etcd',
      options: {
        ...CREATE_OPTIONS,
        'from-directory': option(
          'DIR',
          'rescue a stopped server’s data directory, with its unapplied log entries; repeat it for each survivor (default: read the endpoints)',
        ),
      },
      details: [
        'Takes a consistent online snapshot of all spaces, users, buckets, objects and access keys, with every write acknowledged before.',
        'FILE appears only when it is complete, verified and durable.',
        'TARGET holds many incremental snapshots of one cluster, and may be s3://BUCKET/PREFIX.',
        '--encryption-key-file encrypts and authenticates the backup. Every command that reads it then needs that key.',
      ],
      examples: [
        'create /mnt/backup',
        'create orders.skein --space orders',
        'create /mnt/backup --encryption-key-file backup-key',
        'create s3://backups/skein --endpoint-url https://minio:9000',
      ],
      run: async ([location = ''], parsed, output) => createBackup(location, parsed, output),
    },
    {
      name: 'init',
      summary: 'mark a target for the continuous backup of a new store',
      usage: 'TARGET',
      options: {
        force: flag('begin again in a target whose store was lost before its first image'),
        ...SINGLE_WRITER_OPTION,
      },
      details: [
        'A server whose directory has data needs no mark. A target with a restorable archive is never changed.',
      ],
      examples: ['init s3://backups/shop'],
      run: async ([location = ''], parsed, output) => (await archiveCommands()).initArchive(location, parsed, output),
    },
    {
      name: 'release',
      summary: 'let the next server with an empty directory take an archive',
      usage: 'TARGET',
      options: { to: option('NAME', 'only to a server of this deployment (default: to any server)') },
      details: [
        'Use it after the writer has refused a copy, or to move the store to a deployment of another name. First give every copy a target of its own.',
      ],
      run: async ([location = ''], parsed, output) =>
        (await archiveCommands()).releaseArchive(location, parsed, output),
    },
    {
      name: 'rollback',
      summary: 'make an earlier moment the newest of a single server’s archive',
      usage: 'TARGET --at TIME',
      options: {
        at: option('TIME', 'the moment, such as 30m or 2026-03-01T14:30 (required)'),
        ...CLOCK_STEP_OPTIONS,
        'dry-run': flag('print what would be set aside, and change nothing'),
        'no-pause-queues': flag('let workers run the restored jobs at once, even those that have run since'),
        ...SINGLE_WRITER_OPTION,
      },
      details: [
        'Takes the archive from the running server, and prints the writes that it sets aside, which stay restorable. Then restart the application on an empty directory.',
        'It needs room in TMPDIR for two copies of the store.',
      ],
      examples: ['rollback s3://backups/shop --at 30m'],
      run: async ([location = ''], parsed, output) =>
        (await import('./archive/rollback.ts')).rollBack(location, parsed, output),
    },
    {
      name: 'list',
      summary: 'list the snapshots in a target, or the restorable ranges of an archive',
      usage: 'TARGET',
      run: async ([location = ''], parsed, output) =>
        (await isArchive(location, parsed, output))
          ? (await archiveCommands()).listArchive(location, parsed, output)
          : (await import('./snapshot-commands.ts')).useTarget('list', location, parsed, output),
    },
    {
      name: 'verify',
      summary: 'read a backup or an etcd snapshot, and verify its checksums',
      usage: 'FILE | DIR | TARGET [--at SNAPSHOT|TIME]',
      options: {
        at: option(
          'SNAPSHOT|TIME',
          'only this snapshot of a target, or this moment of an archive (default: all snapshots, or the newest moment)',
        ),
        ...CLOCK_STEP_OPTIONS,
      },
      details: [
        'An archive is restored into a temporary directory, and replayed.',
        'Exits with 1 if anything is damaged, and with 7 or 8 if the newest backup is incomplete. The next backup to a target sends damaged content again.',
      ],
      examples: ['verify monday.skein', 'verify /mnt/backup'],
      run: async ([location = ''], parsed, output) =>
        (await isArchive(location, parsed, output))
          ? (await archiveCommands()).verifyArchive(location, parsed, output)
          : verifyBackup(location, parsed, output),
    },
    {
      name: 'prune',
      summary: 'delete old snapshots of a target, and the content that only they need',
      usage: 'TARGET --keep DURATION | TARGET --at SNAPSHOT',
      options: {
        keep: duration(
          'delete older snapshots, except the newest, and the newest that is complete and intact (required without --at)',
        ),
        at: option('SNAPSHOT', 'delete only this snapshot, as named by backup list (required without --keep)'),
      },
      examples: ['prune /mnt/backup --keep 14d'],
      run: async ([location = ''], parsed, output) => {
        await refuseArchive(location, parsed, output, 'Its server prunes it: set `backup.keepMs`, or --backup-keep.')
        return (await import('./snapshot-commands.ts')).useTarget('prune', location, parsed, output)
      },
    },
    {
      name: 'adopt',
      summary: 'let this cluster continue the backups of another, for example after a restore',
      usage: 'TARGET',
      options: { ...CLIENT_OPTIONS, ...SINGLE_WRITER_OPTION },
      details: ['For an archive, --data DIR names the directory of a stopped single server, which becomes its writer.'],
      run: async ([location = ''], parsed, output) =>
        (await isArchive(location, parsed, output))
          ? (await archiveCommands()).adoptArchive(location, parsed, output)
          : (await import('./adopt.ts')).adopt(location, parsed, output),
    },
  ],
})
