/**
 * Shows the `skein` command equivalent to a console action, for pasting into a shell. Names are untrusted, so each is
 * shell-quoted, and hex-encoded if it has unprintable characters.
 */
import { quote, text, toHex, utf8 } from '../../src/platform/base/index.ts'
import { HOME } from './cluster.ts'
import { isPlain } from './escape.ts'
import { useState } from 'preact/hooks'
import type { JSX } from 'preact'

export type CommandParts = {
  /** The first words of the command, such as `['get', '--prefix']`. */
  readonly words: readonly string[]
  readonly space?: string
  readonly keys?: readonly Uint8Array[]
  /** Whether the command accepts `--hex` for binary keys. */
  readonly takesHex?: boolean
  /** Options with untrusted values, such as `['--value', text]`. */
  readonly options?: readonly (readonly [string, string])[]
  /** Positional arguments after the keys. */
  readonly rest?: readonly string[]
}

/** Returns the command line, or undefined if the key cannot be expressed on one. */
export function commandOf(parts: CommandParts): string | undefined {
  const { words, space, keys = [], takesHex = true, options = [], rest = [] } = parts
  const needsHex = !keys.every(isPlain)
  if (needsHex && !takesHex) return undefined
  if (!options.every(([, given]) => isPlain(utf8(given)))) return undefined
  const names = [...keys.map((key) => (needsHex ? toHex(key) : text(key))), ...rest]
  const needsDashes = names.some((name) => name.startsWith('-'))
  return [
    'skein',
    ...words.map(quote),
    ...(space === undefined || space === HOME ? [] : ['--space', quote(space)]),
    ...(needsHex ? ['--hex'] : []),
    ...options.map((option) => quote(option.join('='))),
    ...(needsDashes ? ['--'] : []),
    ...names.map(quote),
  ].join(' ')
}

export function Command(parts: CommandParts): JSX.Element {
  const command = commandOf(parts)
  if (command !== undefined) return <CopyableCommand command={command} />
  return <p class="dim">No command does this, because a name has characters that cannot be typed.</p>
}

export function CopyableCommand({ command }: { readonly command: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false)
  const copy = (): void => {
    const done = (): void => {
      setCopied(true)
      setTimeout(() => setCopied(false), 1_500)
    }
    // The Clipboard API exists only in secure contexts (TLS or localhost). Elsewhere the user selects the text.
    void navigator.clipboard?.writeText(command).then(done, () => undefined)
  }
  return (
    <div class="command">
      <code>{command}</code>
      {navigator.clipboard !== undefined && (
        <button type="button" class="quiet" onClick={copy}>
          {isCopied ? 'Copied' : 'Copy'}
        </button>
      )}
    </div>
  )
}
