/**
 * `skein watch` in an available (eventually consistent) space: prints one line per change of a counter, set or
 * register.
 */
import { strictText, text, toHex, utf8 } from '../../platform/base/index.ts'
import { codecs, type AvailableChange, type AvailableSpace } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { show } from './kv.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import { onStdoutClosed, type Output } from '../output.ts'
import { listenForStop } from '../../ops/node/index.ts'

const ONLY_STRONG = { flags: ['from-key', 'hex', 'prev', 'no-put', 'no-delete'], texts: ['rev'] } as const

export async function watchValues(space: AvailableSpace, parsed: Parsed, output: Output): Promise<number> {
  const unsupported =
    ONLY_STRONG.flags.find((name) => parsed.flag(name)) ??
    ONLY_STRONG.texts.find((name) => parsed.text(name) !== undefined)
  if (unsupported !== undefined) usage(`--${unsupported} is for strong spaces, but this is an available space`)
  const [name, ...rest] = parsed.positionals
  const isPrefix = parsed.flag('prefix')
  if (name === undefined || rest.length > 0 || (name === '' && !isPrefix))
    usage(`usage in an available space: ${commandName()} watch NAME; for all values, write: "" --prefix`)
  const after = parsed.text('after')
  const watched = space.watch({
    ...(isPrefix ? { prefix: name } : { name }),
    codec: codecs.bytes,
    existing: parsed.flag('existing'),
    ...(after !== undefined && { after }),
  })
  const signals = listenForStop()
  void signals.requested.then(() => watched.close())
  onStdoutClosed(() => watched.close())
  try {
    watched.started.then(() => output.progress('skein: watching; Ctrl-C stops it')).catch(() => undefined)
    for await (const change of watched) {
      if (output.json) output.object({ ...changeJson(change), token: watched.token })
      else output.print(formatChange(change, output))
    }
    return EXIT.ok
  } finally {
    signals.release()
    watched.close()
  }
}

/** Formats a CRDT change as one line, such as `set ann + book`, `counter views = 12` or `register theme deleted`. */
function formatChange(change: AvailableChange<Uint8Array>, output: Output): string {
  if (change.type === 'reset') return 'reset: some changes were missed, so all existing values follow'
  const { type, name, map } = change
  const display = (word: string): string => show(utf8(word), output)
  const subject = `${map === undefined ? '' : `map ${display(map)} `}${type} ${display(name)}`
  if (type === 'set') return `${subject} ${change.has ? '+' : '-'} ${show(change.element, output)}`
  if (type === 'counter') return change.value === undefined ? `${subject} deleted` : `${subject} = ${change.value}`
  const values = change.values.map((value) => show(value, output))
  return values.length === 0 ? `${subject} deleted` : `${subject} = ${values.join(' | ')}`
}

/** The JSON form of a CRDT change. Values that are not valid UTF-8 are also given in hex, since their text is lossy. */
function changeJson(change: AvailableChange<Uint8Array>): Record<string, unknown> {
  if (change.type === 'set') {
    const { element } = change
    return {
      ...change,
      element: text(element),
      ...(strictText(element) === undefined && { elementHex: toHex(element) }),
    }
  }
  if (change.type !== 'register') return { ...change }
  const isText = change.values.every((value) => strictText(value) !== undefined)
  return { ...change, values: change.values.map(text), ...(!isText && { valuesHex: change.values.map(toHex) }) }
}
