/** The entries of `skein table`, `skein import TABLE` and `skein export TABLE` in the table of commands. */
import { DATA_OPTIONS } from '../client-session.ts'
import type { Command, Subcommand } from '../command.ts'
import { noun } from '../noun.ts'
import { flag, option } from '../options.ts'
import { dropTable } from './drop.ts'
import { DEFAULT_LIMIT, listTables, queryTable } from './query.ts'

export const TABLE_COMMAND: Command = noun({
  name: 'table',
  group: 'keys',
  summary: 'list, query and drop tables',
  options: DATA_OPTIONS,
  examples: ['table list', 'table query invoices --group-by month --sum total'],
  verbs: [
    {
      name: 'list',
      summary: 'show the tables, their sizes and their indexes',
      usage: '[--tenant NAME]',
      options: { tenant: option('NAME', 'count one tenant’s records (default: all)') },
      run: listTables,
    },
    {
      name: 'query',
      summary: 'print a page of matching records as JSON lines, or an aggregate',
      usage: 'TABLE',
      details: [
        'CONDITIONS are those of where, in JSON, such as {"status":{"oneOf":["new","open"]},"total":{"gte":100}}.',
        'The command has no schema and no migrations. It refuses a question about a field that no record has, or that a migration has yet to rewrite.',
      ],
      options: {
        tenant: option('NAME', 'read one tenant (default: all)'),
        where: option('CONDITIONS', 'match these conditions; repeatable (default: all records)'),
        search: option('TEXT', 'match these words in the search fields (default: all records)'),
        'order-by': option('FIELD[:desc]', 'order by this field; repeatable (default: by id)'),
        limit: option('N', `maximum number of records (default ${DEFAULT_LIMIT})`),
        after: option('CURSOR', 'continue after an earlier page (default: from the start)'),
        count: flag('print only the number of matches'),
        'group-by': option('FIELD', 'count the matches for each value; repeatable (default: one group)'),
        sum: option('FIELD', 'add up this field; repeatable (default: none)'),
        min: option('FIELD', 'find its least value; repeatable (default: none)'),
        max: option('FIELD', 'find its greatest value; repeatable (default: none)'),
        explain: flag('print which index serves the page, instead of its records'),
      },
      examples: [
        `query invoices --tenant acme --where '{"status":"open"}' --order-by total:desc`,
        'query invoices --group-by tenant --sum total',
      ],
      run: queryTable,
    },
    {
      name: 'drop',
      summary: 'delete a table with its records and indexes',
      usage: 'TABLE [--yes]',
      options: { yes: flag('do not ask for the table’s name') },
      details: ['Writes to the table fail from the first moment. An interrupted drop continues when it is run again.'],
      examples: ['drop drafts --yes'],
      run: dropTable,
    },
  ],
})

export const IMPORT_TABLE: Subcommand = {
  name: 'TABLE',
  summary: 'load JSON lines, CSV or an exported SQLite file into a table',
  usage: 'FILE [--type FIELD=TYPE] [--dry-run]',
  options: {
    as: option('FORMAT', 'jsonl, csv or sqlite (default: by the extension of FILE)'),
    tenant: option('NAME', 'the tenant of all records (default: the field tenant of each)'),
    existing: option('ACTION', 'refuse, keep or replace a stored record that differs from its row (default refuse)'),
    create: flag('declare the table if it does not exist'),
    'per-tenant': flag('with --create, declare it with tenants'),
    type: option(
      'FIELD=TYPE',
      'a CSV column is a string, date, number, boolean or json, perhaps with optional- or nullable- before it, or skip; * stands for all new fields; repeatable (default: as in the stored records)',
    ),
    delimiter: option('CHARACTER', 'what separates CSV cells, or tab (default: a comma, and a tab for .tsv)'),
    decimal: option('CHARACTER', 'the decimal mark of CSV numbers (default: a point)'),
    encoding: option('NAME', 'the encoding of a text file, such as windows-1252 or utf-16le (default utf-8)'),
    'dry-run': flag('check the file, report what would happen, and change nothing'),
    ...DATA_OPTIONS,
  },
  details: [
    'Checks the whole file first: a bad one changes nothing, and the error names its line. An interrupted import continues when it is run again. FILE may be - for standard input.',
  ],
  examples: ['invoices invoices.jsonl', "customers customers.csv --tenant acme --delimiter ';' --type age=number"],
  run: async (parsed, output) => (await import('./files.ts')).runImport(parsed, output),
}

export const EXPORT_TABLES: Subcommand = {
  name: 'TABLE',
  summary: 'write tables, at one revision, as JSON lines, CSV or an SQLite file',
  usage: '[TABLE…] [--as FORMAT] [--to PATH]',
  options: {
    as: option('FORMAT', 'jsonl, csv or sqlite (default: by the extension of --to, else jsonl)'),
    to: option('PATH', 'the file, or for several tables as jsonl or csv a directory (default: standard output)'),
    tenant: option('NAME', 'export one tenant (default: all, with the field tenant)'),
    overwrite: flag('replace files that exist'),
    ...DATA_OPTIONS,
  },
  details: ['SQLite needs Node.js 22.13 or later.'],
  examples: ['invoices --as csv --to invoices.csv', 'invoices customers --as sqlite --to shop.sqlite'],
  run: async (parsed, output) => (await import('./files.ts')).runExport(parsed, output),
}
