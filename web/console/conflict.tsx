/**
 * Shows the concurrent values of a multi-value register side by side, each with a button that resolves the conflict.
 */
import type { JSX } from 'preact'
import { strictText, utf8 } from '../../src/platform/base/index.ts'
import { codecs } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { Formatted } from './formatted-value.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { READ_MS } from './stale-reads.ts'
import { count } from './units.ts'
import type { Value } from './crdt-listing.ts'

type Props = { readonly value: Value; readonly onDone: () => void }

export function Conflict({ value, onDone }: Props): JSX.Element | null {
  const { cluster, route, ask } = usePage()
  if (value.type === 'counter') return null
  const { name, map, values } = value
  const keep = async (kept: Uint8Array): Promise<void> => {
    const detail = (
      <>
        <p>{count(values.length - 1, 'other value')} will be deleted.</p>
        <Keep space={route.space} value={value} kept={kept} />
      </>
    )
    if (!(await ask({ title: `Keep this value of ${escapeText(name)}?`, action: 'Keep it', detail }))) return
    const space = cluster.available(route.space)
    const register = (map === undefined ? space : space.map(map)).register(name, codecs.bytes)
    const now = await register.all({ timeoutMs: READ_MS })
    onDone()
    if (now.join('\n') !== values.join('\n'))
      throw new Error('This register has changed since you were asked, so nothing was done. Look at its values again.')
    await register.put(kept, { timeoutMs: READ_MS })
    onDone()
  }
  return (
    <section class="conflict">
      <h2>
        <bdi>{escapeText(name)}</bdi>
        {map !== undefined && (
          <small>
            in the map <bdi>{escapeText(map)}</bdi>
          </small>
        )}
      </h2>
      <p>These values were written concurrently. Applications read the first of these values until one is kept.</p>
      <div class="beside">
        {values.map((bytes) => (
          <div key={bytes.join()}>
            <Formatted bytes={bytes} />
            {/* A name with invalid UTF-8 was decoded lossily, so writing to it would hit another register. */}
            {!name.includes('\uFFFD') && (
              <Action does="keep a value" run={async () => keep(bytes)}>
                Keep this one
              </Action>
            )}
          </div>
        ))}
      </div>
    </section>
  )
}

type KeepProps = { readonly space: string; readonly value: Value; readonly kept: Uint8Array }

function Keep({ space, value: { name, map }, kept }: KeepProps): JSX.Element | null {
  if (strictText(kept) === undefined) return null
  const options = map === undefined ? [] : [['--map', map] as const]
  const words = ['value', 'put', 'register']
  return <Command words={words} space={space} keys={[utf8(name), kept]} takesHex={false} options={options} />
}
