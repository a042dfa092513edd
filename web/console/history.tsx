/** The revision history of a key or prefix, newest first, including deletions. Keys can be reverted to any revision. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { PastChange, ReorderedGroup, UndoneKey } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { Segmented } from './controls.tsx'
import { Formatted } from './formatted-value.tsx'
import { escapeText, escapeBytes } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import { type ChangeKind, type HistoryFilter, type KeyHistory, kindOf, readKeyHistory } from './key-history.ts'
import { rangesId, rangesUnder } from './readable-ranges.ts'
import { usePoll } from './poll.ts'
import { READ_MS } from './stale-reads.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

const FIRST = 100
const EVERY_MS = 5_000
const UNDO_MS = 10_000
const MAX_LISTED_KEYS = 20
const NO_FILTER: HistoryFilter = { words: '', kind: undefined, withQueues: false }
const ALL_KINDS = { name: 'All', kind: undefined }
const KINDS: readonly { readonly name: string; readonly kind: ChangeKind | undefined }[] = [
  ALL_KINDS,
  { name: 'Created', kind: 'created' },
  { name: 'Changed', kind: 'changed' },
  { name: 'Deleted', kind: 'deleted' },
]

export function History(): JSX.Element {
  const { route, permissions } = usePage()
  const { space, place, item } = route
  const [chosen, setFilter] = useState(NO_FILTER)
  const [most, setMost] = useState(FIRST)
  const [isKey, name] = item === undefined ? [false, place] : [true, item]
  const filter = isKey ? { ...chosen, withQueues: true } : chosen
  const ranges = rangesUnder(name, permissions)
  const eventHistory = usePoll(
    async (client, signal) =>
      readKeyHistory(client, { ranges: isKey ? [{ key: name }] : ranges, filter, most }, signal),
    [name.join(), isKey, rangesId(ranges), chosen, most],
    { everyMs: EVERY_MS },
  )
  return (
    <section>
      <h1>
        History of {name.length > 0 && <bdi>{`${escapeBytes(name)}${isKey ? '' : '…'} in `}</bdi>}
        {space}
      </h1>
      <Filter filter={chosen} isKey={isKey} onChange={setFilter} />
      <PollResult of={eventHistory}>
        {({ changes, searched, ofQueues, hasMore, isCut }: KeyHistory) => (
          <>
            {searched === 0 && !isCut && <p>Nothing has changed here.</p>}
            {searched > changes.length && (
              <p class="dim" role="status">
                Showing {changes.length.toLocaleString('en-US')} of {hasMore && 'the newest '}
                {count(searched, 'change')}.
                {ofQueues > 0 && ` Hidden: ${count(ofQueues, 'change')} to queues’ internal keys.`}
              </p>
            )}
            <ol class="versions">
              {changes.map((change) => (
                <Row
                  key={`${change.kv.modRevision} ${change.kv.key.join()}`}
                  change={change}
                  name={name}
                  isKey={isKey}
                  onDone={eventHistory.refresh}
                />
              ))}
            </ol>
            {isCut && <p class="dim">Older changes are gone, because history was compacted.</p>}
            {hasMore && (
              <button type="button" class="more" onClick={() => setMost(most * 2)}>
                Show older changes
              </button>
            )}
          </>
        )}
      </PollResult>
      <Command words={isKey ? ['log'] : ['log', '--prefix']} space={space} keys={[name]} />
    </section>
  )
}

type FilterProps = {
  readonly filter: HistoryFilter
  readonly isKey: boolean
  readonly onChange: (filter: HistoryFilter) => void
}

function Filter({ filter, isKey, onChange }: FilterProps): JSX.Element {
  const [words, setWords] = useState(filter.words)
  const change = (changed: Partial<HistoryFilter>): void => onChange({ ...filter, words, ...changed })
  return (
    <div class="toolbar filter">
      <form
        class="search"
        onSubmit={(event) => {
          event.preventDefault()
          change({})
        }}
      >
        <input
          type="search"
          aria-label="Filter by key or user"
          placeholder="Filter by key or user"
          value={words}
          onInput={({ currentTarget: { value } }) => {
            setWords(value)
            if (value === '') change({ words: '' })
          }}
        />
        <button>Filter</button>
      </form>
      <Segmented
        label="Kind of change"
        options={KINDS}
        chosen={KINDS.find(({ kind }) => kind === filter.kind) ?? ALL_KINDS}
        onChoose={({ kind }) => change({ kind })}
      />
      {!isKey && (
        <label class="tick">
          <input
            type="checkbox"
            checked={filter.withQueues}
            onChange={({ currentTarget }) => change({ withQueues: currentTarget.checked })}
          />
          Show queues’ internal keys
        </label>
      )}
    </div>
  )
}

type RowProps = {
  readonly change: PastChange
  readonly name: Uint8Array
  readonly isKey: boolean
  readonly onDone: () => void
}

function Row({ change, name, isKey, onDone }: RowProps): JSX.Element {
  const { kv, timeMs, user } = change
  const [isOpen, setOpen] = useState(false)
  const verb = kindOf(change)
  return (
    <li class={verb}>
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>
          <time>{timeMs === undefined ? 'earlier' : formatTimestamp(timeMs)}</time>
          <span class="what">{verb}</span>
          <bdi class="key">{escapeBytes(kv.key)}</bdi>
          <span class="dim">{user !== undefined && `by ${escapeText(user)}`}</span>
        </summary>
        {isOpen && <Opened change={change} name={name} isKey={isKey} onDone={onDone} />}
      </details>
    </li>
  )
}

function Opened({ change: { type, kv }, name, isKey, onDone }: RowProps): JSX.Element {
  const { key, modRevision } = kv
  const isDeletion = type === 'delete'
  return (
    <>
      {isDeletion ? <Before name={key} revision={modRevision - 1} /> : <Formatted bytes={kv.value} />}
      <div class="actions">
        <RevertButton name={key} isKey revision={isDeletion ? modRevision - 1 : modRevision} onDone={onDone}>
          Revert to this value
        </RevertButton>
        {!isKey && (
          <RevertButton name={name} isKey={false} revision={modRevision - 1} onDone={onDone}>
            Revert everything here to before this change
          </RevertButton>
        )}
      </div>
    </>
  )
}

/** Shows the value that a deleted key had. */
function Before({ name, revision }: { readonly name: Uint8Array; readonly revision: number }): JSX.Element {
  const found = usePoll(
    async (client, signal) => (await client.range({ key: name, revision }, { timeoutMs: READ_MS, signal })).kvs[0],
    [name.join(), revision],
    { everyMs: Infinity },
  )
  return (
    <PollResult of={found}>
      {(kv) => (kv === undefined ? <p>The previous value was compacted.</p> : <Formatted bytes={kv.value} />)}
    </PollResult>
  )
}

