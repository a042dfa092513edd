/** The entry of `skein site` in the table of commands. Its code is loaded when it runs. */
import { S3_OPTIONS } from '../backup/s3-settings.ts'
import { CLIENT_OPTIONS } from '../client-session.ts'
import type { Command, Subcommand } from '../command.ts'
import { usage } from '../exit.ts'
import { flag, option } from '../options.ts'
import { DEFAULT_EVERY } from './defaults.ts'

const DIR = { dir: option('DIR', 'the directory of this end of the link: its key and its spool (required)') } as const
const AS = { as: option('NAME', 'the name of this site (required)') } as const

const SUBCOMMANDS: readonly Subcommand[] = [
  {
    name: 'invite',
    summary: 'create a link for an available space, and write the key file for the other site',
    usage: 'SITE --as NAME --space NAME --dir DIR --out FILE',
    options: {
      ...AS,
      space: option('NAME', 'the available space to share (default: SKEIN_SPACE)'),
      ...DIR,
      out: option('FILE', 'the key file to create (required)'),
      ...CLIENT_OPTIONS,
    },
    examples: ['invite mars --as earth --space crew --dir link --out mars.key'],
    run: async (parsed, output) => (await import('./link.ts')).invite(parsed, output),
  },
  {
    name: 'join',
    summary: 'link an empty available space with the site that wrote a key file',
    usage: 'FILE --as NAME --dir DIR [--space NAME]',
    options: {
      ...AS,
      space: option('NAME', 'the available space at this site (default: its name at the inviting site)'),
      ...DIR,
      ...CLIENT_OPTIONS,
    },
    details: ['Either site joins again if it has lost its directory or its space.'],
    examples: ['join mars.key --as mars --space crew --dir link'],
    run: async (parsed, output) => (await import('./link.ts')).join(parsed, output),
  },
  {
    name: 'sync',
    summary: 'exchange bundles with the other site through a directory or bucket, until stopped',
    usage: '--dir DIR --via DIR|s3://BUCKET/PREFIX [--once]',
    options: {
      ...DIR,
      via: option('PLACE', 'the carrier: an existing directory, or s3://BUCKET/PREFIX (required)'),
      every: option('DURATION', `how often to read and write the carrier (default ${DEFAULT_EVERY})`),
      once: flag(
        'read and write the carrier once, then exit; with 1 if a file is refused, or a bundle waits for a missing one',
      ),
      queue: flag('the carrier takes files away: write each once, and delete those that were read'),
      full: flag('send everything again, for a one-way link that has lost a bundle'),
      listen: option('HOST:PORT', 'serve Prometheus metrics at /metrics (default: none)'),
      ...S3_OPTIONS,
      ...CLIENT_OPTIONS,
    },
    details: ['It can be killed at any time. If users are enabled, it must run as root.'],
    examples: ['sync --dir link --via /media/stick --once', 'sync --dir link --via s3://relay/crew --every 10s'],
    run: async (parsed, output) => (await import('./sync.ts')).sync(parsed, output),
  },
  {
    name: 'status',
    summary: 'show what a link has yet to deliver, as of the last sync',
    usage: '--dir DIR',
    options: { ...DIR, check: flag('exit with 1 if the last visit failed, or if the agent has stopped or never ran') },
    examples: ['status --dir link'],
    run: async (parsed, output) => (await import('./status.ts')).status(parsed, output),
  },
]

export const SITE_COMMAND: Command = {
  name: 'site',
  group: 'cluster',
  summary: 'share an available space with another cluster, through files',
  usage: 'invite SITE | join FILE | sync | status',
  options: {},
  subcommands: SUBCOMMANDS,
  examples: ['site invite mars --as earth --space crew --dir link --out mars.key', 'site status --dir link'],
  run: () => usage('skein site needs a subcommand: invite, join, sync, status'),
}
