/** The options of `skein notary`, in their own file so that other commands do not load its code. */
import { flag, option, type OptionSpecs } from '../options.ts'

export const NOTARY_OPTIONS: OptionSpecs = {
  dir: option('DIR', 'directory of the notary’s signing key and Merkle tree (required to run or check)'),
  listen: option('HOST:PORT', 'listen address (default 127.0.0.1:7790)'),
  name: option('NAME', 'prefix of a new log’s origin, ideally a domain that you own (default: the host name)'),
  rev: option(
    'REVISION',
    'revision of the change, or the first revision of a new log (required with prove and verify; default: the oldest retained)',
  ),
  url: option('URL', 'address of the notary (default http://127.0.0.1:7790)'),
  'notary-key': option('KEY', 'the notary’s public key, which it prints at startup (required with prove and verify)'),
  deleted: flag('prove or verify a deletion'),
}
