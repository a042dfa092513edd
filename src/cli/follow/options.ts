/** The options of `skein follow`, in their own file so that other commands do not load its code. */
import { CLIENT_OPTIONS } from '../client-session.ts'
import type { OptionSpecs } from '../options.ts'
import { flag, option } from '../options.ts'

export const FOLLOW_OPTIONS: OptionSpecs = {
  'etcd-ca': option('FILE', 'use TLS to the etcd, with the certificate of its authority'),
  'etcd-cert': option('FILE', 'certificate to show to the etcd'),
  'etcd-key': option('FILE', 'private key of --etcd-cert'),
  'stop-writes': flag(
    'with finish: stop the etcd’s writes by an alarm; they come back if the cluster does not open within 30 seconds',
  ),
  'while-etcd-answers': flag(
    'with finish: open although clients can still reach the etcd; they would go on reading old values there',
  ),
  yes: flag('with finish: do not ask'),
  ...CLIENT_OPTIONS,
}
