/** The form that creates a key. It never overwrites one. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { concatBytes, EMPTY, text, utf8 } from '../../src/platform/base/index.ts'
import { createKey, saveCommand } from './compare-and-swap.ts'
import { CopyableCommand } from './command.tsx'
import { escapeBytes, isPlain } from './escape.ts'
import { FormButton } from './form-dialog.tsx'
import { parentFolders } from './key-listing.ts'
import { useKeyspace } from './keyspace.ts'
import { usePage } from './page.tsx'
import { isAllowed } from './permissions.ts'
import { hrefOf } from './route.ts'

/** `onDone` is called once the key exists. */
export function AddKey({ onDone }: { readonly onDone: () => void }): JSX.Element | null {
  const { route, permissions } = usePage()
  const { space, place } = route
  const keyspace = useKeyspace()
  const [name, setName] = useState('')
  const [value, setValue] = useState('')
  if (!isAllowed(permissions, 'save a value')) return null
  // A prefix that cannot be typed stays outside of the field.
  const fixed = isPlain(place) ? EMPTY : place
  const key = concatBytes([fixed, utf8(name)])
  const command = key.length > 0 ? saveCommand(space, key, utf8(value), undefined) : undefined
  const begin = (): void => {
    setName(fixed.length === 0 ? text(place) : '')
    setValue('')
  }
  const add = async (): Promise<void> => {
    await createKey(keyspace(), key, utf8(value))
    location.hash = hrefOf({ view: 'data', space, place: parentFolders(key).at(-1) ?? EMPTY, item: key })
    onDone()
  }
  return (
    <FormButton title="Add key" action="Add" onOpen={begin} run={add}>
      <label>
        Key{fixed.length > 0 && <bdi>, after {escapeBytes(fixed)}</bdi>}
        <input
          required
          value={name}
          autocomplete="off"
          spellcheck={false}
          onInput={({ currentTarget }) => setName(currentTarget.value)}
        />
      </label>
      <label>
        Value
        <textarea
          rows={5}
          value={value}
          spellcheck={false}
          onInput={({ currentTarget }) => setValue(currentTarget.value)}
        />
      </label>
      {command !== undefined && <CopyableCommand command={command} />}
    </FormButton>
  )
}
