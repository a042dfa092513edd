/** The command table entries for administering a running cluster. */
import { ALARM_COMMAND } from './alarm.ts'
import { BACKUP_COMMAND } from '../backup/backup-command.ts'
import { restore, RESTORE_OPTIONS } from '../backup/restore.ts'
import { compact } from './compact.ts'
import type { Command } from '../command.ts'
import { CLIENT_OPTIONS, DATA_OPTIONS, withSession, withSpace } from '../client-session.ts'
import { DEFRAG_OPTIONS, defrag } from './defrag.ts'
import { doctor, DOCTOR_OPTIONS } from '../doctor/doctor.ts'
import { MEMBER_COMMAND } from './member.ts'
import { flag, option } from '../options.ts'
import { RECLAIM_COMMAND } from './reclaim.ts'
import { SCALE_COMMAND } from './scale.ts'
import { SPACE_COMMAND } from './space.ts'
import { showHistory } from './status-history.ts'
import { SINCE_HELP } from '../since.ts'
import { showStatus } from './status.ts'
import { ALL_OPTION } from './survey.ts'
import { AUTH_COMMAND, ROLE_COMMAND, USER_COMMAND } from './users.ts'
import { UPGRADE_COMMAND } from '../up/upgrade.ts'

export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    name: 'status',
    group: 'diagnosis',
    summary: 'show each server’s health, role and replication progress',
    usage: '[--since TIME] [--all] [--endpoints HOST:PORT,…]',
    options: {
      ...CLIENT_OPTIONS,
      ...ALL_OPTION,
      since: option('TIME', `show the event history instead: events ${SINCE_HELP} (default: the current status)`),
    },
    details: [
      'Waits up to 1.5 s for an election in progress. A server that responds but does not follow the leader does not count as up.',
      'Exits with 4 if the cluster cannot accept writes.',
    ],
    examples: ['status', 'status --json', 'status --since 1h'],
    run: (parsed, output) =>
      withSession(parsed, (session) => {
        const since = parsed.text('since')
        const queriesAll = parsed.flag('all')
        return since === undefined
          ? showStatus(session, output, queriesAll)
          : showHistory(session, output, since, queriesAll)
      }),
  },
  {
    name: 'doctor',
    group: 'diagnosis',
    summary: 'diagnose a cluster and suggest fixes',
    usage: '[DIR] [--endpoints HOST:PORT,…]',
    options: DOCTOR_OPTIONS,
    details: [
      'Reads the servers’ status, metrics and logs of the last day. It changes nothing.',
      'Logs are read from DIR, the directory of a cluster or of one server, or else from --data. If DIR belongs to one server, add --endpoints to query the servers too.',
      'Exits with 0 if the cluster is healthy, and with 1 if it finds a problem.',
    ],
    examples: ['doctor', 'doctor /var/lib/skein', 'doctor --endpoints 10.0.0.1:7701,10.0.0.2:7701 --json'],
    run: doctor,
  },
  MEMBER_COMMAND,
  SPACE_COMMAND,
  AUTH_COMMAND,
  USER_COMMAND,
  ROLE_COMMAND,
  UPGRADE_COMMAND,
  SCALE_COMMAND,
  RECLAIM_COMMAND,
  {
    name: 'compact',
    group: 'storage',
    summary: 'discard the key history before a revision',
    usage: 'REVISION',
    options: {
      physical: flag('wait until the server has removed the history, not only until the compaction is committed'),
      ...DATA_OPTIONS,
    },
    details: [
      'Deleted keys and overwritten values use storage until they are compacted. Servers compact automatically at half the quota, or according to --auto-compaction-retention.',
    ],
    examples: ['compact 1000'],
    run: (parsed, output) => withSpace(parsed, (client) => compact(client, parsed, output)),
  },
  {
    name: 'defrag',
    group: 'storage',
    summary: 'return unused database pages to the file system',
    usage: '[--cluster | --endpoints HOST:PORT,…]',
    options: DEFRAG_OPTIONS,
    details: [
      'Defragments one server at a time: those in --endpoints, or every member with --cluster. Reads and writes continue. Run it after skein compact.',
      'Exits with 1 if it fails on any server.',
    ],
    examples: ['defrag --cluster', 'defrag --endpoints 10.0.0.1:7701'],
    run: (parsed, output) => withSession(parsed, (session) => defrag(session, parsed, output)),
  },
  ALARM_COMMAND,
  BACKUP_COMMAND,
  {
    name: 'restore',
    group: 'backup',
    summary: 'restore a backup into a new cluster, a space or a bucket',
    usage:
      'BACKUP --data DIR | BACKUP --whole-cluster | FILE --up-data DIR | FILE --data DIR --name S1 --cluster S1=HOST:PORT,… | FILE --space NAME | DIR --all-spaces | DIR --bucket NAME',
    options: RESTORE_OPTIONS,
    details: [
      '--data restores all spaces, users and objects into the directory of a single server, which your application or skein server then opens.',
      '--whole-cluster restores them into servers that were started empty, and shows its progress. If it is interrupted, repeat it. If the backup has authentication enabled, add --user root.',
      '--up-data creates a whole local cluster. --data with --cluster creates one member’s data directory; run it on each server of the new cluster, with the same file.',
      'Queues come back paused, until skein queue resume --restored. Revisions skip ahead, so that no fencing token repeats and watchers read again; that discards the history.',
      '--space fills an empty space of a running cluster from a backup of any space. A strong space gets the keys with their revisions, and the leases, users and roles of the backup, and rejects clients until it has them all. A sharded space is restored by value, and an available one is merged with its backup.',
      '--bucket restores objects, and --all-spaces everything except the default space.',
      'The archive of continuous backup restores any moment of its retention, with --at TIME: into --data DIR for a single server, or with --whole-cluster, --space, --all-spaces or --bucket.',
      'FILE may also be an etcd snapshot, or the data directory of a stopped etcd.',
    ],
    modes: [
      ['everything, into a single server’s directory', 'restore /mnt/backup --data ./data'],
      [
        'everything, into servers that were started empty',
        'restore /mnt/backup --whole-cluster --endpoints 10.0.0.1:7701',
      ],
      ['a single server’s archive, as it was 30 minutes ago', 'restore s3://backups/shop --at 30m --data ./again'],
      ['one space, into a running cluster', 'restore monday.skein --space orders'],
      ['every space except default, into a running cluster', 'restore /mnt/backup --all-spaces'],
      ['one bucket, into a running cluster', 'restore /mnt/backup --bucket photos'],
      ['a new local cluster, for skein up', 'restore monday.skein --up-data ./again --servers 3'],
      [
        'one server of a new cluster',
        'restore monday.skein --data ./S1 --name S1 --cluster S1=10.0.0.1:7701 --cluster-token new',
      ],
      ['give up an unfinished restore of a cluster', 'restore --whole-cluster --abandon'],
    ],
    examples: ['restore /mnt/backup --all-spaces --dry-run', 'restore etcd.db --up-data ./data'],
    run: restore,
  },
]
