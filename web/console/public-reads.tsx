/** Shows which prefixes of a bucket anonymous clients may read, and lets root change that. */
import type { JSX } from 'preact'
import { utf8 } from '../../src/platform/base/index.ts'
import { Action } from './action.tsx'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import { escapeText } from './escape.ts'
import type { FolderPlace } from './object-listing.ts'
import { usePage } from './page.tsx'
import { type PollState, usePolledRequest } from './poll.ts'

const PACE = { everyMs: 10_000 }

/** The empty prefix means the whole bucket. */
export function usePublicPrefixes(bucket: string): PollState<readonly string[]> {
  const { cluster, logins } = usePage()
  return usePolledRequest(
    async (signal) => {
      const buckets = await cluster.client(HOME).buckets.list({ signal })
      return buckets.find(({ name }) => name === bucket)?.publicPrefixes ?? []
    },
    [bucket, logins],
    PACE,
  )
}

export const isPublic = (prefixes: readonly string[] | undefined, key: string): boolean =>
  prefixes?.some((prefix) => key.startsWith(prefix)) === true

type Props = FolderPlace & { readonly prefixes: PollState<readonly string[]> }

export function PublicReads({ bucket, folder, prefixes }: Props): JSX.Element | null {
  const { cluster, permissions, ask } = usePage()
  const { value, refresh } = prefixes
  if (value === undefined) return null
  const isRoot = permissions === 'all'
  const place = (prefix: string): string => (prefix === '' ? bucket : `${bucket}/${prefix}`)
  const command = (verb: string, prefix: string): JSX.Element => (
    <Command words={['bucket', verb]} keys={[utf8(place(prefix))]} takesHex={false} />
  )
  const makePublic = async (): Promise<void> => {
    const detail = (
      <>
        <p>Any client that reaches a server can then read its objects by name, including those uploaded later.</p>
        {command('public', folder)}
      </>
    )
    if (!(await ask({ title: `Make ${escapeText(place(folder))} public?`, action: 'Make public', detail }))) return
    await cluster.client(HOME).buckets.makePublic(bucket, folder === '' ? {} : { prefix: folder })
    refresh()
  }
  const makePrivate = async (prefix: string): Promise<void> => {
    const detail = (
      <>
        <p>The public links to its objects stop working at once.</p>
        {command('private', prefix)}
      </>
    )
    if (!(await ask({ title: `Make ${escapeText(place(prefix))} private?`, action: 'Make private', detail }))) return
    await cluster.client(HOME).buckets.makePrivate(bucket, prefix === '' ? {} : { prefix })
    refresh()
  }
  return (
    <section class="card">
      <h2>Public reads</h2>
      <p>
        {value.length === 0
          ? 'This bucket is private: every request needs a signature.'
          : 'Anonymous clients can read objects by name, but not list them, in:'}
      </p>
      <ul class="prefixes">
        {value.map((prefix) => (
          <li key={prefix}>
            <bdi class="grow">{prefix === '' ? 'the whole bucket' : <code>{escapeText(prefix)}</code>}</bdi>
            {isRoot && <Action run={() => makePrivate(prefix)}>Make private</Action>}
          </li>
        ))}
      </ul>
      {isRoot && !isPublic(value, folder) && (
        <div class="actions">
          <Action run={makePublic}>Make this {folder === '' ? 'bucket' : 'folder'} public</Action>
        </div>
      )}
    </section>
  )
}
