/** `skein index list | query | build | drop`. An index is named by its prefix and its fields. */
import {
  codecs,
  parseConditions,
  type Client,
  type Index,
  type IndexStatus,
  type SearchFilters,
  type ViewOptions,
} from '../../client/index.ts'
import { text } from '../../platform/base/index.ts'
import { DATA_OPTIONS, withSpace } from '../client-session.ts'
import { commandLine } from '../command-name.ts'
import type { Command } from '../command.ts'
import { EXIT, refuse } from '../exit.ts'
import { noun, type Verb } from '../noun.ts'
import { flag, option, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Column } from '../table.ts'

const DEFAULT_LIMIT = 100
const COLUMNS: readonly Column[] = [
  { title: 'prefix', leaveOut: 0 },
  { title: 'fields', leaveOut: 0 },
  { title: 'entries', right: true, leaveOut: 1 },
  { title: 'bytes', right: true, leaveOut: 1 },
  { title: 'odd', right: true, leaveOut: 2 },
  { title: 'unreadable', right: true, leaveOut: 2 },
  { title: 'state', leaveOut: 0 },
]

/** A strong or a sharded space. */
type IndexedSpace = Pick<Client, 'indexes'> & {
  with(options: ViewOptions<unknown>): { index(fields: readonly string[]): Index<unknown> }
}

/** Naming `perPartition` keeps a sharded view from warning about its prefix. */
const indexOf = (space: IndexedSpace, prefix: string, fields: readonly string[]): Index<unknown> =>
  space.with({ prefix, codec: codecs.json(), perPartition: false }).index(fields)

const connected =
  (
    act: (client: IndexedSpace, words: readonly string[], output: Output, parsed: Parsed) => Promise<void>,
  ): Verb['run'] =>
  async (words, parsed, output) => {
    const use = async (space: IndexedSpace): Promise<number> => {
      await act(space, words, output, parsed)
      return EXIT.ok
    }
    return withSpace(parsed, use, { sharded: use })
  }

export const INDEX_COMMAND: Command = noun({
  name: 'index',
  group: 'keys',
  summary: 'list, query, build or drop secondary indexes',
  details: [
    'An index is named by its view’s prefix and its fields, separated by commas.',
    'One that tenants share, such as "[each 1]tickets/,status", is queried with a tenant’s prefix: acme/tickets/.',
    'To build a text index, give its fields as a JSON list, such as ["[words]title,body;status","createdMs"].',
  ],
  options: DATA_OPTIONS,
  examples: ['index list', 'index drop tickets/ status,createdMs'],
  verbs: [
    {
      name: 'list',
      summary: 'show the indexes, their sizes and the progress of builds',
      usage: '[PREFIX]',
      run: connected(list),
    },
    {
      name: 'query',
      summary: 'print a page of matching records',
      usage: 'PREFIX FIELDS [CONDITIONS]',
      details: ['CONDITIONS are those of where, in JSON, such as {"status":{"oneOf":["new","open"]},"n":{"gte":0}}.'],
      options: {
        limit: option('N', `maximum number of records (default ${DEFAULT_LIMIT})`),
        reverse: flag('read in descending order'),
        after: option('CURSOR', 'continue after an earlier page (default: from the start)'),
        count: flag('print only the number of matches'),
        search: option('TEXT', 'in a text index, match the records with these words (default: all records)'),
        filters: option('JSON', 'the filters of --search, written like CONDITIONS (default: none)'),
        best: flag('print the most relevant matches of --search, instead of a page'),
      },
      examples: [
        'query tickets/ status,createdMs --limit 10',
        'query tickets/ "[words]title,createdMs" --search refund',
      ],
      run: connected(query),
    },
    {
      name: 'build',
      summary: 'create or restart an index, and wait until it is ready',
      usage: 'PREFIX FIELDS',
      run: connected(async (client, [prefix = '', fields = ''], output) => {
        // The commas of words look like those between fields, so only a JSON list or an existing index tells them apart.
        const isAmbiguous = !isJsonList(fields) && /\[words\].*,/s.test(fields)
        const index = isAmbiguous
          ? await existingIndex(client, [prefix, fields])
          : indexOf(client, prefix, fieldsIn(fields))
        await index.build()
        if (output.json) output.object({ built: true })
        else output.print('the index is ready')
      }),
    },
    {
      name: 'drop',
      summary: 'remove an index and its constraint; its queries fail until it is built again',
      usage: 'PREFIX FIELDS',
      run: connected(async (client, words, output) => {
        await (await existingIndex(client, words)).drop()
        if (output.json) output.object({ dropped: true })
        else output.print('the index was dropped, and its records remain')
      }),
    },
  ],
})

