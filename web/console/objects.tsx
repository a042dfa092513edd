/**
 * The bucket and object browser. The page never loads an object itself: the browser downloads it from a URL that the
 * server issues. Otherwise stored HTML could run with the visitor's permissions.
 */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import { text, utf8 } from '../../src/platform/base/index.ts'
import type { BucketSize, ListedFileInfo } from '../../src/client/index.ts'
import { BucketDetails } from './bucket-details.tsx'
import { Action } from './action.tsx'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { DeletedObjects } from './deleted-objects.tsx'
import { downloadPath, listObjects, type FolderPlace } from './object-listing.ts'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

const PACE = { everyMs: 10_000 }
/** Bucket sizes are this view's most expensive request, so they are polled rarely. */
const SIZE_PACE = { everyMs: 300_000 }
const FIRST = 100

/** The route's `place` is `BUCKET/FOLDER`. */
const hrefTo = (place: string): string => hrefOf({ view: 'files', place: utf8(place) })

export function ObjectBrowser(): JSX.Element {
  const place = text(usePage().route.place)
  const slash = place.indexOf('/')
  if (place === '') return <Buckets />
  if (slash === -1) return <Bucket bucket={place} folder="" />
  return <Bucket bucket={place.slice(0, slash)} folder={place.slice(slash + 1)} />
}

function Buckets(): JSX.Element {
  const { cluster, logins } = usePage()
  const buckets = usePolledRequest((signal) => cluster.client(HOME).buckets.list({ signal }), [logins], PACE)
  const names = (buckets.value ?? []).map(({ name }) => name)
  const sizes = usePolledRequest<Sizes>(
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
  return (
    <section>
      <h1>Buckets</h1>
      <PollResult of={buckets} space={HOME}>
        {(found) => (
          <>
            {found.length === 0 && <p class="dim">There is no bucket that you may read.</p>}
            <Paginated items={found}>
              {(shown) => (
                <table>
                  <tbody>
                    {shown.map(({ name }) => (
                      <tr key={name}>
                        <th scope="row">
                          <a href={hrefTo(name)}>{name}</a>
                        </th>
                        <td class="number">{sizeOf(sizes.value?.get(name))}</td>
                      </tr>
                    ))}
                  </tbody>
                </table>
              )}
            </Paginated>
          </>
        )}
      </PollResult>
      <Command words={['bucket', 'list']} />
    </section>
  )
}

type Sizes = ReadonlyMap<string, BucketSize>

function sizeOf(known: BucketSize | undefined): string {
  if (known === undefined) return ''
  const { files, sizeBytes, hasMore } = known
  return `${hasMore ? 'more than ' : ''}${formatSize(sizeBytes)} in ${count(files, 'object')}`
}

function Bucket({ bucket, folder }: FolderPlace): JSX.Element {
  const { cluster, logins } = usePage()
  const [limit, setLimit] = useState(FIRST)
  const files = usePolledRequest(
    (signal) => listObjects(cluster.client(HOME).buckets, { bucket, folder }, limit, signal),
    [bucket, folder, limit, logins],
    PACE,
  )
  return (
    <section>
      <Path bucket={bucket} folder={folder} />
      <PollResult of={files} space={HOME}>
        {({ entries, next }) => (
          <>
            {entries.length === 0 && <p class="dim">Nothing is here.</p>}
            <table>
              <tbody>
                {entries.map((entry) => (
                  <ObjectRow key={entry.key} bucket={bucket} folder={folder} entry={entry} />
                ))}
              </tbody>
            </table>
            {next !== undefined && (
              <button type="button" class="more" onClick={() => setLimit(limit * 2)}>
                Show more
              </button>
            )}
          </>
        )}
      </PollResult>
      <Command
        words={['bucket', 'ls']}
        keys={[utf8(folder === '' ? bucket : `${bucket}/${folder}`)]}
        takesHex={false}
      />
      <div class="columns">
        <DeletedObjects key={`${bucket}/${folder}`} bucket={bucket} folder={folder} onBack={files.refresh} />
        {folder === '' && <BucketDetails bucket={bucket} />}
      </div>
    </section>
  )
}

function ObjectRow({ bucket, folder, entry }: FolderPlace & { readonly entry: ListedFileInfo }): JSX.Element {
  const { key, sizeBytes, modifiedMs } = entry
  const { cluster } = usePage()
  const short = <bdi>{escapeText(key.slice(folder.length)) || '(no name)'}</bdi>
  if (sizeBytes === undefined)
    return (
      <tr>
        <th scope="row" colspan={4}>
          <a href={hrefTo(`${bucket}/${key}`)}>{short}</a>
        </th>
      </tr>
    )
  const download = async (): Promise<void> => {
    const path = await downloadPath(cluster.client(HOME).buckets, bucket, key)
    const link = document.createElement('a')
    // A relative URL, because a reverse proxy may mount the server under a path prefix.
    link.href = `..${path}`
    link.download = ''
    link.click()
  }
  return (
    <tr>
      <th scope="row">{short}</th>
      <td class="number">{formatSize(sizeBytes)}</td>
      <td>{modifiedMs !== undefined && formatTimestamp(modifiedMs)}</td>
      <td>
        <Action run={download}>Download</Action>
      </td>
    </tr>
  )
}

/** Breadcrumb links to the parent folders. */
function Path({ bucket, folder }: FolderPlace): JSX.Element {
  const names = folder.split('/').slice(0, -1)
  return (
    <h1 class="path">
      <a href={hrefTo('')}>Buckets</a>
      <a href={hrefTo(bucket)}>{bucket}</a>
      {names.map((name, i) => (
        <a key={i} href={hrefTo(`${bucket}/${names.slice(0, i + 1).join('/')}/`)}>
          <bdi>{escapeText(name)}/</bdi>
        </a>
      ))}
    </h1>
  )
}
