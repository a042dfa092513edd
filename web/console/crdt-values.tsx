/**
 * Shows one replica's registers, counters and sets in an available space. Concurrent register values are shown side by
 * side until the user resolves the conflict.
 */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatDuration } from '../../src/ops/health/index.ts'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { Conflict } from './conflict.tsx'
import { Paginated } from './paginated.tsx'
import { escapeText, escapeBytes } from './escape.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { READ_MS } from './stale-reads.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count } from './units.ts'
import { listValues, type Value } from './crdt-listing.ts'

const FIRST = 1_000
/** Display limits for long values and large sets. */
const SHOWN_BYTES = 300
const SHOWN_ELEMENTS = 20

export function Values(): JSX.Element {
  const { cluster, route, logins } = usePage()
  const { space, place } = route
  const [most, setMost] = useState(FIRST)
  const found = usePolledRequest(
    async (signal) => {
      const values = cluster.available(space)
      const [list, replicas] = await Promise.all([
        listValues(values, { prefix: place, most }, signal),
        values.replicationLag({ timeoutMs: READ_MS, signal }),
      ])
      return { ...list, away: replicas.filter(({ awayMs }) => awayMs > 0) }
    },
    [space, place.join(), most, logins],
  )
  return (
    <section>
      <h1>
        Values {place.length > 0 && <bdi>of {escapeBytes(place)}… </bdi>}in {space}
      </h1>
      <PollResult of={found} space={HOME}>
        {({ values, more, away }) => {
          const split = values.filter((value) => value.type === 'register' && value.values.length > 1)
          return (
            <>
              {away.map(({ name, awayMs }) => (
                <p key={name} class="late">
                  The replica on {escapeText(name)} has been unreachable for {formatDuration(awayMs)}. What was written
                  there since is missing here.
                </p>
              ))}
              {values.length === 0 && <p class="empty">There are no values.</p>}
              <Paginated items={split}>
                {(shown) => shown.map((one) => <Conflict key={idOf(one)} value={one} onDone={found.refresh} />)}
              </Paginated>
              <Table values={values.filter((value) => !split.includes(value))} />
              {more && (
                <button type="button" class="more" onClick={() => setMost(most * 2)}>
                  Read more than {count(most, 'entry', 'entries')}
                </button>
              )}
            </>
          )
        }}
      </PollResult>
      <p class="actions">
        <a href={hrefOf({ view: 'changes', space, place })}>Watch</a>
      </p>
      <Command words={['watch', '--prefix', '--existing']} space={space} keys={[place]} takesHex={false} />
    </section>
  )
}

function idOf({ type, map, name }: Value): string {
  return JSON.stringify([type, map, name])
}

function Table({ values }: { readonly values: readonly Value[] }): JSX.Element | null {
  if (values.length === 0) return null
  return (
    <Paginated items={values}>
      {(shown) => (
        <table>
          <thead>
            <tr>
              <th>Name</th>
              <th>Type</th>
              <th>Value</th>
            </tr>
          </thead>
          <tbody>
            {shown.map((value) => (
              <tr key={idOf(value)}>
                <th scope="row">
                  <bdi>{escapeText(value.name)}</bdi>
                  {value.map !== undefined && (
                    <small>
                      in the map <bdi>{escapeText(value.map)}</bdi>
                    </small>
                  )}
                </th>
                <td data-title="Type">{value.type}</td>
                <td data-title="Value">
                  <bdi>{written(value)}</bdi>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Paginated>
  )
}

function written(value: Value): string {
  if (value.type === 'counter') return value.sum
  const listed = value.values.slice(0, SHOWN_ELEMENTS).map((bytes) => {
    const isLong = bytes.length > SHOWN_BYTES
    return escapeBytes(isLong ? bytes.subarray(0, SHOWN_BYTES) : bytes) + (isLong ? '…' : '')
  })
  const left = value.values.length - listed.length
  return listed.join(', ') + (left > 0 ? ` and ${left.toLocaleString('en-US')} more` : '')
}