const isJsonList = (list: string): boolean => /^\[\s*"/.test(list)

/** `index` validates the elements. */
function parseJsonList(list: string): readonly string[] {
  try {
    return JSON.parse(list) as readonly string[]
  } catch {
    return refuse('invalid-request', 'the fields begin like a JSON list, but are none')
  }
}

/** Messages and the console print a space after each comma. A default in quotes may have commas of its own. */
const fieldsIn = (list: string): readonly string[] =>
  isJsonList(list)
    ? parseJsonList(list)
    : Array.from(`,${list}`.matchAll(/, *((?:\[default="(?:[^"\\]|\\.)*"\]|[^,])*)/g), ([, field = '']) => field)

/** A query with a misspelt field must not create an index. */
async function existingIndex(
  client: IndexedSpace,
  [prefix = '', fields = '']: readonly string[],
): Promise<Index<unknown>> {
  // An index per partition is listed without a prefix, and queried with a tenant's.
  const parsed = fieldsIn(fields)
  const listed = parsed[0]?.startsWith('[each ') === true ? '' : prefix
  const hasFields = (index: IndexStatus): boolean =>
    isJsonList(fields)
      ? JSON.stringify(index.fields) === JSON.stringify(parsed)
      : [fields, parsed.join()].includes(index.fields.join())
  const [found, another] = (await client.indexes({ prefix: listed })).filter(
    (index) => index.prefix === listed && hasFields(index),
  )
  if (found !== undefined && another !== undefined)
    refuse(
      'invalid-request',
      `several indexes are spelled ${fields}`,
      `Give a JSON list, such as ${JSON.stringify(found.fields)}`,
    )
  if (found === undefined)
    refuse(
      'not-found',
      `there is no index of ${JSON.stringify(prefix)} by ${fields}`,
      `List them with: ${commandLine('index list')}${fields.includes('[words]') ? '\nTo build a new text index, give its fields as a JSON list.' : ''}`,
    )
  return indexOf(client, prefix, found.fields)
}

async function list(client: IndexedSpace, [prefix = '']: readonly string[], output: Output): Promise<void> {
  const indexes = await client.indexes({ prefix })
  if (output.json) return output.object({ indexes })
  if (indexes.length === 0) return output.print('no indexes')
  const rows = indexes.flatMap((index) => {
    const numbers = [index.entries, index.sizeBytes, index.oddRecords, index.unreadableRecords]
    const cells = [
      index.prefix,
      index.fields.join(),
      ...numbers.map((number) => `${number ?? '-'}`),
      stateOf(index) + (index.isUnique === true ? ', unique' : ''),
    ]
    const ofShards = (index.shards ?? []).map(({ name, entries, state }) => [
      '',
      `  ${name}`,
      `${entries}`,
      '',
      '',
      '',
      state,
    ])
    return [cells, ...ofShards].map((row) => ({ cells: row.map((cell) => ({ text: inOneLine(cell) })) }))
  })
  for (const line of table(output, COLUMNS, rows)) output.print(line)
}

function stateOf({ state, scannedKeys, failure }: IndexStatus): string {
  if (state === 'building') return `building: ${scannedKeys} keys read`
  return failure === undefined ? state : `${state}: ${failure}`
}

async function query(client: IndexedSpace, words: readonly string[], output: Output, parsed: Parsed): Promise<void> {
  const [searched, filters] = [parsed.text('search'), parsed.text('filters')]
  if (searched === undefined && (filters !== undefined || parsed.flag('best')))
    refuse('invalid-request', '--filters and --best need --search')
  if (parsed.flag('best') && (parsed.flag('count') || parsed.flag('reverse') || parsed.text('after') !== undefined))
    refuse(
      'invalid-request',
      '--best has an order of its own and no pages, so it takes no --count, --reverse or --after',
    )
  const all = (await existingIndex(client, words)).where(parseConditions(words[2] ?? ''))
  const search =
    searched === undefined
      ? undefined
      : all.search(searched, parseConditions(filters ?? '') as SearchFilters<unknown, readonly string[]>)
  const matches = search ?? all
  if (parsed.flag('count')) {
    const count = await matches.count()
    return output.json ? output.object({ count }) : output.print(`${count}`)
  }
  const limit = parsed.number('limit', 1, 1_000) ?? DEFAULT_LIMIT
  const page =
    search !== undefined && parsed.flag('best')
      ? { entries: await search.best({ limit }), next: undefined }
      : await matches.page({ limit, reverse: parsed.flag('reverse'), after: parsed.text('after') })
  if (output.json) return output.object(page)
  for (const { keyBytes, bytes } of page.entries)
    output.print(`${inOneLine(text(keyBytes))}\n${inOneLine(text(bytes))}`)
  if (page.next !== undefined) output.progress(`skein: there are more: add --after ${page.next}`)
}
