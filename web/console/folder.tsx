/** Lists the keys and folders directly under a prefix, with a search field for a prefix or key. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { equalBytes, utf8 } from '../../src/platform/base/index.ts'
import { formatSize } from '../../src/ops/health/index.ts'
import { keyAfter, prefixEnd } from '../../src/client/index.ts'
import { AddKey } from './add-key.tsx'
import { Command } from './command.tsx'
import { type Entry, parentFolders, type Listing, listFolder, stripFolder } from './key-listing.ts'
import { escapeBytes } from './escape.ts'
import { useKeyspace } from './keyspace.ts'
import { hasNoEnd, rangesId, rangesUnder, readableRanges } from './readable-ranges.ts'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { READ_PACE, type Read, readWithStaleFallback } from './stale-reads.ts'
import { hrefOf } from './route.ts'
import { StaleWarning, PollResult } from './poll-result.tsx'
import { ValuePreview } from './value-preview.tsx'

const FIRST = 100

export function Folder(): JSX.Element {
  const { route, permissions, kind } = usePage()
  const keyspace = useKeyspace()
  const { space, place, item } = route
  const [most, setMost] = useState(FIRST)
  const ranges = rangesUnder(place, permissions)
  const isLimited = readableRanges(permissions) !== undefined
  const listing = usePoll<Read<Listing>>(
    async (_client, signal) =>
      readWithStaleFallback((serializable) =>
        listFolder(keyspace(), { prefix: place, ranges, most }, { serializable, signal }),
      ),
    [place.join(), rangesId(ranges), most],
    READ_PACE,
  )
  return (
    <section class="folder">
      <Path space={space} prefix={place} />
      <div class="toolbar keys">
        <Search space={space} />
        <AddKey onDone={listing.refresh} />
      </div>
      <Readable />
      <PollResult of={listing}>
        {({ value: { entries, hasMore }, mayBeOld, isSlow }) => (
          <>
            {/* The panel of a selected key shows its own staleness warning. */}
            {mayBeOld && item === undefined && <StaleWarning isSlow={isSlow} />}
            {entries.length === 0 && (
              <p class="empty">
                {isLimited
                  ? 'There is no key here that you may read.'
                  : place.length === 0
                    ? 'This space is empty.'
                    : 'No key has this prefix.'}
              </p>
            )}
            <ul class="names">
              {entries.map((entry) => (
                <Name key={entry.name.join()} entry={entry} />
              ))}
            </ul>
            {hasMore && (
              <button type="button" class="more" onClick={() => setMost(most * 2)}>
                Show more
              </button>
            )}
          </>
        )}
      </PollResult>
      <p class="actions">
        {kind === 'strong' && <a href={hrefOf({ view: 'history', space, place })}>History of this prefix</a>}
        <a href={hrefOf({ view: 'changes', space, place })}>Watch changes</a>
        {kind === 'sharded' && (
          <span class="dim">A sharded space has no view of past revisions: each shard has its own revisions.</span>
        )}
      </p>
      <Command words={['get', '--prefix', '--keys-only']} space={space} keys={[place]} />
    </section>
  )
}

/** Names what a user with limited permissions may read, with links to the prefixes. */
function Readable(): JSX.Element | null {
  const { route, permissions } = usePage()
  const ranges = readableRanges(permissions)
  if (ranges === undefined) return null
  return (
    <p class="dim readable">
      You may read
      {ranges.map(({ key, rangeEnd }) =>
        equalBytes(rangeEnd, prefixEnd(key)) ? (
          <a key={key.join()} href={hrefOf({ view: 'data', space: route.space, place: key })}>
            <bdi>{escapeBytes(key)}…</bdi>
          </a>
        ) : (
          <span key={key.join()}>
            <bdi>{escapeBytes(key)}</bdi>
            {!equalBytes(rangeEnd, keyAfter(key)) && (
              <>
                {' '}
                up to <bdi>{hasNoEnd(rangeEnd) ? 'the end' : escapeBytes(rangeEnd)}</bdi>
              </>
            )}
          </span>
        ),
      )}
    </p>
  )
}

function Name({ entry }: { readonly entry: Entry }): JSX.Element {
  const { name, isFolder, sizeBytes } = entry
  const { space, place, item } = usePage().route
  const isChosen = !isFolder && item !== undefined && equalBytes(item, name)
  const href = hrefOf({ view: 'data', space, ...(isFolder ? { place: name } : { place, item: name }) })
  const short = escapeBytes(stripFolder(name, place))
  return (
    <li>
      <a href={href} class={isFolder ? 'inner' : undefined} aria-current={isChosen ? 'true' : undefined}>
        {/* A key may equal its folder's prefix, which leaves an empty short name. */}
        <bdi>{short === '' ? escapeBytes(name) : short}</bdi>
        {!isFolder && <ValuePreview entry={entry} />}
        {sizeBytes !== undefined && <span class="size">{formatSize(sizeBytes)}</span>}
      </a>
    </li>
  )
}

/** Breadcrumb links to the parent folders. */
function Path({ space, prefix }: { readonly space: string; readonly prefix: Uint8Array }): JSX.Element {
  const folders = parentFolders(prefix)
  const rest = stripFolder(prefix, prefix)
  return (
    <h1 class="path">
      <a href={hrefOf({ view: 'data', space })}>{space}</a>
      {folders.map((folder, i) => (
        <a key={folder.join()} href={hrefOf({ view: 'data', space, place: folder })}>
          <bdi>{escapeBytes(folder.slice(folders[i - 1]?.length ?? 0))}</bdi>
        </a>
      ))}
      {rest.length > 0 && <bdi>{escapeBytes(rest)}…</bdi>}
    </h1>
  )
}

function Search({ space }: { readonly space: string }): JSX.Element {
  const [typed, setTyped] = useState('')
  const go = (isKey: boolean): void => {
    const name = utf8(typed)
    const folder = parentFolders(name).at(-1) ?? new Uint8Array()
    location.hash = hrefOf({ view: 'data', space, ...(isKey ? { place: folder, item: name } : { place: name }) })
  }
  return (
    <form
      class="search"
      onSubmit={(event) => {
        event.preventDefault()
        go(false)
      }}
    >
      <input
        type="search"
        aria-label="A prefix or a key"
        placeholder="Prefix or key"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <button disabled={typed === ''}>Find</button>
      <button type="button" disabled={typed === ''} onClick={() => go(true)}>
        Open key
      </button>
    </form>
  )
}
