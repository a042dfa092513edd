/** The value editor: shows a diff, and saves with compare-and-swap against the version that was opened. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { EMPTY, equalBytes } from '../../src/platform/base/index.ts'
import type { KeyValue } from '../../src/protocol/etcd/index.ts'
import { Action } from './action.tsx'
import { CopyableCommand } from './command.tsx'
import { aroundChanges, diffLines } from './diff.ts'
import { editingOf } from './edited-value.ts'
import { escapeLines } from './escape.ts'
import { useKeyspace } from './keyspace.ts'
import { usePage } from './page.tsx'
import { isSameVersion, saveCommand, saveUnchanged } from './compare-and-swap.ts'

type Props = {
  readonly name: Uint8Array
  /** The key's current state, which may change during editing. */
  readonly now: KeyValue | undefined
  /** Disables saving. The parent view shows the reason. */
  readonly isOff: boolean
  readonly onDone: () => void
}

export function Editor({ name, now, isOff, onDone }: Props): JSX.Element {
  const keyspace = useKeyspace()
  const { space } = usePage().route
  const [base, setBase] = useState(now)
  const old = base?.value ?? EMPTY
  const [{ isHex, write, read }] = useState(() => editingOf(old))
  const [typed, setTyped] = useState(() => write(old))
  const { value, problem } = read(typed)
  const isChanged = value !== undefined && (base === undefined || !equalBytes(value, old))
  const isOvertaken = !isSameVersion(now, base)
  /** The write may have succeeded although its response was lost. */
  const isThere = isOvertaken && now !== undefined && value !== undefined && equalBytes(now.value, value)
  const save = async (): Promise<void> => {
    if (value === undefined) return
    await saveUnchanged(keyspace(), name, value, base)
    onDone()
  }
  return (
    <div class="editor">
      <label>
        {isHex ? 'Value in hex' : 'Value'}
        <textarea
          value={typed}
          spellcheck={false}
          rows={Math.min(24, typed.split('\n').length + 1)}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      </label>
      {problem !== undefined && <p class="problem">{escapeLines(problem)}</p>}
      {isThere && <p role="status">The key has this value now.</p>}
      {isOvertaken && !isThere && (
        <div class="problem" role="alert">
          <p>Another client has changed this key meanwhile.</p>
          <button type="button" onClick={() => setBase(now)}>
            Compare with the new value
          </button>
        </div>
      )}
      {isChanged && !isThere && <Difference before={write(old)} after={typed} />}
      <div class="actions">
        <Action does="save a value" at={name} isOff={isOff || !isChanged || isOvertaken} run={save}>
          Save
        </Action>
        <button type="button" onClick={onDone}>
          {isThere ? 'Close' : 'Cancel'}
        </button>
      </div>
      {isChanged && !isThere && value !== undefined && <SameCommand command={saveCommand(space, name, value, base)} />}
    </div>
  )
}

function SameCommand({ command }: { readonly command: string | undefined }): JSX.Element {
  if (command !== undefined) return <CopyableCommand command={command} />
  return <p class="dim">There is no equivalent one-line command.</p>
}

const SIGNS = { same: ' ', removed: '−', added: '+' } as const

function Difference({ before, after }: { readonly before: string; readonly after: string }): JSX.Element {
  return (
    <pre class="difference" tabIndex={0} aria-label="What changes">
      {aroundChanges(diffLines(before, after)).map((line, at) =>
        line === undefined ? (
          <span key={at}>⋯</span>
        ) : (
          <span key={at} class={line.kind}>
            {SIGNS[line.kind]} {escapeLines(line.text)}
          </span>
        ),
      )}
    </pre>
  )
}
