/**
 * The bucket and object browser. The page never renders an object, except in an `<img>`: the browser downloads it from
 * a URL that the server issues. Otherwise stored HTML could run with the visitor's permissions.
 */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatQuotaUse, formatSize } from '../../src/ops/health/index.ts'
import { text, utf8 } from '../../src/platform/base/index.ts'
import type { BucketSize, AdminClient, ListedObject } from '../../src/client/index.ts'
import { useBucketAccess } from './bucket-access.ts'
import { BucketDetails, VERSION_DAYS } from './bucket-details.tsx'
import { Action } from './action.tsx'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { Badge, Breadcrumbs, Icon } from './controls.tsx'
import { DeletedObjects } from './deleted-objects.tsx'
import { FormButton } from './form-dialog.tsx'
import { ObjectDetails } from './object-details.tsx'
import { isPublic, PublicReads, usePublicPrefixes } from './public-reads.tsx'
import { download, listObjects, type FolderPlace } from './object-listing.ts'
import { Upload } from './object-upload.tsx'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

const PACE = { everyMs: 10_000 }
/** Totals are this view's most expensive request, so they are polled rarely. */
const SIZE_PACE = { everyMs: 300_000 }
const FIRST = 100

/** The route's `place` is `BUCKET/FOLDER`, and its `item` an object's key. */
const hrefTo = (place: string): string => hrefOf({ view: 'files', place: utf8(place) })

export function ObjectBrowser(): JSX.Element {
  const { route } = usePage()
  const place = text(route.place)
  if (place === '') return <Buckets />
  const [bucket = '', ...names] = place.split('/')
  const prefix = route.item === undefined ? names.join('/') : text(route.item)
  const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
  if (route.item !== undefined)
    return (
      <div class="stack">
        <Path bucket={bucket} folder={folder} object={prefix.slice(folder.length)} />
        <ObjectDetails key={`${bucket}/${prefix}`} object={{ bucket, key: prefix }} />
      </div>
    )
  return <Bucket key={`${bucket}/${folder}`} bucket={bucket} folder={folder} prefix={prefix} />
}

type Sizes = ReadonlyMap<string, BucketSize>

function Buckets(): JSX.Element {
  const { cluster, logins, permissions } = usePage()
  const buckets = usePolledRequest((signal) => cluster.client(HOME).buckets.list({ signal }), [logins], PACE)
  const names = (buckets.value ?? []).map(({ name }) => name)
  const { value: sizes = new Map<string, BucketSize>() } = usePolledRequest<Sizes>(
    async (signal, show) => {
      const found = new Map<string, BucketSize>()
      // Sequential, because computing a bucket's size is expensive for the servers.
      for (const name of names) {
        found.set(name, await cluster.client(HOME).buckets.size(name, { quick: true, signal }))
        show(new Map(found))
      }
      return found
    },
    [names.join(), logins],
    SIZE_PACE,
  )
  const total = [...sizes.values()].reduce(
    (sum, one) => ({
      files: sum.files + one.files,
      sizeBytes: sum.sizeBytes + one.sizeBytes,
      hasMore: sum.hasMore || one.hasMore,
    }),
    { files: 0, sizeBytes: 0, hasMore: sizes.size < names.length },
  )
  return (
    <section>
      <div class="head">
        <h1>Buckets</h1>
        {permissions === 'all' && <CreateBucket existing={names} />}
      </div>
      <PollResult of={buckets} space={HOME}>
        {(found) =>
          found.length === 0 ? (
            <p class="empty">
              {permissions === 'all' ? 'There is no bucket yet.' : 'There is no bucket that you may read.'}
            </p>
          ) : (
            <>
              <Paginated items={found}>{(shown) => <BucketTable buckets={shown} sizes={sizes} />}</Paginated>
              <small class="notes">
                {count(found.length, 'bucket')}: {describeSize(total)}
              </small>
              <QuotaNote />
            </>
          )
        }
      </PollResult>
      <Command words={['bucket', 'list']} />
    </section>
  )
}

/** Shows nothing while the size is unknown. */
function QuotaNote(): JSX.Element | null {
  const { cluster, logins } = usePage()
  const { value } = usePolledRequest((signal) => cluster.client(HOME).buckets.quota({ signal }), [logins], PACE)
  if (value?.sizeBytes === undefined) return null
  return <small class="notes">Object metadata: {formatQuotaUse(value.sizeBytes, value.quotaBytes)}</small>
}

