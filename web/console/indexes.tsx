/** Lists a space's secondary indexes with their sizes and builds, and queries one. */
import type { JSX } from 'preact'
import { codecs, parseConditions, prefixEnd, type IndexStatus, type ShardedSpace } from '../../src/client/index.ts'
import { equalBytes, text, utf8 } from '../../src/platform/base/index.ts'
import { parseField } from '../../src/protocol/wire/index.ts'
import { Command } from './command.tsx'
import { escapeBytes, escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { PollResult } from './poll-result.tsx'
import { usePoll } from './poll.ts'
import { PageLinks, QueryForm } from './query-form.tsx'
import { rangesUnder } from './readable-ranges.ts'
import { hrefOf } from './route.ts'
import { READ_MS } from './stale-reads.ts'
import { count } from './units.ts'

const PAGE_SIZE = 50
const MAX_VALUE_LENGTH = 200

const nameOf = ({ prefix, fields }: IndexStatus): string => JSON.stringify([prefix, ...fields])

/** The indexes of a sharded space are not those of the client that a poll gets. */
function useShardedSpace(): () => ShardedSpace | undefined {
  const { cluster, route, kind } = usePage()
  return () => (kind === 'sharded' ? cluster.sharded(route.space) : undefined)
}

export function Indexes(): JSX.Element {
  const sharded = useShardedSpace()
  const { route, permissions } = usePage()
  const { space, place, item } = route
  // Servers list indexes only under a prefix that the user may read in full.
  const readable = rangesUnder(place, permissions).filter(({ key, rangeEnd }) => equalBytes(rangeEnd, prefixEnd(key)))
  const prefixes = readable.length === 0 ? [place] : readable.map(({ key }) => key)
  const listing = usePoll(
    async (client, signal) => {
      const list = async (prefix: Uint8Array) => (sharded() ?? client).indexes({ prefix, timeoutMs: READ_MS, signal })
      const indexes = (await Promise.all(prefixes.map(list))).flat()
      return [...new Map(indexes.map((index) => [nameOf(index), index])).values()]
    },
    [prefixes.join(' ')],
  )
  return (
    <section>
      <h1>Indexes in {space}</h1>
      <PollResult of={listing}>
        {(indexes) => {
          // Only a listed index is queried, or a link could create one.
          const chosen = indexes.find((index) => item !== undefined && nameOf(index) === text(item))
          if (indexes.length === 0) return <p class="empty">No indexes. Applications declare them with view.index.</p>
          return (
            <>
              <table>
                <thead>
                  <tr>
                    <th>Index</th>
                    <th>State</th>
                    <th>Size</th>
                  </tr>
                </thead>
                <tbody>
                  {indexes.map((index) => (
                    <Row key={nameOf(index)} index={index} />
                  ))}
                </tbody>
              </table>
              {chosen?.state === 'ready' && <IndexQuery key={nameOf(chosen)} index={chosen} />}
            </>
          )
        }}
      </PollResult>
      <Command words={['index', 'list']} space={space} keys={place.length > 0 ? [place] : []} takesHex={false} />
    </section>
  )
}

function Row({ index }: { readonly index: IndexStatus }): JSX.Element {
  const { space, place } = usePage().route
  const {
    prefix,
    fields,
    state,
    scannedKeys,
    failure,
    entries,
    sizeBytes,
    oddRecords = 0,
    unreadableRecords = 0,
  } = index
  const title = <bdi>{escapeText(`${prefix} by ${fields.join(', ')}`)}</bdi>
  const href = hrefOf({ view: 'indexes', space, place, item: utf8(nameOf(index)) })
  return (
    <tr>
      <th scope="row">{state === 'ready' ? <a href={href}>{title}</a> : title}</th>
      <td data-title="State">
        {state}
        {scannedKeys !== undefined && <small>{count(scannedKeys, 'key', 'keys')} read</small>}
        {index.shards?.map((shard) => (
          <small key={shard.name}>
            {shard.name}: {shard.state}
          </small>
        ))}
        {failure !== undefined && <small>{escapeText(failure)}</small>}
      </td>
      <td data-title="Size">
        {count(entries, 'entry', 'entries')}
        <small>{count(sizeBytes, 'byte', 'bytes')}</small>
        {oddRecords > 0 && <small>{count(oddRecords, 'odd record', 'odd records')}</small>}
        {unreadableRecords > 0 && <small>{count(unreadableRecords, 'unreadable record', 'unreadable records')}</small>}
      </td>
    </tr>
  )
}

function IndexQuery({ index }: { readonly index: IndexStatus }): JSX.Element {
  // The options of an index, such as [each 1]tickets/, precede its fields.
  const fields = index.fields.filter((field) => !/^\[(?:each \d|all|flat)\]/.test(field))
  const under = /^\[each \d\](.*)$/s.exec(index.fields[0] ?? '')?.[1]
  const wordsAt = fields.findIndex((field) => field.startsWith('[words]'))
  const filterNames = parseField(fields[wordsAt])?.words?.filters.map(({ name }) => name) ?? []
  const required = fields.slice(0, wordsAt >= 0 ? wordsAt : fields.findIndex((field) => field.endsWith('[]')) + 1)
  const template = (names: readonly string[]): string =>
    JSON.stringify(Object.fromEntries(names.map((name) => [name.replaceAll(/^\[lower\]|\[.*$/gs, ''), ''])))
  const initial = required.length === 0 ? '' : template(required)
  const { tenant = '', where = initial, search = '', filters = '' } = usePage().route.query ?? {}
  const placeholder = template(fields.filter((_field, at) => at !== wordsAt).slice(0, 1))
  const inputs = [
    ...(under === undefined ? [] : [{ name: 'tenant', label: 'The tenant’s prefix', placeholder: 'acme/' }]),
    ...(wordsAt < 0 ? [] : [{ name: 'search', label: 'Words', placeholder: 'Words' }]),
    ...(filterNames.length === 0
      ? []
      : [{ name: 'filters', label: 'Filters in JSON', placeholder: template(filterNames) }]),
    { name: 'where', label: 'Conditions in JSON', placeholder, initial },
  ]
  return (
    <>
      <h2>
        Records by <bdi>{escapeText(fields.join(', '))}</bdi>
      </h2>
      <QueryForm fields={inputs} />
      {under !== undefined && tenant === '' ? (
        <p class="empty">Tenants share this index. Enter the prefix of one.</p>
      ) : (
        <Results
          words={search}
          filters={filters}
          index={under === undefined ? index : { ...index, prefix: tenant + under }}
          conditions={where}
        />
      )}
    </>
  )
}

function Results({
  index: { prefix, fields },
  conditions,
  words,
  filters,
}: {
  readonly filters: string
  readonly words: string
  readonly index: IndexStatus
  readonly conditions: string
}): JSX.Element {
  const { space, query: given } = usePage().route
  const sharded = useShardedSpace()
  const after = given?.['after']
  const page = usePoll(
    async (client, signal) => {
      const options = { prefix, codec: codecs.json(), perPartition: false }
      const query = (sharded()?.with(options) ?? client.with(options)).index(fields).where(parseConditions(conditions))
      const isSearch = words !== '' || filters !== ''
      const matches = isSearch ? query.search(words, parseConditions(filters) as never) : query
      return matches.page({ limit: PAGE_SIZE, after, timeoutMs: READ_MS, signal })
    },
    [JSON.stringify(given)],
  )
  return (
    <PollResult of={page}>
      {({ entries, next }) => (
        <>
          {entries.length === 0 && <p class="empty">No record matches.</p>}
          <table>
            <tbody>
              {entries.map(({ keyBytes, bytes }) => (
                <tr key={keyBytes.join()}>
                  <th scope="row">
                    <a href={hrefOf({ view: 'data', space, place: utf8(prefix), item: keyBytes })}>
                      <bdi>{escapeBytes(keyBytes)}</bdi>
                    </a>
                  </th>
                  <td>
                    <code>
                      {escapeText(text(bytes.subarray(0, MAX_VALUE_LENGTH)))}
                      {bytes.length > MAX_VALUE_LENGTH && '…'}
                    </code>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          <PageLinks next={next} />
        </>
      )}
    </PollResult>
  )
}
