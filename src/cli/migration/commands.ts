/** The entries of `skein import` and `skein export` in the table of commands. Their code is loaded when they run. */
import { DATA_OPTIONS } from '../client-session.ts'
import type { Command, Subcommand } from '../command.ts'
import { usage } from '../exit.ts'
import { flag, option } from '../options.ts'
import { EXPORT_TABLES, IMPORT_TABLE } from '../tables/commands.ts'

const DRY_RUN = { 'dry-run': flag('report what would happen, and change nothing') } as const
const REDIS_URL = {
  url: option('URL', 'redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS (default: REDIS_URL)'),
} as const

const IMPORTS: readonly Subcommand[] = [
  {
    name: 'bullmq',
    summary: 'move the pending jobs of a BullMQ queue to the Skein queue of the same name',
    usage: 'QUEUE [--url URL] [--dry-run]',
    options: {
      ...REDIS_URL,
      prefix: option('PREFIX', 'the key prefix of the BullMQ queue (default bull)'),
      backend: flag('fill the queue that BullMQ keeps in Skein through skein/bullmq, instead of a native queue'),
      lossy: flag(
        'also move jobs with an option that the import drops, and report what each loses; accept a library that is built on BullMQ',
      ),
      ...DRY_RUN,
      ...DATA_OPTIONS,
    },
    details: [
      'Pauses the BullMQ queue, waits for its active jobs, and moves the others with their ids, order, due times, priorities, remaining attempts and backoff. It can be killed and run again: each job is moved once.',
      'A job that cannot be moved unchanged stays in Redis and is named, and the command exits with 1. Job schedulers are listed, and failed jobs are counted; both stay in Redis.',
      'Needs the package ioredis, 5.0 or later.',
    ],
    examples: ['bullmq mails --url redis://10.0.0.5:6379/3 --dry-run'],
    run: async (parsed, output) => (await import('./run.ts')).runImportBullmq(parsed, output),
  },
  {
    name: 'redis',
    summary: 'copy the Redis keys with a prefix, and their TTLs',
    usage: 'PREFIX [--url URL] [--to PREFIX] [--dry-run]',
    options: {
      ...REDIS_URL,
      to: option('PREFIX', 'the prefix in Skein (default: PREFIX with / for each :)'),
      encoding: option(
        'NAME',
        'text: JSON; base64: JSON with all strings in base64; raw: as text, but a Redis string keeps its bytes (default text)',
      ),
      'keep-existing': flag('exit with 0 although keys have another value in Skein'),
      'single-node': flag('copy the keys of this node of a Redis Cluster'),
      ...DRY_RUN,
      ...DATA_OPTIONS,
    },
    details: [
      'Only reads from Redis, and never overwrites a key in Skein, so it can be repeated. A key that cannot be copied unchanged is named, and the command exits with 1.',
      'Needs the package ioredis, 5.0 or later.',
    ],
    examples: ['redis settings: --url redis://10.0.0.5:6379', 'redis thumbnail: --encoding raw --space cache'],
    run: async (parsed, output) => (await import('./run.ts')).runImportRedis(parsed, output),
  },
]

const EXPORTS: readonly Subcommand[] = [
  {
    name: 'postgresql',
    summary: 'mirror the keys with a prefix to a PostgreSQL table',
    usage: 'PREFIX --table NAME [--url URL] [--once] [--dry-run]',
    options: {
      url: option('URL', 'postgresql://USER:PASSWORD@HOST/DATABASE (default: DATABASE_URL, else PGHOST and the like)'),
      table: option('NAME', 'table name, case-sensitive; the table is created if it is missing (required)'),
      schema: option('NAME', 'the schema of the table (default: the search path)'),
      once: flag('exit when the table is up to date, instead of following changes'),
      overwrite: flag('replace the rows of a table that mirrors something else, or that no export has written'),
      ...DRY_RUN,
      ...DATA_OPTIONS,
    },
    details: [
      'The table has the columns key (without PREFIX), value (jsonb) and revision. The command can be killed at any time, and resumes at the revision that it has saved in the table copied.',
      'A value that jsonb cannot hold becomes NULL, and a key that is not text gets no row. Both are named, and with --once or --dry-run the command exits with 1.',
      'Needs the package pg, 8.6 or later.',
    ],
    examples: ['postgresql orders/ --table orders --url postgresql://10.0.0.5/reports'],
    run: async (parsed, output) => (await import('./run.ts')).runExportPostgresql(parsed, output),
  },
]

export const MIGRATION_COMMANDS: readonly Command[] = [
  {
    name: 'import',
    group: 'migration',
    summary: 'load a file into a table, move jobs from BullMQ, or copy keys from Redis',
    usage: 'TABLE FILE | bullmq QUEUE | redis PREFIX',
    options: {},
    subcommands: [IMPORT_TABLE, ...IMPORTS],
    placeholder: IMPORT_TABLE.name,
    examples: ['import invoices invoices.csv', 'import bullmq mails --dry-run', 'import redis settings:'],
    run: () => usage('skein import needs a table and a file, or a source: bullmq, redis'),
  },
  {
    name: 'export',
    group: 'migration',
    summary: 'write tables to JSON lines, CSV or SQLite, or mirror keys to PostgreSQL',
    usage: 'TABLE… --as FORMAT | postgresql PREFIX --table NAME',
    options: {},
    subcommands: [EXPORT_TABLES, ...EXPORTS],
    placeholder: EXPORT_TABLES.name,
    examples: ['export invoices --as csv --to invoices.csv', 'export postgresql orders/ --table orders'],
    run: () => usage('skein export needs tables, or a destination: postgresql'),
  },
]
