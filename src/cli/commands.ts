/** The table of all commands: what `skein help` says about each, its options, and the function that runs it. */
import { VERSION } from '../platform/base/index.ts'
import { alarm } from './cluster/alarm.ts'
import { bench, BENCH_OPTIONS } from './cluster/bench.ts'
import { backup, BACKUP_OPTIONS } from './backup/backup.ts'
import { restore, RESTORE_OPTIONS } from './backup/restore.ts'
import { compact } from './cluster/compact.ts'
import type { Command, Subcommand } from './command.ts'
import { CLIENT_OPTIONS, DATA_OPTIONS, withSession, withSpace, withSpaceAndCluster } from './client-session.ts'
import { completion } from './completion.ts'
import { CONTROL_OPTIONS, controlServers } from './up/control-commands.ts'
import { elect, ELECT_OPTIONS, lock, LOCK_OPTIONS } from './data/lock-and-elect.ts'
import { DEFRAG_OPTIONS, defrag } from './cluster/defrag.ts'
import { demo } from './demo/demo.ts'
import { doctor, DOCTOR_OPTIONS } from './doctor/doctor.ts'
import { drain, DRAIN_OPTIONS } from './cluster/drain.ts'
import { EXIT, usage } from './exit.ts'
import { explain } from './explain.ts'
import { BUCKET_COMMANDS } from './data/bucket-commands.ts'
import { keygen } from './server/keygen.ts'
import { del, DEL_OPTIONS, get, GET_OPTIONS, put, PUT_OPTIONS, txn } from './data/kv.ts'
import { withYesOption } from './feature-level-needs.ts'
import { log, LOG_OPTIONS } from './data/log.ts'
import { member, MEMBER_OPTIONS } from './cluster/member.ts'
import { MIGRATION_COMMANDS } from './migration/commands.ts'
import { lease, LEASE_OPTIONS } from './data/lease.ts'
import { flag, option } from './options.ts'
import { queue, QUEUE_OPTIONS } from './data/queue.ts'
import { SERVER_COMMANDS } from './server/server-commands.ts'
import { space, SPACE_OPTIONS } from './cluster/space.ts'
import { showHistory } from './cluster/status-history.ts'
import { SINCE_HELP } from './since.ts'
import { showStatus } from './cluster/status.ts'
import { up, UP_OPTIONS } from './up/up.ts'
import { auth, role, ROLE_OPTIONS, user, USER_OPTIONS } from './cluster/users.ts'
import { deleteRegister, getRegister, putRegister, value, VALUE_OPTIONS } from './data/crdt-value.ts'
import { upgrade, UPGRADE_OPTIONS } from './up/upgrade.ts'
import { watch, WATCH_OPTIONS } from './data/watch.ts'
import { watchValues } from './data/crdt-watch.ts'
import { delSharded, getSharded, putSharded } from './data/sharded-kv.ts'
import { NOTARY_OPTIONS } from './notary/options.ts'

/** Loads subcommands on demand: the lab's are half of all code, and would slow down every other command. */
export async function withSubcommands(command: Command): Promise<Command> {
  return command.loadSubcommands === undefined ? command : { ...command, subcommands: await command.loadSubcommands() }
}

async function labCommands(): Promise<readonly Subcommand[]> {
  const { LAB_COMMANDS } = await import('./lab/lab.ts')
  return LAB_COMMANDS
}

