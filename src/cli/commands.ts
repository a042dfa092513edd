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
    summary: 'start a cluster on this machine',
    usage: '[--servers N] [--port P] [--data DIR]',
    options: UP_OPTIONS,
    details: [
      'Starts the servers S1, S2, … as separate processes, and stays in the foreground. Clients can connect once it prints a line that begins with “ready”.',
      'Ctrl-C stops all servers, and so does the signal TERM to any of the processes. A server that was killed stays down until you run skein restart.',
    ],
    examples: ['up', 'up --servers 3 --port 8801 --data ./three'],
    run: up,
  },
  {
    name: 'demo',
    group: 'cluster',
    summary: 'see that a cluster loses no data when servers are killed, added or cut off',
    usage: '[grow | cap | wide | train]',
    options: {},
    details: [
      'skein demo kills three of five servers and brings them back.',
      'skein demo grow adds three servers to a cluster, and then loses one for good.',
      'skein demo cap cuts the network in two, and shows the CAP theorem with a strong and an available space.',
      'skein demo wide fills one space with more than any of its servers may have.',
      'skein demo train shows two phones with the same notes on one page, and you take them into a tunnel. Ctrl-C ends it.',
      'Each statement is checked before it is printed. Exits with 0 if all of them were true. The data is temporary, and is deleted at the end.',
    ],
    examples: ['demo', 'demo grow', 'demo cap', 'demo wide', 'demo train'],
    run: demo,
  },
  {
    name: 'status',
    group: 'cluster',
    summary: 'show which servers are up, which one leads, and how far each has come',
    usage: '[--since TIME] [--endpoints HOST:PORT,…]',
    options: { ...CLIENT_OPTIONS, since: option('TIME', `say instead what has happened: events ${SINCE_HELP}`) },
    details: [
      'If an election is under way, waits up to 1.5 s for its end. A server that answers but does not follow the leader is shown as cut off, and does not count as up.',
      'Exits with 4 if nothing can be written.',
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
    summary: 'find out what is wrong with a cluster, and what to do about it',
    usage: '[DIR] [--endpoints HOST:PORT,…]',
    options: DOCTOR_OPTIONS,
    details: [
      'Asks the servers for their status and metrics, and reads what they have logged in the last day. It changes nothing.',
      'The logs are read from DIR, which is the directory of a cluster or of one server, or else from the directory of --data. If DIR belongs to one server, add --endpoints to ask the servers as well.',
      'Exits with 0 if all is well, and with 1 if it finds a problem.',
    ],
    examples: ['doctor', 'doctor /var/lib/skein', 'doctor --endpoints 10.0.0.1:7701,10.0.0.2:7701 --json'],
    run: doctor,
  },
  {
    name: 'kill',
    group: 'cluster',
    summary: 'kill a server (SIGKILL), as in a crash',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['kill S3', 'kill leader'],
    run: (parsed, output) => controlServers('kill', parsed, output),
  },
  {
    name: 'pause',
    group: 'cluster',
    summary: 'freeze a server (SIGSTOP), so that it keeps its connections but answers nothing',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['pause S2'],
    run: (parsed, output) => controlServers('pause', parsed, output),
  },
  {
    name: 'resume',
    group: 'cluster',
    summary: 'let a paused server continue',
    usage: 'SERVER…',
    options: CONTROL_OPTIONS,
    examples: ['resume S2'],
    run: (parsed, output) => controlServers('resume', parsed, output),
  },
  {
    name: 'restart',
    group: 'cluster',
    summary: 'start a server again; if it still runs, it is stopped gracefully first',
    usage: 'SERVER… | leader',
    options: CONTROL_OPTIONS,
    examples: ['restart S3'],
    run: (parsed, output) => controlServers('restart', parsed, output),
  },
  ...SERVER_COMMANDS,
  {
    name: 'member',
    group: 'cluster',
    summary: 'list, add, replace, remove, promote or update the members of the cluster',
    usage:
      'list | add [NAME] HOST:PORT | replace SERVER [NAME] HOST:PORT | remove SERVER | promote SERVER | update SERVER HOST:PORT',
    options: MEMBER_OPTIONS,
    details: [
      'SERVER is a name, an id or an address.',
      'add and replace print the command that starts the new server on its machine. It votes once it has caught up.',
      'replace gives a new server the place of a dead one in one step (a joint configuration), so that the change never needs more servers to be up than before. Use it rather than remove and add.',
      'promote lets a learner vote. update changes the address of a server.',
      'A change that would endanger the majority is refused.',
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
    summary: 'create a cluster key, the secret that the servers of a cluster share',
    usage: 'FILE',
    options: {},
    examples: ['keygen cluster-key'],
    run: keygen,
  },
  {
    name: 'space',
    group: 'cluster',
    summary: 'list, create, cut, resize, move or delete spaces, which are separate keyspaces',
    usage:
      'list | create NAME [--replicas N] [--available] | split NAME KEY | resize NAME --replicas N | move NAME FROM-SERVER TO-SERVER | lead NAME --zone ZONE | delete NAME | users NAME | allow NAME USER RIGHT | disallow NAME USER',
    options: SPACE_OPTIONS,
    details: [
      'A space is like a database: it has its own revisions, transactions, watches, leases and leader. Every command about data takes --space NAME, and any server answers for every space.',
      'If there are more servers than copies, the copies of all spaces spread over the servers by themselves.',
      'A space that is created with --available has no leader: each copy takes writes alone, and the copies merge later.',
      'cut divides a part of a wide space while it is used: a new part gets the keys from KEY on.',
      'lead has a space led from a zone, the one of skein server --zone, as long as a server there can do so. It moves no copy. --zone any ends it.',
      'allow lets a user of the space default use an available space. RIGHT is read, write or readwrite. Strong spaces have users of their own.',
    ],
    examples: ['space create orders --replicas 3', 'put User_Balance 100 --space orders', 'space delete orders --yes'],
    run: space,
  },
  ...BUCKET_COMMANDS,
  {
    name: 'auth',
    group: 'cluster',
    summary: 'show, enable or disable authentication, with which every call needs a user',
    usage: 'status | enable | disable',
    options: DATA_OPTIONS,
    details: [
      'Before you enable it, add the user root and grant it the role root, which may do everything.',
      'Each strong space has users of its own. If authentication is enabled for the space default, new spaces begin with its user root.',
    ],
    examples: ['user add root', 'user grant root root', 'auth enable', 'auth status --user root'],
    run: (parsed, output) => withSpaceAndCluster(parsed, (client, chosen) => auth(client, chosen, parsed, output)),
  },
  {
    name: 'user',
    group: 'cluster',
    summary: 'list, add, change or delete users, and grant them roles',
    usage: 'list | show NAME | add NAME | password NAME | delete NAME | grant NAME ROLE | revoke NAME ROLE',
    options: { ...USER_OPTIONS, ...DATA_OPTIONS },
    details: [
      'add and password ask for the new password. If standard input is not a terminal, its first line is the password.',
    ],
    examples: ['user add ann --user root', 'user grant ann reader --user root'],
    run: (parsed, output) => withSpace(parsed, (client) => user(client, parsed, output)),
  },
  {
    name: 'role',
    group: 'cluster',
    summary: 'list, add or delete roles, and choose which keys they may read and write',
    usage: 'list | show NAME | add NAME | delete NAME | allow NAME RIGHT KEY [END] | disallow NAME KEY [END]',
    options: { ...ROLE_OPTIONS, ...DATA_OPTIONS },
    details: ['RIGHT is read, write or readwrite.'],
    examples: ['role add reader --user root', 'role allow reader read orders/ --prefix --user root'],
    run: (parsed, output) => withSpace(parsed, (client) => role(client, parsed, output)),
  },
  {
    name: 'upgrade',
    group: 'cluster',
    summary: 'let the cluster use everything that its new version can do',
    usage: 'finish',
    options: UPGRADE_OPTIONS,
    details: [
      'Run it once the new version works on all servers. After that the cluster accepts no older ones, so you can no longer go back.',
    ],
    examples: ['upgrade finish'],
    run: upgrade,
  },
  {
    name: 'drain',
    group: 'cluster',
    summary: 'move all copies of spaces away from a server',
    usage: '[SERVER] [--undo]',
    options: DRAIN_OPTIONS,
    details: [
      'Waits until the server has no copies left. It gets no new ones until you run the command with --undo. If you stop waiting, the copies still move.',
      'Exits with 1 if somebody lets the server have copies again in the meantime.',
      'Without SERVER, lists the drained servers. skein member remove drains the server by itself.',
    ],
    examples: ['drain S3', 'drain S3 --undo'],
    run: drain,
  },
  {
    name: 'get',
    group: 'data',
    summary: 'read a key, or a range of keys',
    usage: 'KEY [END]',
    options: { ...GET_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints each key, and its value on the next line. Exits with 2 if there is no such key.',
      'A key or value that is not UTF-8 is printed as 0x and hex digits. With --json, these digits are in keyHex and valueHex, and key and value contain replacement characters.',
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
      'Without VALUE, the value is read from standard input. Exits with 5 if it is unknown whether the value was written.',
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
    summary: 'delete a key, or a range of keys',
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
    summary: 'read and change counters, sets and registers of an available space',
    usage:
      'counter NAME [add N | delete] | set NAME [add ELEMENT | delete ELEMENT] | register NAME [put VALUE | delete]',
    options: { ...VALUE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints the value if you give only its name. A counter and a set of the same name are two different values.',
      'In an available space, skein get, put and del read and write registers.',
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
    summary: 'read and write several keys in one transaction, depending on conditions',
    usage: '< FILE',
    options: DATA_OPTIONS,
    details: [
      'Reads the transaction from standard input, in the format of etcdctl txn. It has three parts, with an empty line between them: the conditions, the operations if all conditions are true, and the operations if not.',
      '',
      '  value("User_Balance") = "100"      also mod, create, version, lease; also != < >',
      '',
      '  put User_Balance 80                also get KEY [END], del KEY [END], --prefix',
      '',
      '  get User_Balance',
      '',
      'Operations take the flags of etcdctl, such as --from-key, --limit, --lease and --prev-kv. Single quotes enclose a word literally, and double quotes take escapes such as \\n and \\xff.',
    ],
    examples: ['txn < transfer.txt'],
    run: (parsed, output) => withSpace(parsed, (client) => txn(client, parsed, output)),
  },
  {
    name: 'lock',
    group: 'data',
    summary: 'hold a lock until Ctrl-C, or while a command runs',
    usage: 'NAME [--ttl SECONDS] [-- COMMAND ARGUMENT…] | list [NAME]',
    options: { ...LOCK_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Takes the same lock as etcdctl lock NAME and as Skein’s client, and prints the key that holds it.',
      'COMMAND runs while the lock is held, and skein lock ends with its exit code. The environment variable SKEIN_LOCK_KEY has the key of the lock, and SKEIN_LOCK_TOKEN the fencing token. If the lock is lost, COMMAND gets the signal TERM.',
      'lock list shows who holds each lock, since when that client has asked for it, and who waits. It also shows elections. With NAME, it shows only those whose name begins with it; with --json also their leases and fencing tokens.',
    ],
    examples: ['lock deploy', 'lock deploy --wait-ms 5000 -- ./deploy.sh', 'lock list'],
    run: (parsed, output) => withSpace(parsed, (client) => lock(client, parsed, output)),
  },
  {
    name: 'queue',
    group: 'data',
    summary: 'show which jobs of a queue wait, are worked on, or have failed',
    usage: '[NAME] [--retry ID [--value TEXT] | --forget ID | --pause | --resume]',
    options: { ...QUEUE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'NAME is a queue of Skein’s client: client.queue(NAME). Without it, all queues that have jobs are listed. A job that has failed as often as allowed is dead: nobody works on it until you retry it.',
    ],
    examples: ['queue', 'queue mails', 'queue mails --retry all', 'queue mails --pause'],
    run: (parsed, output) => withSpace(parsed, (client) => queue(client, parsed, output)),
  },
  {
    name: 'elect',
    group: 'data',
    summary: 'take part in an election and lead until Ctrl-C, or see who leads',
    usage: 'NAME PROPOSAL | NAME --listen',
    options: { ...ELECT_OPTIONS, ...DATA_OPTIONS },
    details: ['Uses the same election as etcdctl elect NAME and as Skein’s client.'],
    examples: ['elect workers 10.0.0.1', 'elect workers --listen'],
    run: (parsed, output) => withSpace(parsed, (client) => elect(client, parsed, output)),
  },
  {
    name: 'lease',
    group: 'data',
    summary: 'grant, renew or revoke leases; a key with a lease is deleted when the lease ends',
    usage: 'grant SECONDS | revoke ID | keep-alive ID | timetolive ID | list',
    options: { ...LEASE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'A key that was written with skein put --lease ID is deleted when the lease is revoked, or when nobody has renewed it for its time. Ids are hex digits.',
      'timetolive exits with 2 if there is no such lease. At a terminal and with --json, list names the clients that hold leases.',
    ],
    examples: ['lease grant 60', 'put worker/7 here --lease 58b2c0ffee01', 'lease keep-alive 58b2c0ffee01'],
    run: (parsed, output) => withSpace(parsed, (client) => lease(client, parsed, output)),
  },
  {
    name: 'compact',
    group: 'cluster',
    summary: 'delete the history of the data before a revision',
    usage: 'REVISION',
    options: {
      physical: flag('wait until the asked server has deleted the history, not only until the cluster has agreed'),
      ...DATA_OPTIONS,
    },
    details: [
      'Deleted keys and overwritten values take space until their history is compacted. Servers do this by themselves once half of the quota is used, or as --auto-compaction-retention says.',
    ],
    examples: ['compact 1000'],
    run: (parsed, output) => withSpace(parsed, (client) => compact(client, parsed, output)),
  },
  {
    name: 'defrag',
    group: 'cluster',
    summary: 'free the disk space that the databases of the servers no longer use',
    usage: '[--cluster | --endpoints HOST:PORT,…]',
    options: DEFRAG_OPTIONS,
    details: [
      'Defragments one server after another: those of --endpoints, or every member with --cluster. Reads and writes continue meanwhile. There is space to free after skein compact.',
      'Exits with 1 if a server failed to do it.',
    ],
    examples: ['defrag --cluster', 'defrag --endpoints 10.0.0.1:7701'],
    run: (parsed, output) => withSession(parsed, (session) => defrag(session, parsed, output)),
  },
  {
    name: 'alarm',
    group: 'cluster',
    summary: 'list the alarms, which make servers refuse writes, or disarm them',
    usage: 'list | disarm',
    options: DATA_OPTIONS,
    details: [
      'NOSPACE: the database of a server is as large as --quota-bytes allows. Delete what is not needed, run skein compact and skein defrag, and then disarm the alarm.',
      'CORRUPT: the data of a server differs from that of the others. Replace that server, and then disarm the alarm.',
    ],
    examples: ['alarm list', 'alarm disarm'],
    run: (parsed, output) => withSpace(parsed, (client) => alarm(client, parsed, output)),
  },
  {
    name: 'backup',
    group: 'cluster',
    summary: 'save all data, with its history and leases, to a file',
    usage: 'FILE | DIR --all-spaces [--files] | status FILE | list DIR | check DIR | forget DIR --keep-days N',
    options: BACKUP_OPTIONS,
    details: [
      'Saves the state of one server at one moment, with every write that was acknowledged before. The cluster keeps working meanwhile. Without --space or --all-spaces, it is the state of the space default.',
      'FILE appears only when it is complete, checked and on disk. An existing file is replaced only with --force.',
      'backup status checks a backup or a snapshot of etcd, and says what it contains.',
      '--files saves files, buckets, rights and access keys as well. DIR then keeps many backups, and each sends only what is new. It can also be s3://BUCKET/PREFIX.',
      'backup list shows the backups in such a DIR, check reads everything in it and finds damage, and forget removes old ones.',
      '--as etcd saves a snapshot that etcdctl snapshot restore takes.',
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
    summary: 'create a new cluster from a backup, or restore it into a space',
    usage:
      'FILE --up-data DIR | FILE --data DIR --name S1 --cluster S1=HOST:PORT,… | FILE --space NAME | DIR --bucket NAME',
    options: RESTORE_OPTIONS,
    details: [
      '--up-data creates a whole cluster on this machine. --data creates the data directory of one server; do this for each server of the new cluster, with the same file.',
      'Keys, revisions, history and leases are as in the backup. If programs still watch or cache data of the old cluster, add --bump-revision N: they then notice that they must read again.',
      '--space fills an empty space of a running cluster from a backup of any space. A strong space gets the revisions, history, leases, users and roles of the backup, and rejects clients until it has them all. Sharded and available spaces are restored by value.',
      'If DIR has backups with files, --bucket restores files, and --all-spaces everything but the space default.',
      'FILE may also be a snapshot of etcd, or the data directory of an etcd that was stopped.',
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
    summary: 'print changes of a key, or of a range of keys, as they happen',
    usage: 'KEY [END]',
    options: { ...WATCH_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints PUT or DELETE, the key and the value, each on its own line, until Ctrl-C. If a server fails, the watch continues at another one, without missing or repeating a change.',
      'Exits with 1 if changes that it should print have been compacted.',
      'In an available space it prints one line for each changed value, of every type.',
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
    summary: 'show what has changed, when, and by whom',
    usage: '[KEY [END]] [--since TIME]',
    options: { ...LOG_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints one line for each change, the oldest first: the time, the revision, what was done, by which user if authentication is enabled, the key, and the beginning of the value. Without KEY, it shows all keys.',
      'Times are those of the servers, at most about a second late. A time that you give is in the time zone of this machine unless it ends with Z. Compacted changes are missing.',
    ],
    examples: ['log --since 1h --prefix config/', 'log config/port', 'log --since 2026-03-01T14:30 --json'],
    run: (parsed, output) => withSpace(parsed, (client) => log(client, parsed, output)),
  },
  {
    name: 'notary',
    group: 'data',
    summary: 'sign the history of a space, so that nobody can change it unnoticed',
    usage:
      '--dir DIR [--space NAME] | prove KEY VALUE --rev R --notary-key KEY | verify FILE KEY VALUE --rev R --notary-key KEY | check --dir DIR',
    options: { ...NOTARY_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Run it on a machine of somebody else than those who run the cluster. It follows the space, and signs a hash tree over all its changes. It writes nothing to the cluster.',
      'prove prints the proof that a change was signed. verify checks such a proof without asking anybody. check compares the history that the cluster still has with the tree in DIR.',
      'If the history does not go on as it was signed, the tree ends. The notary says why, still answers for what it has signed, and exits with 1 when it is stopped.',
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
    summary: 'test clusters in a simulator that injects faults, and check recorded histories',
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
    summary: 'measure how fast any etcd v3 servers answer puts and reads',
    usage: '[--requests N] [--concurrency N]',
    options: { ...BENCH_OPTIONS, ...DATA_OPTIONS },
    details: ['Writes keys that begin with skein-bench/, and deletes them at the end, also after Ctrl-C.'],
    examples: ['bench', 'bench --endpoints 127.0.0.1:2379 --requests 100000 --clients 10 --concurrency 100'],
    run: (parsed, output) => withSession(parsed, (session) => bench(session, parsed, output)),
  },
  {
    name: 'completion',
    group: 'other',
    summary: 'print a script that completes commands and options in your shell',
    usage: 'bash | zsh | fish',
    options: {},
    details: ['To use it in the present shell: source <(skein completion bash)'],
    examples: ['completion bash', 'completion fish'],
    run: async (parsed, output) => completion(await Promise.all(COMMANDS.map(withSubcommands)), parsed, output),
  },
  {
    name: 'explain',
    group: 'other',
    summary: 'explain an error code, and what to do about it',
    usage: '[CODE]',
    options: {},
    examples: ['explain no-leader', 'explain'],
    run: explain,
  },
  {
    name: 'version',
    group: 'other',
    summary: 'print the versions of Skein, of Node.js and of the etcd API',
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
