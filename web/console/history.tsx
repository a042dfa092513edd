/** The revision history of a key or prefix, newest first, including deletions. Any revision can be restored. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { PastChange } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { Formatted } from './formatted-value.tsx'
import { escapeText, escapeBytes } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import { type KeyHistory, readKeyHistory } from './key-history.ts'
import { usePoll } from './poll.ts'
import { READ_MS } from './stale-reads.ts'
import { type Change, planRestore, restore } from './restore.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

const FIRST = 100
const EVERY_MS = 5_000

export function History(): JSX.Element {
  const { space, place, item } = usePage().route
  const [most, setMost] = useState(FIRST)
  const [isKey, name] = item === undefined ? [false, place] : [true, item]
  const past = usePoll(
    async (client, signal) => readKeyHistory(client, { prefix: name, isKey, most }, signal),
    [name.join(), isKey, most],
    { everyMs: EVERY_MS },
  )
  return (
    <section>
      <h1>
        History of {name.length > 0 && <bdi>{`${escapeBytes(name)}${isKey ? '' : '…'} in `}</bdi>}
        {space}
      </h1>
      <PollResult of={past}>
        {({ changes, hasMore, isCut }: KeyHistory) => (
          <>
            {changes.length === 0 && !isCut && <p>Nothing has changed here.</p>}
            <ol class="versions">
              {changes.map((change) => (
                <Row
                  key={`${change.kv.modRevision} ${change.kv.key.join()}`}
                  change={change}
                  name={name}
                  isKey={isKey}
                  onDone={past.refresh}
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

type RowProps = {
  readonly change: PastChange
  readonly name: Uint8Array
  readonly isKey: boolean
  readonly onDone: () => void
}

function Row({ change, name, isKey, onDone }: RowProps): JSX.Element {
  const { type, kv, timeMs, user } = change
  const [isOpen, setOpen] = useState(false)
  const verb = type === 'delete' ? 'deleted' : kv.version === 1 ? 'created' : 'changed'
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
        <RestoreButton name={key} isKey revision={isDeletion ? modRevision - 1 : modRevision} onDone={onDone}>
          Put back this value
        </RestoreButton>
        {!isKey && (
          <RestoreButton name={name} isKey={false} revision={modRevision - 1} onDone={onDone}>
            Put back everything here as before this change
          </RestoreButton>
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

type RestoreButtonProps = {
  readonly name: Uint8Array
  readonly isKey: boolean
  /** The revision to restore. */
  readonly revision: number
  readonly onDone: () => void
  readonly children: string
}

function RestoreButton({ name, isKey, revision, onDone, children }: RestoreButtonProps): JSX.Element {
  const { ask, route } = usePage()
  const client = useClient()
  const [done, setDone] = useState('')
  const run = async (): Promise<void> => {
    const { changes, leased, hasJobs } = await planRestore(client, { prefix: name, isKey, revision })
    if (changes.length + leased.length === 0) return setDone('There is nothing to put back. Expired locks stay free.')
    let wanted = changes
    const many = (number: number): string => `Put back ${count(number, 'key')}`
    const isAgreed = await ask({
      title: `${many(changes.length)} as of revision ${revision}?`,
      action: many(changes.length),
      count: changes.length,
      name: name.length === 0 ? route.space : escapeBytes(name),
      detail: <Changes changes={changes} hasJobs={hasJobs} />,
      ...(leased.length > 0 && {
        more: {
          label: `Also ${count(leased.length, 'key')} with a lease, then or now. They may belong to a lock or a worker, and an old lease does not come back.`,
          action: many(changes.length + leased.length),
          count: changes.length + leased.length,
          choose: (isTicked) => (wanted = isTicked ? [...changes, ...leased] : changes),
        },
      }),
    })
    if (!isAgreed || wanted.length === 0) return
    await restore(client, wanted, (number) => setDone(`${number} of ${count(wanted.length, 'key')} are back.`))
    onDone()
  }
  return (
    <>
      <Action does="put back" at={name} run={run}>
        {children}
      </Action>
      {done !== '' && <p role="status">{done}</p>}
    </>
  )
}

const MAX_LISTED_KEYS = 20

type ChangesProps = { readonly changes: readonly Change[]; readonly hasJobs: boolean }

function Changes({ changes, hasJobs }: ChangesProps): JSX.Element {
  return (
    <>
      {hasJobs && <p class="problem">These keys belong to a queue: jobs that are finished would be done again.</p>}
      <ul class="changes">
        {changes.slice(0, MAX_LISTED_KEYS).map(({ key, old, now }) => (
          <li key={key.join()}>
            <span class="what">{old === undefined ? 'delete' : now === undefined ? 'create' : 'change'}</span>
            <bdi>{escapeBytes(key)}</bdi>
          </li>
        ))}
      </ul>
      {changes.length > MAX_LISTED_KEYS && <p>And {count(changes.length - MAX_LISTED_KEYS, 'more key')}.</p>}
      {changes.length > 128 && <p>They are put back in several steps, so others can see some of them earlier.</p>}
    </>
  )
}
