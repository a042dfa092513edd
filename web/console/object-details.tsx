/** One object: its metadata, a preview if it is an image, its versions, and buttons to download or delete it. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import { utf8 } from '../../src/platform/base/index.ts'
import type { ObjectVersion } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { useBucketAccess } from './bucket-access.ts'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { Badge } from './controls.tsx'
import { ErrorMessage } from './error-message.tsx'
import { escapeText } from './escape.ts'
import { ObjectLink } from './object-link.tsx'
import { download, downloadUrl, listVersions, type ObjectName } from './object-listing.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { PollResult } from './poll-result.tsx'
import { isPublic, usePublicPrefixes } from './public-reads.tsx'
import { count, formatTimestamp } from './units.ts'

const PACE = { everyMs: 10_000 }
const FIRST = 20
const MAX_PREVIEW_BYTES = 20 * 1024 * 1024
/** Many clients store no content type. Browsers recognise these formats by their content. */
const IMAGE_NAME = /\.(?:png|jpe?g|gif|webp|avif|bmp|ico)$/i

type Props = { readonly object: ObjectName }
type VersionProps = Props & { readonly current: ObjectVersion }

export function ObjectDetails({ object }: Props): JSX.Element {
  const { cluster, logins } = usePage()
  const [most, setMost] = useState(FIRST)
  const found = usePolledRequest(
    (signal) => listVersions(cluster.client(HOME).buckets, object, most, signal),
    [most, logins],
    PACE,
  )
  const access = useBucketAccess(object.bucket).value
  const isOpen = isPublic(usePublicPrefixes(object.bucket).value, object.key)
  return (
    <PollResult of={found} space={HOME}>
      {({ versions, next }) => {
        const current = versions.find(({ isLatest, isDeleteMarker }) => isLatest && !isDeleteMarker)
        const hasVersions = versions.some(({ version, isDeleteMarker }) => version !== 'null' || isDeleteMarker)
        return (
          <div class="stack">
            {current === undefined ? (
              <p class="card" role="status">
                {hasVersions ? 'This object was deleted.' : 'There is no such object.'}
              </p>
            ) : (
              <>
                <div class="cards">
                  <section class="card">
                    <h2>Details {isOpen && <Badge tone="warn">public</Badge>}</h2>
                    <Facts of={current} />
                    <div class="actions">
                      <Action run={() => download(cluster, object)}>Download</Action>
                      {access?.mayWrite && <Delete object={object} current={current} onDone={found.refresh} />}
                    </div>
                    <Command words={['object', 'get']} keys={[pathOf(object)]} takesHex={false} rest={['FILE']} />
                  </section>
                  <Preview key={current.etag} object={object} current={current} />
                </div>
                <ObjectLink object={object} isPublic={isOpen} />
              </>
            )}
            {hasVersions && (
              <section class="card">
                <h2>Versions</h2>
                <Versions object={object} versions={versions} />
                {next !== undefined && (
                  <button type="button" class="more" onClick={() => setMost(most * 2)}>
                    Show older versions
                  </button>
                )}
              </section>
            )}
          </div>
        )
      }}
    </PollResult>
  )
}

const pathOf = ({ bucket, key }: ObjectName): Uint8Array => utf8(`${bucket}/${key}`)

function Facts({ of: { sizeBytes, modifiedMs, etag, headers } }: { readonly of: ObjectVersion }): JSX.Element {
  const facts = [
    ['Size', sizeBytes < 1024 ? formatSize(sizeBytes) : `${formatSize(sizeBytes)} (${count(sizeBytes, 'byte')})`],
    ['Last modified', formatTimestamp(modifiedMs)],
    ['ETag', etag],
    ...Object.entries(headers),
  ] as const
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{escapeText(name)}</dt>
          <dd>
            <bdi>{escapeText(value)}</bdi>
          </dd>
        </div>
      ))}
    </dl>
  )
}

/** Only ever an `<img>`, in which even an SVG runs no script and loads nothing. */
function Preview({ object, current: { headers, sizeBytes } }: VersionProps): JSX.Element | null {
  const isImage = /^image\//i.test(headers['content-type'] ?? '') || IMAGE_NAME.test(object.key)
  if (!isImage) return null
  return (
    <section class="card preview">
      <h2>Preview</h2>
      {sizeBytes > MAX_PREVIEW_BYTES ? (
        <p class="dim">Images above {formatSize(MAX_PREVIEW_BYTES)} are not previewed.</p>
      ) : (
        <Picture object={object} />
      )}
    </section>
  )
}

function Picture({ object }: Props): JSX.Element | null {
  const { cluster } = usePage()
  const [isBroken, setBroken] = useState(false)
  const { value: url, problem } = usePolledRequest(
    (signal) => downloadUrl(cluster, object, { inline: true, signal }),
    [],
    { everyMs: Infinity },
  )
  if (url === undefined) return problem === undefined ? null : <ErrorMessage why={problem} />
  if (isBroken) return <p class="dim">The browser cannot show this object as an image.</p>
  return <img src={url} alt={`Preview of ${escapeText(object.key)}`} onError={() => setBroken(true)} />
}

function Delete({ object, current, onDone }: VersionProps & { readonly onDone: () => void }): JSX.Element {
  const { cluster, ask } = usePage()
  const { bucket, key } = object
  const run = async (): Promise<void> => {
    // Only root may read the bucket's versioning state, but a version with an id always survives a delete marker.
    const outcome =
      current.version === 'null'
        ? 'Unless versioning is on for this bucket, it cannot be restored.'
        : 'It is kept as a noncurrent version, which can be restored until a lifecycle rule expires it.'
    const detail = (
      <>
        <p>{outcome}</p>
        <Command words={['object', 'delete']} keys={[pathOf(object)]} takesHex={false} />
      </>
    )
    if (!(await ask({ title: `Delete ${escapeText(key)}?`, action: 'Delete object', detail }))) return
    await cluster.client(HOME).bucket(bucket).delete(key, { ifMatch: current.etag }).finally(onDone)
  }
  return (
    <Action class="destroys" run={run}>
      Delete
    </Action>
  )
}

function Versions({ object, versions }: Props & { readonly versions: readonly ObjectVersion[] }): JSX.Element {
  const { cluster } = usePage()
  return (
    <table class="objects">
      <thead>
        <tr>
          <th>Version</th>
          <th class="number">Size</th>
          <th class="number">Written</th>
          <th class="number">Actions</th>
        </tr>
      </thead>
      <tbody>
        {versions.map(({ version, isLatest, isDeleteMarker, sizeBytes, modifiedMs }) => (
          <tr key={version}>
            <th scope="row">
              <code>{version}</code> {isLatest && <Badge tone="info">current</Badge>}
            </th>
            <td class="number">{isDeleteMarker ? 'delete marker' : formatSize(sizeBytes)}</td>
            <td class="number">{formatTimestamp(modifiedMs)}</td>
            <td class="number">
              {!isDeleteMarker && (
                <Action class="quiet" run={() => download(cluster, object, version)}>
                  Download
                </Action>
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
