/** The options of `skein follow`, in their own file so that other commands do not load its code. */
import { CLIENT_OPTIONS } from '../client-session.ts'
import { flag, option, type OptionSpecs } from '../options.ts'

export const FOLLOW_OPTIONS: OptionSpecs = {
  'etcd-ca': option('FILE', 'connect to etcd over TLS, and verify it with this CA certificate (default: no TLS)'),
  'etcd-cert': option('FILE', 'client certificate for etcd (default: none)'),
  'etcd-key': option('FILE', 'private key (required with --etcd-cert)'),
  'stop-writes': flag(
    'finish: block etcd’s writes with an alarm; they resume if the cutover does not complete within 30 seconds',
  ),
  'while-etcd-answers': flag(
    'finish: cut over although clients can still reach etcd, where they would read stale values',
  ),
  yes: flag('finish: do not ask for confirmation'),
  ...CLIENT_OPTIONS,
}