const TABLE: readonly Command[] = [
  {
    name: 'up',
    group: 'cluster',
    summary: 'start a local cluster',
    usage: '[--servers N] [--port PORT] [--data DIR]',
    options: UP_OPTIONS,
    details: [
      'Starts the servers S1, S2, … as separate processes and stays in the foreground. Clients can connect once it prints a line that begins with “ready”.',
      'Ctrl-C, or SIGTERM to any of the processes, stops all servers. A killed server stays down until you run skein restart.',
    ],
    examples: ['up', 'up --servers 3 --port 8801 --data ./three'],
    run: up,
  },
  {
    name: 'demo',
    group: 'cluster',
    summary: 'demonstrate failover, scaling, partitions, sharding and offline sync',
    usage: '[grow | cap | wide | train]',
    options: {},
    details: [
      'skein demo kills three of five servers and restarts them.',
      'skein demo grow adds three servers to a cluster, then loses one permanently.',
      'skein demo cap partitions the network, and shows the CAP theorem with a strong and an available space.',
      'skein demo wide fills a sharded space beyond the quota of any one server.',
      'skein demo train serves a page with two offline clients that share notes. Ctrl-C stops it.',
      'Each claim is checked before it is printed. Exits with 0 if all of them hold. The data is temporary.',
    ],
    examples: ['demo', 'demo grow', 'demo cap', 'demo wide', 'demo train'],
    run: demo,
  },
  {
    name: 'status',
    group: 'cluster',
    summary: 'show each server’s health, role and replication progress',
    usage: '[--since TIME] [--endpoints HOST:PORT,…]',
    options: {
      ...CLIENT_OPTIONS,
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
        return since === undefined ? showStatus(session, output) : showHistory(session, output, since)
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
    name: 'kill',
    group: 'cluster',
    summary: 'crash a local server (SIGKILL)',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['kill S3', 'kill leader'],
    run: (parsed, output) => controlServers('kill', parsed, output),
  },
  {
    name: 'pause',
    group: 'cluster',
    summary: 'freeze a local server (SIGSTOP); its connections stay open',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['pause S2'],
    run: (parsed, output) => controlServers('pause', parsed, output),
  },
  {
    name: 'resume',
    group: 'cluster',
    summary: 'resume a paused server (SIGCONT)',
    usage: 'SERVER…',
    options: CONTROL_OPTIONS,
    examples: ['resume S2'],
    run: (parsed, output) => controlServers('resume', parsed, output),
  },
  {
    name: 'restart',
    group: 'cluster',
    summary: 'restart a local server, stopping it gracefully first if it is running',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['restart S3'],
    run: (parsed, output) => controlServers('restart', parsed, output),
  },
  ...SERVER_COMMANDS,
  {
    name: 'member',
    group: 'cluster',
    summary: 'list, add, replace, remove, promote or update cluster members',
    usage:
      'list | add [NAME] HOST:PORT | replace SERVER [NAME] HOST:PORT | remove SERVER | promote SERVER | update SERVER HOST:PORT',
    options: MEMBER_OPTIONS,
    details: [
      'SERVER is a name, an id or an address.',
      'add and replace print the command that starts the new server. It becomes a voter once it has caught up.',
      'replace swaps a dead server for a new one in one step (joint consensus), so the change never needs more live servers than before. Prefer it to remove and add.',
      'promote makes a learner a voter. update changes a server’s address.',
      'A change that would put the quorum at risk is rejected.',
    ],
    examples: [
      'member list',
      'member add S4 10.0.0.4:7701',
      'member replace S3 S6 10.0.0.6:7701',
      'member remove S3',
      'member update S2 10.0.0.22:7701',
    ],
    run: member,
  },
  {
    name: 'keygen',
    group: 'cluster',
    summary: 'generate a cluster key, the shared secret that authenticates members',
    usage: 'FILE',
    options: {},
    examples: ['keygen cluster-key'],
    run: keygen,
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
  ...BUCKET_COMMANDS,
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
    run: (parsed, output) => withSpaceAndCluster(parsed, (client, chosen) => auth(client, chosen, parsed, output)),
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
    name: 'get',
    group: 'data',
    summary: 'read a key or a range of keys',
    usage: 'KEY [END]',
    options: { ...GET_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints each key, and its value on the next line. Exits with 2 if the key does not exist.',
      'A key or value that is not UTF-8 is printed in hexadecimal after 0x. With --json, the digits are in keyHex and valueHex, and key and value contain replacement characters.',
      'To save a value to a file: skein get KEY --value-only > FILE',
    ],
    examples: ['get User_Balance', 'get User_ --prefix --keys-only', 'get a f --limit 10'],
    run: (parsed, output) =>
      withSpace(parsed, (client) => get(client, parsed, output), {
        available: (space) => getRegister(space, parsed, output),
        wide: (space) => getSharded(space, parsed, output),
      }),
  },
  {
    name: 'put',
    group: 'data',
    summary: 'write a value',
    usage: 'KEY [VALUE]',
    options: { ...PUT_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Without VALUE, reads the value from standard input. Exits with 5 if the outcome of the write is unknown.',
    ],
    examples: ['put User_Balance 100', 'put photo < photo.jpg', 'put -- --strange-key value'],
    run: (parsed, output) =>
      withSpace(parsed, (client) => put(client, parsed, output), {
        available: (space) => putRegister(space, parsed, output),
        wide: (space) => putSharded(space, parsed, output),
      }),
  },
  {
    name: 'del',
    group: 'data',
    summary: 'delete a key or a range of keys',
    usage: 'KEY [END]',
    options: { ...DEL_OPTIONS, ...DATA_OPTIONS },
    details: ['Prints the number of deleted keys.'],
    examples: ['del User_Balance', 'del User_ --prefix'],
    run: (parsed, output) =>
      withSpace(parsed, (client) => del(client, parsed, output), {
        available: (space) => deleteRegister(space, parsed, output),
        wide: (space) => delSharded(space, parsed, output),
      }),
  },
  {
    name: 'value',
    group: 'data',
    summary: 'read and update the CRDTs of an available space: counters, sets, registers',
    usage:
      'counter NAME [add N | delete] | set NAME [add ELEMENT | delete ELEMENT] | register NAME [put VALUE | delete]',
    options: { ...VALUE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'With only a name, prints the value. A counter and a set with the same name are different values.',
      'In an available space, skein get, put and del operate on registers.',
    ],
    examples: ['value counter views add 1 --space carts', 'value set ann --space carts'],
    run: (parsed, output) =>
      withSpace(parsed, () => usage('skein value needs an available space: --space NAME'), {
        available: (space) => value(space, parsed, output),
      }),
  },
  {
    name: 'txn',
    group: 'data',
    summary: 'run a conditional transaction on several keys',
    usage: '< FILE',
    options: DATA_OPTIONS,
    details: [
      'Reads the transaction from standard input, in the format of etcdctl txn. It has three sections, separated by empty lines: the comparisons, the operations on success, and the operations on failure.',
      '',
      '  value("User_Balance") = "100"      also mod, create, version, lease; also != < >',
      '',
      '  put User_Balance 80                also get KEY [END], del KEY [END], --prefix',
      '',
      '  get User_Balance',
      '',
      'Operations take etcdctl’s flags, such as --from-key, --limit, --lease and --prev-kv. Single quotes are literal, and double quotes allow escapes such as \\n and \\xff.',
    ],
    examples: ['txn < transfer.txt'],
    run: (parsed, output) => withSpace(parsed, (client) => txn(client, parsed, output)),
  },
  {
    name: 'lock',
    group: 'data',
    summary: 'hold a distributed lock until Ctrl-C, or while a command runs',
    usage: 'NAME [--ttl SECONDS] [-- COMMAND ARGUMENT…] | list [NAME]',
    options: { ...LOCK_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Acquires the same lock as etcdctl lock NAME and Skein’s client, and prints its key.',
      'COMMAND runs while the lock is held, and skein lock exits with its exit code. SKEIN_LOCK_KEY holds the lock’s key, and SKEIN_LOCK_TOKEN the fencing token. If the lock is lost, COMMAND receives SIGTERM.',
      'lock list shows the holder and the waiters of each lock and election, and when they requested it. NAME filters by prefix. --json adds leases and fencing tokens.',
    ],
    examples: ['lock deploy', 'lock deploy --wait-ms 5000 -- ./deploy.sh', 'lock list'],
    run: (parsed, output) => withSpace(parsed, (client) => lock(client, parsed, output)),
  },
  {
    name: 'queue',
    group: 'data',
    summary: 'inspect and pause job queues, and requeue dead-lettered jobs',
    usage: '[NAME] [--retry ID [--value TEXT] | --forget ID | --pause | --resume]',
    options: { ...QUEUE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'NAME is the name in client.queue(NAME). Without it, lists all queues that have jobs. A job that has exhausted its attempts stays in the dead-letter queue until you requeue it with --retry.',
    ],
    examples: ['queue', 'queue mails', 'queue mails --retry all', 'queue mails --pause'],
    run: (parsed, output) => withSpace(parsed, (client) => queue(client, parsed, output)),
  },
  {
    name: 'elect',
    group: 'data',
    summary: 'campaign in a leader election until Ctrl-C, or observe it',
    usage: 'NAME PROPOSAL | NAME --listen',
    options: { ...ELECT_OPTIONS, ...DATA_OPTIONS },
    details: ['Uses the same election as etcdctl elect NAME and Skein’s client.'],
    examples: ['elect workers 10.0.0.1', 'elect workers --listen'],
    run: (parsed, output) => withSpace(parsed, (client) => elect(client, parsed, output)),
  },
  {
    name: 'lease',
    group: 'data',
    summary: 'grant, renew, revoke or list leases',
    usage: 'grant SECONDS | revoke ID | keep-alive ID | timetolive ID | list',
    options: { ...LEASE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'A key written with skein put --lease ID is deleted when the lease expires or is revoked. Ids are hexadecimal.',
      'timetolive exits with 2 if the lease does not exist. On a terminal and with --json, list names the client that holds each lease.',
    ],
    examples: ['lease grant 60', 'put worker/7 here --lease 58b2c0ffee01', 'lease keep-alive 58b2c0ffee01'],
    run: (parsed, output) => withSpace(parsed, (client) => lease(client, parsed, output)),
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
    options: DATA_OPTIONS,
    details: [
      'NOSPACE: a server’s database has reached --quota-bytes. Delete data, run skein compact and skein defrag, then disarm the alarm.',
      'CORRUPT: a server’s replica differs from the others. Replace that server, then disarm the alarm.',
    ],
    examples: ['alarm list', 'alarm disarm'],
    run: (parsed, output) => withSpace(parsed, (client) => alarm(client, parsed, output)),
  },
  {
    name: 'backup',
    group: 'cluster',
    summary: 'back up spaces and objects, and list, verify or prune backups',
    usage: 'FILE | DIR --all-spaces [--files] | status FILE | list DIR | check DIR | forget DIR --keep-days DAYS',
    options: BACKUP_OPTIONS,
    details: [
      'Takes a consistent online snapshot from one server, with history, leases and every write acknowledged before. Without --space or --all-spaces, it backs up the default space.',
      'FILE appears only when it is complete, verified and durable. An existing file is replaced only with --force.',
      'backup status verifies a backup or an etcd snapshot, and describes its contents.',
      '--files adds objects, buckets, permissions and access keys. DIR then holds many incremental snapshots, and may be s3://BUCKET/PREFIX.',
      'backup list shows the snapshots in such a DIR, check reads and verifies them, and forget prunes old ones.',
      '--as etcd writes a snapshot for etcdctl snapshot restore.',
    ],
    examples: [
      'backup monday.skein',
      'backup monday --all-spaces',
      'backup /mnt/backup --all-spaces --files',
      'backup s3://backups/skein --all-spaces --files --endpoint-url https://minio:9000',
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
      'FILE --up-data DIR | FILE --data DIR --name S1 --cluster S1=HOST:PORT,… | FILE --space NAME | DIR --bucket NAME',
    options: RESTORE_OPTIONS,
    details: [
      '--up-data creates a whole local cluster. --data creates one server’s data directory; run it on each server of the new cluster, with the same file.',
      'Keys, revisions, history and leases are restored. If clients still watch or cache data of the old cluster, add --bump-revision N to make them read again.',
      '--space fills an empty space of a running cluster from a backup of any space. A strong space gets the revisions, history, leases, users and roles of the backup, and rejects clients until it has them all. Sharded and available spaces are restored by value.',
      'From a --files backup, --bucket restores objects, and --all-spaces everything except the default space.',
      'FILE may also be an etcd snapshot, or the data directory of a stopped etcd.',
    ],
    examples: [
      'restore monday.skein --up-data ./again --servers 3',
      'restore monday.skein --data ./data --name S1 --cluster S1=10.0.0.1:7701',
      'restore monday.skein --space orders',
      'restore etcd.db --up-data ./data',
    ],
    run: restore,
  },
  {
    name: 'watch',
    group: 'data',
    summary: 'stream the changes of a key or a range of keys',
    usage: 'KEY [END]',
    options: { ...WATCH_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints PUT or DELETE, the key and the value on separate lines, until Ctrl-C. If a server fails, the watch resumes on another without missing or repeating an event.',
      'Exits with 1 if the requested revision has been compacted.',
      'In an available space, prints one line for each changed value of any type.',
    ],
    examples: ['watch User_Balance', 'watch User_ --prefix --prev', 'watch User_ --prefix --rev 2 --json'],
    run: (parsed, output) =>
      withSpace(parsed, (client) => watch(client, parsed, output), {
        available: (space) => watchValues(space, parsed, output),
      }),
  },
  {
    name: 'log',
    group: 'data',
    summary: 'show the change history of keys: what, when and by whom',
    usage: '[KEY [END]] [--since TIME]',
    options: { ...LOG_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints one line per change, oldest first: time, revision, operation, user (if authentication is enabled), key and the start of the value. Without KEY, shows all keys.',
      'Timestamps come from the servers and may be about a second late. A time that you pass is local unless it ends with Z. Compacted changes are not shown.',
    ],
    examples: ['log --since 1h --prefix config/', 'log config/port', 'log --since 2026-03-01T14:30 --json'],
    run: (parsed, output) => withSpace(parsed, (client) => log(client, parsed, output)),
  },
  {
    name: 'notary',
    group: 'data',
    summary: 'keep a signed, tamper-evident log of a space’s history',
    usage:
      '--dir DIR [--space NAME] | prove KEY VALUE --rev REVISION --notary-key KEY | verify FILE KEY VALUE --rev REVISION --notary-key KEY | check --dir DIR',
    options: { ...NOTARY_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Run it on a machine that the cluster’s operators do not control. It watches the space and signs a Merkle tree of all changes. It never writes to the cluster.',
      'prove prints an inclusion proof for a change. verify checks a proof offline. check audits the cluster’s retained history against the tree in DIR.',
      'If the history diverges from what was signed, the notary closes the log and reports why. It still serves proofs, and exits with 1 when it is stopped.',
    ],
    examples: [
      'notary --dir /var/notary --space audit --endpoints 10.0.0.1:7701,10.0.0.2:7701',
      'notary prove role/ann admin --rev 17 --notary-key KEY > ann.tlog-proof',
      'notary verify ann.tlog-proof role/ann admin --rev 17 --notary-key KEY',
      'notary check --dir /var/notary --space audit',
    ],
    run: async (parsed, output) => (await import('./notary/index.ts')).notary(parsed, output),
  },
  {
    name: 'lab',
    group: 'other',
    summary: 'run deterministic simulations and chaos tests, and check histories',
    usage: 'COMMAND',
    options: {},
    loadSubcommands: labCommands,
    examples: ['lab run --seeds 50', 'lab replay skein-failures/kv-17.json', 'lab check history.edn'],
    run: async () =>
      usage(`skein lab needs one of these words: ${(await labCommands()).map(({ name }) => name).join(', ')}`),
  },
  ...MIGRATION_COMMANDS,
  {
    name: 'bench',
    group: 'data',
    summary: 'measure put and read throughput and latency of any etcd v3 cluster',
    usage: '[--requests N] [--concurrency N]',
    options: { ...BENCH_OPTIONS, ...DATA_OPTIONS },
    details: ['Writes keys with the prefix skein-bench/, and deletes them at the end, also after Ctrl-C.'],
    examples: ['bench', 'bench --endpoints 127.0.0.1:2379 --requests 100000 --clients 10 --concurrency 100'],
    run: (parsed, output) => withSession(parsed, (session) => bench(session, parsed, output)),
  },
  {
    name: 'completion',
    group: 'other',
    summary: 'print a shell completion script',
    usage: 'bash | zsh | fish',
    options: {},
    details: ['To use it in the current shell: source <(skein completion bash)'],
    examples: ['completion bash', 'completion fish'],
    run: async (parsed, output) => completion(await Promise.all(COMMANDS.map(withSubcommands)), parsed, output),
  },
  {
    name: 'explain',
    group: 'other',
    summary: 'explain an error code and how to fix it',
    usage: '[CODE]',
    options: {},
    examples: ['explain no-leader', 'explain'],
    run: explain,
  },
  {
    name: 'version',
    group: 'other',
    summary: 'print the versions of Skein, Node.js and the etcd API',
    usage: '',
    options: {},
    examples: ['version'],
    run(_parsed, output) {
      if (output.json) output.object({ skein: VERSION, node: process.versions.node, etcdApi: '3.5' })
      else output.print(`skein ${VERSION} (Node.js ${process.versions.node}, etcd API 3.5)`)
      return EXIT.ok
    },
  },
]

export const COMMANDS: readonly Command[] = TABLE.map(withYesOption)
