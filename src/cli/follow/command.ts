/** The verbs of `skein follow`. Their code is loaded when they run. */
import { CLIENT_OPTIONS } from '../client-session.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import { flag, option, type OptionSpecs } from '../options.ts'

const VERBS = ['run', 'finish', 'cancel'] as const
type FollowVerb = (typeof VERBS)[number]

const FINISH_OPTIONS: OptionSpecs = {
  'stop-writes': flag(
    'block etcd’s writes with an alarm; they resume if the cutover does not complete within 30 seconds',
  ),
  'while-etcd-answers': flag('cut over although clients can still reach etcd, where they would read stale values'),
  yes: flag('do not ask for confirmation'),
}

const verb = (name: FollowVerb, entry: Omit<Verb, 'name' | 'run'>): Verb => ({
  ...entry,
  name,
  run: async ([address], parsed, output) => (await import('./follow.ts')).followEtcd(name, address, parsed, output),
})

export const FOLLOW_COMMAND: Command = noun({
  name: 'follow',
  group: 'migration',
  summary: 'replicate from a running etcd, then cut over to Skein',
  details: ['ETCD is one or more addresses of that etcd, as HOST:PORT,… Its data is never changed.'],
  options: {
    'etcd-ca': option('FILE', 'connect to etcd over TLS, and verify it with this CA certificate (default: no TLS)'),
    'etcd-cert': option('FILE', 'client certificate for etcd (default: none)'),
    'etcd-key': option('FILE', 'private key (required with --etcd-cert)'),
    ...CLIENT_OPTIONS,
  },
  examples: [
    'restore monday.db --up-data ./data --follow',
    'follow run 10.0.0.1:2379 --data ./data',
    'follow finish 10.0.0.1:12379 --data ./data',
  ],
  verbs: [
    verb('run', {
      summary: 'apply every change of the etcd at the same revision, until stopped',
      usage: 'ETCD',
      details: [
        'The cluster must have been restored from a snapshot of that etcd: skein restore FILE --up-data DIR --follow. It rejects clients until the cutover.',
      ],
    }),
    verb('finish', {
      summary: 'open the cluster to clients, if its keys, leases and users match etcd’s',
      usage: 'ETCD',
      options: FINISH_OPTIONS,
      details: ['Clients must no longer be able to reach etcd.'],
    }),
    verb('cancel', { summary: 'abandon the cluster, which is possible until finish completes', usage: '[ETCD]' }),
  ],
})
