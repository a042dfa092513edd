/** Lists recently deleted objects under a prefix, and undeletes them. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { describeExpirations, type Expiration } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { HOME } from './cluster.ts'
import { Command } from './command.tsx'
import type { FolderPlace } from './object-listing.ts'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { count, utcDay } from './units.ts'

const HOUR_MS = 3_600_000
const SPANS = [
  { title: 'hour', short: '1h', ms: HOUR_MS },
  { title: 'day', short: '1d', ms: 24 * HOUR_MS },
  { title: 'month', short: '30d', ms: 720 * HOUR_MS },
] as const

type Found = { readonly span: (typeof SPANS)[number]; readonly keys: readonly string[] }

/** `onBack` is called after objects are restored. */
export function DeletedObjects({ bucket, folder, onBack }: FolderPlace & { readonly onBack: () => void }): JSX.Element {
  const { cluster, ask } = usePage()
  const [found, setFound] = useState<Found>()
  const find = async (span: Found['span']): Promise<void> => {
    const keys = await cluster
      .client(HOME)
      .buckets.undelete(bucket, span.ms, { prefix: folder, dryRun: true, allowPublic: true })
    setFound({ span, keys })
  }
  const undelete = async (
    which: { readonly key: string } | { readonly prefix: string },
    { span }: Found,
  ): Promise<void> => {
    const { buckets } = cluster.client(HOME)
    const expirations: Expiration[] = []
    const onExpiration = (one: Expiration): void => void expirations.push(one)
    const keys = await buckets.undelete(bucket, span.ms, { ...which, dryRun: true, allowPublic: true, onExpiration })
    const allowPublic = await buckets.undelete(bucket, span.ms, { ...which, dryRun: true }).then(
      () => false,
      (error: unknown) => {
        if (!(error instanceof SkeinError) || error.code !== 'invalid-request') throw error
        return true
      },
    )
    const question = {
      title: `Restore ${count(keys.length, 'object')}?`,
      action: 'Restore',
      detail: (
        <>
          {allowPublic && <p class="problem">Objects that may never have been public would become public.</p>}
          <Names of={keys} />
          {expirations.length > 0 && <Names of={describeExpirations(expirations, utcDay)} />}
        </>
      ),
    }
    if (('prefix' in which || expirations.length > 0 || allowPublic) && !(await ask(question))) return
    await buckets.undelete(bucket, span.ms, { ...which, allowPublic })
    await find(span)
    onBack()
  }
  return (
    <section class="card">
      <h2>Deleted objects</h2>
      <p class="actions">
        Deleted within the last
        {SPANS.map((span) => (
          <Action key={span.title} class="quiet" run={() => find(span)}>
            {span.title}
          </Action>
        ))}
      </p>
      {found?.keys.length === 0 && <p class="dim">No object was deleted here within the last {found.span.title}.</p>}
      {found !== undefined && found.keys.length > 0 && (
        <>
          <Paginated items={found.keys}>
            {(shown) => (
              <table>
                <tbody>
                  {shown.map((key) => (
                    <tr key={key}>
                      <th scope="row">
                        <bdi>{escapeText(key.slice(folder.length))}</bdi>
                      </th>
                      <td class="number">
                        <Action run={() => undelete({ key }, found)}>Restore</Action>
                      </td>
                    </tr>
                  ))}
                </tbody>
              </table>
            )}
          </Paginated>
          {found.keys.length > 1 && (
            <p class="actions">
              <Action run={() => undelete({ prefix: folder }, found)}>Restore all</Action>
            </p>
          )}
          <Command
            words={['object', 'undelete', '--since', found.span.short]}
            keys={[utf8(`${bucket}/${folder}`)]}
            takesHex={false}
          />
        </>
      )}
    </section>
  )
}

/** Maximum number of object names to show. */
const NAMED = 10

export function Names({ of: keys }: { readonly of: readonly string[] }): JSX.Element {
  return (
    <ul>
      {keys.slice(0, NAMED).map((key) => (
        <li key={key}>
          <bdi>{escapeText(key)}</bdi>
        </li>
      ))}
      {keys.length > NAMED && <li>and {keys.length - NAMED} more</li>}
    </ul>
  )
}
