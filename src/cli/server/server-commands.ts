/** The command table entries for `skein server`, `skein etcd` and `skein follow`. */
import type { Command } from '../command.ts'
import { FOLLOW_OPTIONS } from '../follow/options.ts'
import { ETCD_OPTIONS } from './etcd-settings.ts'
import { runServer, SERVER_OPTIONS } from './server.ts'

export const SERVER_COMMANDS: readonly Command[] = [
  {
    name: 'server',
    group: 'cluster',
    summary: 'run one server in the foreground, for a cluster on several machines',
    usage:
      '--name NAME --cluster S1=HOST:PORT,… --cluster-key-file FILE | --name NAME --join HOST:PORT,… --cluster-key-file FILE',
    options: SERVER_OPTIONS,
    details: [
      '--cluster begins a new cluster together with the other servers of the list. --join makes this server a member of a running cluster, in which it votes once it has caught up.',
      'Both options only matter at the first start: afterwards the data directory knows the members and the server’s own address, and they can be left out.',
      'Exits with 6 if the cluster has removed this server.',
    ],
    examples: [
      'keygen cluster-key',
      'server --name S1 --cluster S1=10.0.0.1:7701,S2=10.0.0.2:7701,S3=10.0.0.3:7701 \\\n    --cluster-key-file cluster-key --insecure',
    ],
    run: (parsed, output) => runServer(parsed, output),
  },
  {
    name: 'etcd',
    group: 'cluster',
    summary: 'run one server with the flags and variables of an etcd, in its place',
    usage: '[--data-dir DIR] [--listen-client-urls URL --advertise-client-urls URL]',
    options: ETCD_OPTIONS,
    isForeign: true,
    details: [
      'Flags begin with one dash or two, and each may also be a variable: ETCD_DATA_DIR for --data-dir. A flag that controls access or data has etcd’s effect, or is refused. Flags that only tune an etcd are named in a warning, and unknown ones end the program.',
      'The data directory of an etcd is refused and stays as it is. The message has the command that takes its data over.',
      'For several servers, use skein server.',
    ],
    examples: [
      'etcd',
      'etcd -advertise-client-urls=http://10.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 \\\n    --data-dir /etcd',
    ],
    run: async (parsed, output) => (await import('./etcd.ts')).runEtcd(parsed, output),
  },
  {
    name: 'follow',
    group: 'cluster',
    summary: 'follow a running etcd, and take its place',
    usage: 'ETCD | finish ETCD | cancel',
    options: FOLLOW_OPTIONS,
    details: [
      'The cluster must have been made from a snapshot of that etcd: skein restore FILE --up-data DIR --follow. It gets every change with the same revision, and refuses clients meanwhile.',
      'finish compares keys, leases and users with the etcd, and lets the cluster answer clients if all are equal. No client may reach the etcd any more.',
      'cancel gives the cluster up. It is possible until finish has ended. The etcd is never changed.',
    ],
    examples: [
      'restore monday.db --up-data ./data --follow',
      'follow 10.0.0.1:2379 --data ./data',
      'follow finish 10.0.0.1:12379 --data ./data',
    ],
    run: async (parsed, output) => (await import('../follow/follow.ts')).followEtcd(parsed, output),
  },
]
