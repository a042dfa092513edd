/** Lists the holders and waiters of each lock and election, with a button to force-release a lock. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { text, utf8 } from '../../src/platform/base/index.ts'
import { type Contender, type LockQueue, lockLines } from '../../src/client/index.ts'
import { Command } from './command.tsx'
import { ReleaseLock } from './release-lock.tsx'
import { Paginated } from './paginated.tsx'
import { escapeText, escapeBytes } from './escape.ts'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { needsLogin } from './error-message.tsx'
import { ageOf } from './queue-state.ts'
import { READ_MS } from './stale-reads.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count } from './units.ts'

/** Initial page size: leases, or keys when filtering by lock name. */
const FIRST = 1_000
/** Maximum number of holders or waiters to name per lock. The rest are counted. */
const NAMED = 5
const MAX_NAME_LENGTH = 100

export function Locks(): JSX.Element {
  const { space, place } = usePage().route
  const [most, setMost] = useState(FIRST)
  const locks = usePoll(
    async (client, signal) => lockLines(client, { prefix: place, most, timeoutMs: READ_MS, signal }),
    [place.join(), most],
  )
  const { problem } = locks
  // A name with a leading dash would need `--`, but `skein lock` executes the arguments after that.
  const isNamed = place.length > 0 && !text(place).startsWith('-')
  return (
    <section>
      <h1>
        Locks and elections {place.length > 0 && <bdi>of {escapeBytes(place)}… </bdi>}in {space}
      </h1>
      <Search />
      {problem !== undefined && !needsLogin(problem) && (
        <p class="late">If this space has no quorum, no lease expires meanwhile, so no lock is lost.</p>
      )}
      <PollResult of={locks}>
        {({ lines, hidden, more }) => (
          <>
            {lines.length === 0 ? (
              <p class="empty">No locks are held.</p>
            ) : (
              <Table lines={lines} onDone={locks.refresh} />
            )}
            {hidden > 0 && <p class="dim">{count(hidden, 'lease has', 'leases have')} keys that you may not read.</p>}
            {more && (
              <button type="button" class="more" onClick={() => setMost(most * 2)}>
                Look at more than {most.toLocaleString('en-US')} {place.length > 0 ? 'keys' : 'leases'}
              </button>
            )}
          </>
        )}
      </PollResult>
      <Command words={['lock', 'list']} space={space} keys={isNamed ? [place] : []} takesHex={false} />
    </section>
  )
}

function Search(): JSX.Element {
  const { space, place } = usePage().route
  const [typed, setTyped] = useState(text(place))
  return (
    <form
      class="search"
      onSubmit={(event) => {
        event.preventDefault()
        location.hash = hrefOf({ view: 'locks', space, place: utf8(typed) })
      }}
    >
      <input
        type="search"
        aria-label="The beginning of a lock's name"
        placeholder="Name of a lock"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <button>Find</button>
    </form>
  )
}

type TableProps = { readonly lines: readonly LockQueue[]; readonly onDone: () => void }

function Table({ lines, onDone }: TableProps): JSX.Element {
  return (
    <Paginated items={lines}>
      {(shown) => (
        <table>
          <thead>
            <tr>
              <th>Name</th>
              <th>Held by</th>
              <th>Waiting</th>
            </tr>
          </thead>
          <tbody>
            {shown.map((line) => (
              <Row key={line.name.join()} line={line} onDone={onDone} />
            ))}
          </tbody>
        </table>
      )}
    </Paginated>
  )
}

function Row({
  line: { name, holders, waiting },
  onDone,
}: {
  readonly line: LockQueue
  readonly onDone: () => void
}): JSX.Element {
  return (
    <tr>
      <th scope="row">
        <bdi>{escapeBytes(name)}</bdi>
      </th>
      <td data-title="Held by">
        {holders.slice(0, NAMED).map((one) => (
          <div key={one.key.join()} class="holder">
            <span>
              <bdi>{whoIs(one)}</bdi>
              <small>
                {one.sinceMs !== undefined && `requested ${ageOf(one.sinceMs)} ago, `}token {one.token}
              </small>
            </span>
            <ReleaseLock name={name} held={one} onDone={onDone} />
          </div>
        ))}
        {holders.length > NAMED && <small>and {holders.length - NAMED} more, who share it</small>}
      </td>
      <td data-title="Waiting">
        {escapeText(waiting.slice(0, NAMED).map(whoIs).join(', '))}
        {waiting.length > NAMED && <small>and {(waiting.length - NAMED).toLocaleString('en-US')} more</small>}
      </td>
    </tr>
  )
}

function whoIs({ by, holder, sinceMs, lease }: Contender): string {
  if (by === undefined) return escapeText(holder ?? `lease ${BigInt.asUintN(64, lease).toString(16)}`)
  const description = by.length > MAX_NAME_LENGTH ? `${by.slice(0, MAX_NAME_LENGTH)}…` : by
  // An election candidate's value is its proposal, which need not identify the candidate.
  return escapeText(sinceMs === undefined && holder !== undefined ? `${description} from ${holder}` : description)
}