function CreateBucket({ existing }: { readonly existing: readonly string[] }): JSX.Element {
  const { cluster } = usePage()
  const [name, setName] = useState('')
  const [keepsVersions, setKeepsVersions] = useState(true)
  const create = async (): Promise<void> => {
    // The servers would report success, and the user would take the old bucket for a new one.
    if (existing.includes(name)) throw new Error('This bucket exists already.')
    await cluster.client(HOME).buckets.create(name)
    if (keepsVersions) await cluster.client(HOME).buckets.keepVersions(name, { days: VERSION_DAYS })
    location.hash = hrefTo(name)
  }
  return (
    <FormButton title="Create bucket" action="Create" onOpen={() => setName('')} run={create}>
      <label>
        Name
        <input
          required
          value={name}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          onInput={({ currentTarget }) => setName(currentTarget.value)}
        />
      </label>
      <p class="dim">3 to 63 lower-case letters, digits, dots and hyphens. A new bucket is private.</p>
      <p>
        <label class="choice">
          <input type="checkbox" checked={keepsVersions} onChange={() => setKeepsVersions(!keepsVersions)} /> Keep
          deleted and overwritten objects for {VERSION_DAYS} days
        </label>
      </p>
      {name !== '' && <Command words={['bucket', 'create']} keys={[utf8(name)]} takesHex={false} />}
      {name !== '' && keepsVersions && (
        <Command words={['bucket', 'versions']} keys={[utf8(name)]} takesHex={false} rest={[`${VERSION_DAYS}d`]} />
      )}
    </FormButton>
  )
}

function BucketTable({
  buckets,
  sizes,
}: {
  readonly buckets: Awaited<ReturnType<AdminClient['buckets']['list']>>
  readonly sizes: Sizes
}): JSX.Element {
  return (
    <table>
      <thead>
        <tr>
          <th>Name</th>
          <th class="number">Objects</th>
          <th class="number">Size</th>
          <th class="number">Created</th>
        </tr>
      </thead>
      <tbody>
        {buckets.map(({ name, createdMs, publicPrefixes }) => {
          const size = sizes.get(name)
          const over = size?.hasMore === true ? 'over ' : ''
          return (
            <tr key={name}>
              <th scope="row">
                <Icon name="files" /> <a href={hrefTo(name)}>{name}</a>{' '}
                {publicPrefixes && (
                  <Badge tone="warn">{publicPrefixes.includes('') ? 'public' : 'partly public'}</Badge>
                )}
              </th>
              <td data-title="Objects" class="number">
                {size && over + size.files.toLocaleString('en-US')}
              </td>
              <td data-title="Size" class="number">
                {size && over + formatSize(size.sizeBytes)}
              </td>
              <td data-title="Created" class="number">
                {formatTimestamp(createdMs)}
              </td>
            </tr>
          )
        })}
      </tbody>
    </table>
  )
}

const describeSize = ({ files, sizeBytes, hasMore }: BucketSize): string =>
  `${hasMore ? 'more than ' : ''}${formatSize(sizeBytes)} in ${count(files, 'object')}`

