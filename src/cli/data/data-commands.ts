/** The command table entries for reading and writing data. */
import { bench, BENCH_OPTIONS } from '../cluster/bench.ts'
import type { Command } from '../command.ts'
import { warnIfGiven } from '../options.ts'
import { DATA_OPTIONS, withSession, withSpace } from '../client-session.ts'
import { elect, ELECT_OPTIONS, lock, LOCK_OPTIONS } from './lock-and-elect.ts'
import { del, DEL_OPTIONS, get, GET_OPTIONS, put, PUT_OPTIONS, txn } from './kv.ts'
import { log, LOG_OPTIONS } from './log.ts'
import { refuseUndo, undo, UNDO_OPTIONS } from './undo.ts'
import { TABLE_COMMAND } from '../tables/commands.ts'
import { INDEX_COMMAND } from './index-command.ts'
import { LEASE_COMMAND } from './lease.ts'
import { QUEUE_COMMAND } from './queue-command.ts'
import { deleteRegister, getRegister, putRegister, VALUE_COMMAND } from './crdt-value.ts'
import { watch, WATCH_OPTIONS } from './watch.ts'
import { watchValues } from './crdt-watch.ts'
import { delSharded, getSharded, putSharded } from './sharded-kv.ts'
import { NOTARY_COMMAND } from '../notary/command.ts'

export const DATA_COMMANDS: readonly Command[] = [
  {
    name: 'get',
    group: 'keys',
    summary: 'read a key or a range of keys',
    usage: 'KEY [END]',
    options: { ...GET_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints each key, and its value on the next line. Exits with 2 if the key does not exist.',
      'A key or value that is not UTF-8 is printed in hexadecimal after 0x. With --json, the digits are in keyHex and valueHex, and key and value contain replacement characters.',
      'To save a value to a file: skein get KEY --value-only > FILE',
    ],
    examples: ['get User_Balance', 'get User_ --prefix --keys-only', 'get a f --limit 10'],
    run(parsed, output) {
      if (output.json) warnIfGiven(parsed, ['value-only'], 'with --json')
      return withSpace(parsed, (client) => get(client, parsed, output), {
        available: (space) => getRegister(space, parsed, output),
        sharded: (space) => getSharded(space, parsed, output),
      })
    },
  },
  {
    name: 'put',
    group: 'keys',
    summary: 'write a value',
    usage: 'KEY [VALUE]',
    options: { ...PUT_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Without VALUE, reads the value from standard input. Exits with 5 if the outcome of the write is unknown.',
    ],
    examples: [
      'put User_Balance 100',
      'put session/ann on --ttl 30min',
      'put photo < photo.jpg',
      'put -- --strange-key value',
    ],
    run: (parsed, output) =>
      withSpace(parsed, (client) => put(client, parsed, output), {
        available: (space) => putRegister(space, parsed, output),
        sharded: (space) => putSharded(space, parsed, output),
      }),
  },
  {
    name: 'del',
    group: 'keys',
    summary: 'delete a key or a range of keys',
    usage: 'KEY [END]',
    options: { ...DEL_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Prints the number of deleted keys.',
      'A range is deleted atomically, and other calls of its space wait meanwhile. For many thousands of keys, use --batches.',
    ],
    examples: ['del User_Balance', 'del User_ --prefix'],
    run: (parsed, output) =>
      withSpace(parsed, (client) => del(client, parsed, output), {
        available: (space) => deleteRegister(space, parsed, output),
        sharded: (space) => delSharded(space, parsed, output),
      }),
  },
  {
    name: 'txn',
    group: 'keys',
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
    group: 'keys',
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
    group: 'keys',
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
    group: 'keys',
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
  TABLE_COMMAND,
  INDEX_COMMAND,
  VALUE_COMMAND,
  LEASE_COMMAND,
  {
    name: 'lock',
    group: 'coordination',
    summary: 'hold a distributed lock until Ctrl-C, or while a command runs',
    usage: 'NAME [--ttl DURATION] [-- COMMAND ARGUMENT…] | list [NAME]',
    options: { ...LOCK_OPTIONS, ...DATA_OPTIONS },
    details: [
      'Acquires the same lock as etcdctl lock NAME and Skein’s client, and prints its key.',
      'COMMAND runs while the lock is held, and skein lock exits with its exit code. SKEIN_LOCK_KEY holds the lock’s key, and SKEIN_LOCK_TOKEN the fencing token. If the lock is lost or skein lock is ended, COMMAND’s process tree receives SIGTERM, and later SIGKILL.',
      'lock list shows the holder and the waiters of each lock and election, and when they requested it. NAME filters by prefix. --json adds leases and fencing tokens.',
    ],
    examples: ['lock deploy', 'lock deploy --wait 5s -- ./deploy.sh', 'lock list'],
    run: (parsed, output) => withSpace(parsed, (client) => lock(client, parsed, output)),
  },
  {
    name: 'elect',
    group: 'coordination',
    summary: 'campaign in a leader election until Ctrl-C, or observe it',
    usage: 'NAME PROPOSAL | NAME --listen',
    options: { ...ELECT_OPTIONS, ...DATA_OPTIONS },
    details: ['Uses the same election as etcdctl elect NAME and Skein’s client.'],
    examples: ['elect workers 10.0.0.1', 'elect workers --listen'],
    run: (parsed, output) => withSpace(parsed, (client) => elect(client, parsed, output)),
  },
  QUEUE_COMMAND,
  NOTARY_COMMAND,
  {
    name: 'bench',
    group: 'diagnosis',
    summary: 'measure put and read throughput and latency of any etcd v3 cluster',
    usage: '[--requests N] [--concurrency N]',
    options: { ...BENCH_OPTIONS, ...DATA_OPTIONS },
    details: ['Writes keys with the prefix skein-bench/, and deletes them at the end, also after Ctrl-C.'],
    examples: ['bench', 'bench --endpoints 127.0.0.1:2379 --requests 100000 --clients 10 --concurrency 100'],
    run: (parsed, output) => withSession(parsed, (session) => bench(session, parsed, output)),
  },
]
