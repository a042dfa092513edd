/** The verbs of `skein notary`. Their code is loaded when they run. */
import { DATA_OPTIONS } from '../client-session.ts'
import type { Command } from '../command.ts'
import { noun } from '../noun.ts'
import { flag, option, type OptionSpecs } from '../options.ts'
import { DEFAULT_LISTEN } from './defaults.ts'

const DIR: OptionSpecs = { dir: option('DIR', 'directory of the notary’s signing key and Merkle tree (required)') }
const CHANGE_OPTIONS: OptionSpecs = {
  rev: option('REVISION', 'revision of the change (required)'),
  'notary-key': option('KEY', 'the notary’s public key, which it prints at startup (required)'),
  deleted: flag('the change is a deletion, and has no VALUE'),
}

export const NOTARY_COMMAND: Command = noun({
  name: 'notary',
  group: 'security',
  summary: 'keep a signed, tamper-evident log of a space’s history',
  options: {},
  examples: ['notary run --dir /var/notary --space audit', 'notary audit --dir /var/notary --space audit'],
  verbs: [
    {
      name: 'run',
      summary: 'watch a space, sign a Merkle tree of its changes, and serve proofs',
      usage: '--dir DIR [--space NAME]',
      options: {
        ...DIR,
        listen: option('HOST:PORT', `listen address (default ${DEFAULT_LISTEN})`),
        name: option('NAME', 'prefix of a new log’s origin, ideally a domain that you own (default: the host name)'),
        rev: option('REVISION', 'the first revision of a new log (default: the oldest retained)'),
        ...DATA_OPTIONS,
      },
      details: [
        'Run it on a machine that the cluster’s operators do not control. It never writes to the cluster.',
        'If the history diverges from what was signed, the notary closes the log and reports why. It still serves proofs, and exits with 1 when it is stopped.',
      ],
      examples: ['run --dir /var/notary --space audit --endpoints 10.0.0.1:7701,10.0.0.2:7701'],
      run: async (_words, parsed, output) => (await import('./run.ts')).runNotary(parsed, output),
    },
    {
      name: 'prove',
      summary: 'print an inclusion proof for a change',
      usage: 'KEY [VALUE] --rev REVISION --notary-key KEY',
      options: { ...CHANGE_OPTIONS, url: option('URL', `address of the notary (default http://${DEFAULT_LISTEN})`) },
      examples: ['prove role/ann admin --rev 17 --notary-key KEY > ann.tlog-proof'],
      run: async (words, parsed, output) => (await import('./index.ts')).prove(words, parsed, output),
    },
    {
      name: 'verify',
      summary: 'verify a proof offline',
      usage: 'FILE KEY [VALUE] --rev REVISION --notary-key KEY',
      options: CHANGE_OPTIONS,
      examples: ['verify ann.tlog-proof role/ann admin --rev 17 --notary-key KEY'],
      run: async (words, parsed, output) => (await import('./index.ts')).verify(words, parsed, output),
    },
    {
      name: 'audit',
      summary: 'compare the cluster’s retained history and live keys with the signed tree',
      usage: '--dir DIR [--space NAME]',
      options: {
        ...DIR,
        'allow-unsigned': flag('pass although the newest changes are not being signed, as in a copy of DIR'),
        ...DATA_OPTIONS,
      },
      details: ['Exits with 1 if anything differs, if the tree is closed, or if the notary has stopped signing.'],
      run: async (_words, parsed, output) => (await import('./index.ts')).auditHistory(parsed, output),
    },
  ],
})
