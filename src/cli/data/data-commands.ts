/** The command table entries for reading and writing data. */
import { bench, BENCH_OPTIONS } from '../cluster/bench.ts'
import type { Command } from '../command.ts'
import { DATA_OPTIONS, withSession, withSpace } from '../client-session.ts'
import { elect, ELECT_OPTIONS, lock, LOCK_OPTIONS } from './lock-and-elect.ts'
import { usage } from '../exit.ts'
import { del, DEL_OPTIONS, get, GET_OPTIONS, put, PUT_OPTIONS, txn } from './kv.ts'
import { log, LOG_OPTIONS } from './log.ts'
import { refuseUndo, undo, UNDO_OPTIONS } from './undo.ts'
import { lease, LEASE_OPTIONS } from './lease.ts'
import { queue, QUEUE_OPTIONS } from './queue.ts'
import { deleteRegister, getRegister, putRegister, value, VALUE_OPTIONS } from './crdt-value.ts'
import { watch, WATCH_OPTIONS } from './watch.ts'
import { watchValues } from './crdt-watch.ts'
import { delSharded, getSharded, putSharded } from './sharded-kv.ts'
import { NOTARY_OPTIONS } from '../notary/options.ts'

export const DATA_COMMANDS: readonly Command[] = [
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
        sharded: (space) => getSharded(space, parsed, output),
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
        sharded: (space) => putSharded(space, parsed, output),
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
        sharded: (space) => delSharded(space, parsed, output),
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
      'Timestamps come from the servers and are exact to about a second. A time that you pass is local unless it ends with Z. Compacted changes are not shown.',
    ],
    examples: ['log --since 1h --prefix config/', 'log config/port', 'log --since 2026-03-01T14:30 --json'],
    run: (parsed, output) => withSpace(parsed, (client) => log(client, parsed, output)),
  },
  {
    name: 'undo',
    group: 'data',
    summary: 'revert keys to an earlier time or revision (point-in-time recovery)',
    usage: 'KEY [END] --to TIME | KEY [END] --to-rev REVISION',
    options: { ...UNDO_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Reverts the changes that skein log --since TIME lists, and prints each key: deleted keys return, and newer keys are deleted. It needs a strong space, and history that reaches back that far (see skein status).',
      'It is not atomic. A key that changes meanwhile is left alone and printed as a conflict, one that cannot be reverted as failed, and the command then exits with 1. A queue is reverted job by job, and locks and active jobs stay with their holders.',
      'It pins the history against automatic compaction while it runs, and for 6 to 10 minutes after an interruption. If the result cannot fit the quota, it writes nothing.',
    ],
    examples: [
      'undo --prefix config/ --to 10m --dry-run',
      'undo --prefix config/ --to 10m',
      'undo config/port --to-rev 17',
    ],
    run: (parsed, output) =>
      withSpace(parsed, (client) => undo(client, parsed, output), {
        available: () => refuseUndo('available'),
        sharded: () => refuseUndo('sharded'),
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
    name: 'lock',
    group: 'data',
    summary: 'hold a distributed lock until Ctrl-C, or while a command runs',
    usage: 'NAME [--ttl SECONDS] [-- COMMAND ARGUMENT…] | list [NAME]',
    options: { ...LOCK_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Acquires the same lock as etcdctl lock NAME and Skein’s client, and prints its key.',
      'COMMAND runs while the lock is held, and skein lock exits with its exit code. SKEIN_LOCK_KEY holds the lock’s key, and SKEIN_LOCK_TOKEN the fencing token. If the lock is lost or skein lock is ended, COMMAND’s process tree receives SIGTERM, and later SIGKILL.',
      'lock list shows the holder and the waiters of each lock and election, and when they requested it. NAME filters by prefix. --json adds leases and fencing tokens.',
    ],
    examples: ['lock deploy', 'lock deploy --wait-ms 5000 -- ./deploy.sh', 'lock list'],
    run: (parsed, output) => withSpace(parsed, (client) => lock(client, parsed, output)),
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
    name: 'queue',
    group: 'data',
    summary: 'inspect, pause and limit job queues, and requeue dead-lettered jobs',
    usage:
      '[NAME] [--pause | --resume | --batched | --unbatched] | NAME [--retry ID [--value TEXT] | --forget ID | --cancel ID] | NAME [--concurrency N] [--rate N/TIME] ...',
    options: { ...QUEUE_OPTIONS, ...DATA_OPTIONS },
    details: [
      'NAME is the name in client.queue(NAME). Without it, lists all queues that have jobs. A job that has exhausted its attempts stays in the dead-letter queue until you requeue it with --retry.',
    ],
    examples: [
      'queue',
      'queue mails',
      'queue mails --retry all',
      'queue mails --pause',
      'queue mails --rate 50/1s --group-concurrency 1',
    ],
    run: (parsed, output) => withSpace(parsed, (client) => queue(client, parsed, output)),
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
    run: async (parsed, output) => (await import('../notary/index.ts')).notary(parsed, output),
  },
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
]