type RevertButtonProps = {
  readonly name: Uint8Array
  readonly isKey: boolean
  /** The revision to revert to. */
  readonly revision: number
  readonly onDone: () => void
  readonly children: string
}

function RevertButton({ name, isKey, revision, onDone, children }: RevertButtonProps): JSX.Element {
  const { ask, route } = usePage()
  const client = useClient()
  const [done, setDone] = useState('')
  const run = async (): Promise<void> => {
    const range = { ...(isKey ? { key: name } : { prefix: name }), revision, timeoutMs: UNDO_MS }
    const listed: UndoneKey[] = []
    const onKey = (one: UndoneKey): void => {
      if (one.outcome === 'reverted' && listed.length < MAX_LISTED_KEYS) listed.push(one)
    }
    const { reverted, leased, hasJobs, reordered, untilRevision } = await client.undo({ ...range, dryRun: true, onKey })
    if (reverted + leased === 0) return setDone('There is nothing to revert. Expired locks stay free.')
    let includeLeased = false
    const many = (number: number): string => `Revert ${count(number, 'key')}`
    const isAgreed = await ask({
      title: `${many(reverted)} to revision ${revision}?`,
      action: many(reverted),
      count: reverted,
      name: name.length === 0 ? route.space : escapeBytes(name),
      detail: (
        <>
          {reordered.length > 0 && <p class="problem">{describeReordered(reordered)}</p>}
          <Changes listed={listed} total={reverted} hasJobs={hasJobs} />
        </>
      ),
      ...(leased > 0 && {
        more: {
          label: `Also ${count(leased, 'key')} with a lease, then or now. Locks and claims are left alone, and a lease that has expired does not come back.`,
          action: many(reverted + leased),
          count: reverted + leased,
          choose: (isTicked) => (includeLeased = isTicked),
        },
      }),
    })
    if (!isAgreed) return
    setDone('Reverting…')
    const result = await client.undo({ ...range, untilRevision, includeLeased }).finally(() => setDone(''))
    const changed = result.conflicts.slice(0, MAX_LISTED_KEYS).map((key) => escapeBytes(key))
    const left = `${count(result.conflicts.length, 'key')} changed meanwhile, left alone: ${changed.join(', ')}`
    const names = (keys: readonly Uint8Array[]): string =>
      keys
        .slice(0, MAX_LISTED_KEYS)
        .map((key) => escapeBytes(key))
        .join(', ')
    const notes = [
      changed.length > 0 && left,
      result.reordered.length > 0 && describeReordered(result.reordered),
      result.failed.length > 0 && `Could not be reverted: ${names(result.failed.map(({ key }) => key))}.`,
      result.withoutLease.length > 0 && `Their old lease no longer exists: ${names(result.withoutLease)}.`,
    ]
    setDone(`Reverted ${count(result.reverted, 'key')}. ${notes.filter(Boolean).join(' ')}`)
    onDone()
  }
  return (
    <>
      <Action does="revert" at={name} run={run}>
        {children}
      </Action>
      {done !== '' && <p role="status">{done}</p>}
    </>
  )
}

function describeReordered(groups: readonly ReorderedGroup[]): string {
  const names = groups.slice(0, MAX_LISTED_KEYS).map(({ queue, group }) => `${group} of ${queue}`)
  return `${count(groups.length, 'group')} of jobs may run out of order: ${names.join(', ')}.`
}

type ChangesProps = { readonly listed: readonly UndoneKey[]; readonly total: number; readonly hasJobs: boolean }

function Changes({ listed, total, hasJobs }: ChangesProps): JSX.Element {
  return (
    <>
      {hasJobs && <p class="problem">These keys belong to a queue: completed jobs would run again.</p>}
      <ul class="changes">
        {listed.map(({ key, action }) => (
          <li key={key.join()}>
            <span class="what">{action}</span>
            <bdi>{escapeBytes(key)}</bdi>
          </li>
        ))}
      </ul>
      {total > listed.length && (
        <p>And {count(total - listed.length, 'more key')}. Other clients may see some reverted before the rest.</p>
      )}
    </>
  )
}