/** `prefix` is `folder`, followed by what the user searches for. */
function Bucket({ bucket, folder, prefix }: FolderPlace & { readonly prefix: string }): JSX.Element {
  const { cluster, logins } = usePage()
  const [limit, setLimit] = useState(FIRST)
  const files = usePolledRequest(
    (signal) => listObjects(cluster.client(HOME).buckets, { bucket, folder: prefix }, limit, signal),
    [prefix, limit, logins],
    PACE,
  )
  const total = usePolledRequest(
    (signal) => cluster.client(HOME).buckets.size(bucket, { prefix, quick: true, signal }),
    [prefix, logins],
    SIZE_PACE,
  )
  const publicPrefixes = usePublicPrefixes(bucket)
  const access = useBucketAccess(bucket)
  const refresh = (): void => {
    files.refresh()
    total.refresh()
  }
  return (
    <div class="stack">
      <Path bucket={bucket} folder={folder} />
      <section class="card">
        <div class="toolbar">
          <PrefixSearch key={prefix} place={`${bucket}/${folder}`} searched={prefix.slice(folder.length)} />
          <span class="dim grow">
            {total.value && `Total: ${describeSize(total.value)}`}{' '}
            {isPublic(publicPrefixes.value, folder) && <Badge tone="warn">public</Badge>}
          </span>
          {access.value?.mayWrite && <Upload bucket={bucket} folder={folder} onDone={refresh} />}
        </div>
        <PollResult of={files} space={HOME}>
          {({ entries, next }) => (
            <>
              {entries.length === 0 ? (
                <p class="empty">{prefix === '' ? 'This bucket is empty.' : 'No object has this prefix.'}</p>
              ) : (
                <ObjectTable bucket={bucket} folder={folder} entries={entries} />
              )}
              {next !== undefined && (
                <button type="button" class="more" onClick={() => setLimit(limit * 2)}>
                  Show more
                </button>
              )}
            </>
          )}
        </PollResult>
        <Command
          words={['object', 'list']}
          keys={[utf8(prefix === '' ? bucket : `${bucket}/${prefix}`)]}
          takesHex={false}
        />
      </section>
      <div class="cards">
        {access.value?.mayUndelete && <DeletedObjects bucket={bucket} folder={folder} onBack={refresh} />}
        <PublicReads bucket={bucket} folder={folder} prefixes={publicPrefixes} />
        {folder === '' && <BucketDetails bucket={bucket} onChange={access.refresh} />}
      </div>
    </div>
  )
}

function PrefixSearch({ place, searched }: { readonly place: string; readonly searched: string }): JSX.Element {
  const [typed, setTyped] = useState(searched)
  return (
    <form
      class="search"
      onSubmit={(event) => {
        event.preventDefault()
        location.hash = hrefTo(place + typed)
      }}
    >
      <input
        type="search"
        aria-label="Find objects by prefix"
        placeholder="Find objects by prefix"
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <button>Find</button>
    </form>
  )
}

function ObjectTable({ entries, ...place }: FolderPlace & { readonly entries: readonly ListedObject[] }): JSX.Element {
  const foldersFirst = entries.toSorted((entry, other) => Number('sizeBytes' in entry) - Number('sizeBytes' in other))
  return (
    <table class="objects">
      <thead>
        <tr>
          <th>Name</th>
          <th class="number">Size</th>
          <th class="number">Last modified</th>
          <th class="number">Actions</th>
        </tr>
      </thead>
      <tbody>
        {foldersFirst.map((entry) => (
          <ObjectRow key={entry.key} {...place} entry={entry} />
        ))}
      </tbody>
    </table>
  )
}

function ObjectRow({ bucket, folder, entry }: FolderPlace & { readonly entry: ListedObject }): JSX.Element {
  const { key, sizeBytes, modifiedMs } = entry
  const { cluster } = usePage()
  const short = <bdi>{escapeText(key.slice(folder.length)) || '(no name)'}</bdi>
  if (sizeBytes === undefined)
    return (
      <tr>
        <th scope="row" colspan={4}>
          <Icon name="folder" /> <a href={hrefTo(`${bucket}/${key}`)}>{short}</a>
        </th>
      </tr>
    )
  return (
    <tr>
      <th scope="row">
        <Icon name="object" /> <a href={hrefOf({ view: 'files', place: utf8(bucket), item: utf8(key) })}>{short}</a>
      </th>
      <td class="number">{formatSize(sizeBytes)}</td>
      <td class="number">{modifiedMs !== undefined && formatTimestamp(modifiedMs)}</td>
      <td class="number">
        <Action class="quiet" run={() => download(cluster, { bucket, key })}>
          Download
        </Action>
      </td>
    </tr>
  )
}

/** `object` is the name of an object within the folder. */
function Path({ bucket, folder, object }: FolderPlace & { readonly object?: string }): JSX.Element {
  const names = [bucket, ...folder.split('/').slice(0, -1), ...(object === undefined ? [] : [object])]
  const crumbs = names.map((name, i) => ({
    name: escapeText(name) || '(no name)',
    href: hrefTo(`${names.slice(0, i + 1).join('/')}/`),
  }))
  return (
    <Breadcrumbs
      parents={[{ name: 'Buckets', href: hrefTo('') }, ...crumbs.slice(0, -1)]}
      here={crumbs.at(-1)?.name ?? ''}
    />
  )
}
