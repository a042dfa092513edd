/** Makes a link to an object for copying: its public URL, or a presigned one. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { Action } from './action.tsx'
import { Segmented } from './controls.tsx'
import { downloadUrl, type ObjectName, publicUrl } from './object-listing.ts'
import { usePage } from './page.tsx'
import { formatTimestamp } from './units.ts'

type Lifetime = { readonly name: string; readonly seconds: number }

const HOUR: Lifetime = { name: '1 hour', seconds: 3_600 }
const LIFETIMES: readonly Lifetime[] = [HOUR, { name: '1 day', seconds: 86_400 }, { name: '7 days', seconds: 604_800 }]

type Props = { readonly object: ObjectName; readonly isPublic: boolean }

export function ObjectLink({ object, isPublic }: Props): JSX.Element {
  const { cluster } = usePage()
  const [lifetime, setLifetime] = useState(HOUR)
  const [link, setLink] = useState<{ readonly url: string; readonly note: string }>()
  const copy = async (url: string, about: string): Promise<void> => {
    // The Clipboard API exists only in secure contexts (TLS or localhost). Elsewhere the user copies from the field.
    const isCopied = await navigator.clipboard?.writeText(url).then(
      () => true,
      () => false,
    )
    setLink({ url, note: `${isCopied ? 'Copied.' : 'Copy the link above.'} ${about}` })
  }
  const presign = async (): Promise<void> => {
    const validSeconds = lifetime.seconds
    const url = await downloadUrl(cluster, object, { validSeconds, inline: true })
    await copy(
      url,
      `Anyone who has it can read the object until ${formatTimestamp(Date.now() + validSeconds * 1_000)}.`,
    )
  }
  return (
    <section class="card">
      <h2>Link</h2>
      <div class="actions">
        {isPublic && (
          <Action run={async () => copy(publicUrl(object), 'It works while the object is public.')}>
            Copy public link
          </Action>
        )}
        <Action run={presign}>Copy presigned link</Action>
        <Segmented label="Lifetime of a presigned link" options={LIFETIMES} chosen={lifetime} onChoose={setLifetime} />
      </div>
      {link !== undefined && (
        <input
          class="link"
          readOnly
          aria-label="Link"
          value={link.url}
          onFocus={({ currentTarget }) => currentTarget.select()}
        />
      )}
      <p role="status" class="dim">
        {link?.note}
      </p>
    </section>
  )
}
