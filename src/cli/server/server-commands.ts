/** The command table entries for `skein server` and `skein etcd`. */
import type { Command } from '../command.ts'
import { ETCD_OPTIONS } from './etcd-settings.ts'
import { runServer, SERVER_OPTIONS } from './server.ts'

export const SERVER_COMMANDS: readonly Command[] = [
  {
    name: 'server',
    group: 'servers',
    summary: 'run one server in the foreground',
    usage:
      '--name NAME --cluster S1=HOST:PORT,… --cluster-key-file FILE | --name NAME --join HOST:PORT,… --cluster-key-file FILE',
    options: SERVER_OPTIONS,
    details: [
      '--cluster bootstraps a new cluster with the listed servers. --join adds this server to a running cluster, where it becomes a voter once it has caught up, or a data server if --voters vote already.',
      'Both options matter only at first start. Afterwards the data directory records the members and the server’s own address.',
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
    group: 'servers',
    summary: 'run one server as a drop-in replacement for etcd, with etcd’s flags',
    usage: '[--data-dir DIR] [--listen-client-urls URL --advertise-client-urls URL]',
    options: ETCD_OPTIONS,
    isForeign: true,
    details: [
      'Flags take one dash or two, and each has an environment variable: ETCD_DATA_DIR for --data-dir. A flag that controls access or data has the same effect as in etcd, or is rejected. Tuning flags are ignored with a warning, and unknown flags are errors.',
      'An etcd data directory is rejected and left unchanged. The error names the command that migrates it.',
      'Several members form a cluster as in etcd. They share a cluster key: from --cluster-key-file, or handed over at the peer URL with --peer-client-cert-auth. A new cluster then waits for the member whose name sorts first.',
    ],
    examples: [
      'etcd',
      'etcd -advertise-client-urls=http://10.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 \\\n    --data-dir /etcd',
    ],
    run: async (parsed, output) => (await import('./etcd.ts')).runEtcd(parsed, output),
  },
]
