/** The command table entries for administering a running cluster. */
import { alarm } from './alarm.ts'
import { backup, BACKUP_OPTIONS } from '../backup/backup.ts'
import { restore, RESTORE_OPTIONS } from '../backup/restore.ts'
import { compact } from './compact.ts'
import type { Command } from '../command.ts'
import { CLIENT_OPTIONS, DATA_OPTIONS, withSession, withSpace, withSpaceAndCluster } from '../client-session.ts'
import { DEFRAG_OPTIONS, defrag } from './defrag.ts'
import { doctor, DOCTOR_OPTIONS } from '../doctor/doctor.ts'
import { drain, DRAIN_OPTIONS } from './drain.ts'
import { member, MEMBER_OPTIONS } from './member.ts'
import { flag, option } from '../options.ts'
import { scale, SCALE_OPTIONS } from './scale.ts'
import { space, SPACE_OPTIONS } from './space.ts'
import { showHistory } from './status-history.ts'
import { SINCE_HELP } from '../since.ts'
import { showStatus } from './status.ts'
import { ALL_OPTION } from './survey.ts'
import { auth, role, ROLE_OPTIONS, user, USER_OPTIONS } from './users.ts'
import { upgrade, UPGRADE_OPTIONS } from '../up/upgrade.ts'

export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    name: 'status',
    group: 'cluster',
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
    group: 'cluster',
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
  {
    name: 'member',
    group: 'cluster',
    summary: 'list, add, replace, remove, promote or update cluster members',
    usage:
      'list | add [NAME] HOST:PORT | replace SERVER [NAME] HOST:PORT | remove SERVER | promote SERVER | update SERVER HOST:PORT | voters N',
    options: MEMBER_OPTIONS,
    details: [
      'SERVER is a name, an id or an address.',
      'add and replace print the command that starts the new server. It becomes a voter once it has caught up.',
      'replace swaps a dead server for a new one in one step (joint consensus), so the change never needs more live servers than before. Prefer it to remove and add.',
      'promote makes a learner a voter. update changes a server’s address.',
      'voters sets how many servers vote. The leader promotes data servers, or makes voters learners, until that many do.',
      'A change that would put the quorum at risk is rejected.',
    ],
    examples: [
      'member list',
      'member add S4 10.0.0.4:7701',
      'member replace S3 S6 10.0.0.6:7701',
      'member remove S3',
      'member update S2 10.0.0.22:7701',
      'member voters 7',
    ],
    run: member,
  },
  {
    name: 'space',
    group: 'cluster',
    summary: 'list, create, split, resize, move or delete spaces (independent keyspaces)',
    usage:
      'list | create NAME [--replicas N] [--available | --sharded [--splits KEY]…] | split NAME KEY | resize NAME --replicas N | move NAME FROM-SERVER TO-SERVER | lead NAME --zone ZONE | delete NAME | users NAME | allow NAME USER PERMISSION | disallow NAME USER',
    options: SPACE_OPTIONS,
    details: [
      'A space is like a database: it has its own revisions, transactions, watches, leases and leader. Every data command takes --space NAME, and any server serves any space.',
      'Spaces are strong (linearizable) by default. An --available space is eventually consistent: it has no leader, every replica accepts writes, and its values are CRDTs. A --sharded space is divided into key ranges.',
      'If there are more servers than replicas, the replicas are rebalanced automatically.',
      'split divides a shard online: the child shard takes the keys from KEY on.',
      'lead sets the leader’s preferred zone (see skein server --zone), and --zone any clears it. No replica moves.',
      'allow grants a user of the default space access to an available space. PERMISSION is read, write or readwrite. Strong spaces have their own users.',
    ],
    examples: [
      'space create orders --replicas 3',
      'put User_Balance 100 --space orders',
      'space create users --sharded --splits g/ --splits p/',
      'space delete orders --yes',
    ],
    run: space,
  },
  {
    name: 'auth',
    group: 'cluster',
    summary: 'show, enable or disable authentication',
    usage: 'status | enable | disable',
    options: DATA_OPTIONS,
    details: [
      'Before enabling it, add the user root and grant it the role root, which has all permissions.',
      'Each strong space has its own users. If authentication is enabled in the default space, new spaces start with its user root.',
    ],
    examples: ['user add root', 'user grant root root', 'auth enable', 'auth status --user root'],
    run: (parsed, output) =>
      withSpaceAndCluster(parsed, (client, spaceClient) => auth(client, spaceClient, parsed, output)),
  },
  {
    name: 'user',
    group: 'cluster',
    summary: 'manage users, their passwords and their roles',
    usage: 'list | show NAME | add NAME | password NAME | delete NAME | grant NAME ROLE | revoke NAME ROLE',
    options: { ...USER_OPTIONS, ...DATA_OPTIONS },
    details: [
      'add and password prompt for the new password. If standard input is not a terminal, its first line is the password.',
    ],
    examples: ['user add ann --user root', 'user grant ann reader --user root'],
    run: (parsed, output) => withSpace(parsed, (client) => user(client, parsed, output)),
  },
  {
    name: 'role',
    group: 'cluster',
    summary: 'manage roles and their permissions on key ranges',
    usage: 'list | show NAME | add NAME | delete NAME | allow NAME PERMISSION KEY [END] | disallow NAME KEY [END]',
    options: { ...ROLE_OPTIONS, ...DATA_OPTIONS },
    details: ['PERMISSION is read, write or readwrite.'],
    examples: ['role add reader --user root', 'role allow reader read orders/ --prefix --user root'],
    run: (parsed, output) => withSpace(parsed, (client) => role(client, parsed, output)),
  },
  {
    name: 'upgrade',
    group: 'cluster',
    summary: 'finish a rolling upgrade by raising the cluster feature level',
    usage: 'finish',
    options: UPGRADE_OPTIONS,
    details: [
      'Run it once all servers run the new version. Afterwards the cluster rejects older versions, so you can no longer roll back.',
    ],
    examples: ['upgrade finish'],
    run: upgrade,
  },
  {
    name: 'scale',
    group: 'cluster',
    summary: 'show how many servers are needed, or let the cluster size itself',
    usage: '[--min N] [--max N] [--off] [--run PROGRAM]',
    options: SCALE_OPTIONS,
    details: [
      'Without options, says how many servers are needed and why, and names load that more servers would not help.',
      'With --min and --max the cluster acts on that: it drains and removes its last servers, or asks for more. Its servers must be numbered, such as db-0, db-1, db-2.',
      '--run calls PROGRAM at each change and once a minute. It must run the first SKEIN_SERVERS servers, keep the disks of those that it stops, and stop none if SKEIN_GROW_ONLY is 1.',
    ],
    examples: ['scale', 'scale --min 3 --max 50', 'scale --run ./resize.sh', 'scale --off'],
    run: scale,
  },
  {
    name: 'drain',
    group: 'cluster',
    summary: 'move all replicas off a server',
    usage: '[SERVER] [--undo]',
    options: DRAIN_OPTIONS,
    details: [
      'Waits until the server has no replicas. It gets no new ones until you run the command with --undo. If you stop waiting, the drain continues.',
      'Exits with 1 if the drain is undone meanwhile.',
      'Without SERVER, lists the drained servers. skein member remove drains the server automatically.',
    ],
    examples: ['drain S3', 'drain S3 --undo'],
    run: drain,
  },
  {
    name: 'compact',
    group: 'cluster',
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
    group: 'cluster',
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
  {
    name: 'alarm',
    group: 'cluster',
    summary: 'list or disarm the alarms that block writes',
    usage: 'list | disarm',
    options: {
      'all-spaces': flag('every strong space, each of which has its own alarms; disarms only NOSPACE'),
      ...DATA_OPTIONS,
    },
    details: [
      'NOSPACE: a server’s database has reached --quota-bytes. Raise that, or delete data and run skein compact and skein defrag. Then disarm the alarm.',
      'CORRUPT: a server’s replica differs from the others. If a majority of them agrees, replace that server, then disarm the alarm.',
    ],
    examples: ['alarm list', 'alarm disarm --all-spaces'],
    run: (parsed, output) =>
      withSpaceAndCluster(parsed, (client, spaceClient) => alarm(client, spaceClient, parsed, output)),
  },
  {
    name: 'backup',
    group: 'cluster',
    summary: 'back up spaces and objects, and list, verify or prune backups',
    usage:
      'FILE | DIR --all-spaces [--files] | status FILE | list DIR | check DIR | forget DIR --keep-days DAYS | adopt DIR',
    options: BACKUP_OPTIONS,
    details: [
      'Takes a consistent online snapshot from one server, with history, leases and every write acknowledged before. Without --space or --all-spaces, it backs up the default space.',
      'FILE appears only when it is complete, verified and durable. An existing file is replaced only with --force.',
      'backup status verifies a backup or an etcd snapshot, and describes its contents.',
      '--files adds objects, buckets, permissions and access keys. DIR then holds many incremental snapshots, and may be s3://BUCKET/PREFIX.',
      'backup list shows the snapshots in such a DIR, check reads and verifies them, and forget prunes old ones.',
      'Such a DIR takes the backups of one cluster. backup adopt gives it to this one, for example after a restore.',
      '--encryption-key-file encrypts and authenticates any of these. Every command that reads the backup then needs that key.',
      '--as etcd writes a snapshot for etcdctl snapshot restore.',
    ],
    examples: [
      'backup monday.skein',
      'backup monday --all-spaces',
      'backup /mnt/backup --all-spaces --files',
      'backup s3://backups/skein --all-spaces --files --endpoint-url https://minio:9000',
      'backup /mnt/backup --all-spaces --files --encryption-key-file backup-key',
      'backup forget /mnt/backup --keep-days 14',
      'backup status monday.skein',
    ],
    run: (parsed, output) => backup(parsed, output, (use) => withSpaceAndCluster(parsed, use)),
  },
  {
    name: 'restore',
    group: 'cluster',
    summary: 'restore a backup into a new cluster, a space or a bucket',
    usage:
      'BACKUP --whole-cluster | FILE --up-data DIR | FILE --data DIR --name S1 --cluster S1=HOST:PORT,… | FILE --space NAME | DIR --bucket NAME',
    options: RESTORE_OPTIONS,
    details: [
      '--whole-cluster restores all spaces, users and objects into servers that were started empty, and shows its progress. If it is interrupted, repeat it. If the backup has authentication enabled, add --user root.',
      '--up-data creates a whole local cluster. --data creates one server’s data directory; run it on each server of the new cluster, with the same file.',
      'Keys, revisions, history and leases are restored. If clients still watch or cache data of the old cluster, add --bump-revision N to make them read again.',
      '--space fills an empty space of a running cluster from a backup of any space. A strong space gets the revisions, history, leases, users and roles of the backup, and rejects clients until it has them all. Sharded and available spaces are restored by value.',
      'From a --files backup, --bucket restores objects, and --all-spaces everything except the default space.',
      'FILE may also be an etcd snapshot, or the data directory of a stopped etcd.',
    ],
    examples: [
      'restore /mnt/backup --whole-cluster --endpoints 10.0.0.1:7701,10.0.0.2:7701',
      'restore monday.skein --up-data ./again --servers 3',
      'restore monday.skein --data ./data --name S1 --cluster S1=10.0.0.1:7701',
      'restore monday.skein --space orders',
      'restore /mnt/backup --all-spaces --dry-run',
      'restore etcd.db --up-data ./data',
    ],
    run: restore,
  },
]
