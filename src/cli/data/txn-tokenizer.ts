/**
 * Splits a line of a transaction into words as etcdctl does. Single quotes enclose text literally, and double quotes
 * take Go's escapes. What etcdctl would silently drop, such as an unmatched quote, is an error here.
 */
import { concatBytes, isWellFormedText, utf8 } from '../../platform/base/index.ts'
import { usage } from '../exit.ts'

export const QUOTED: string = String.raw`"(?:[^"\\]|\\.)*"|'[^']*'`

/** Only ASCII white space separates words, as in Go. */
const WORD = new RegExp(String.raw`${QUOTED}|[^\t\n\f\r ]+`, 'gs')
const IS_QUOTED = new RegExp(`^(?:${QUOTED})$`, 's')

/**
 * Matches one escape or run of plain text. Consecutive \u escapes match together, so a surrogate pair decodes
 * correctly.
 */
const PIECE = /(?:\\u[\da-fA-F]{4})+|\\U[\da-fA-F]{8}|\\x[\da-fA-F]{2}|\\[0-3][0-7]{2}|\\.|[^\\]+/gs
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\u0007',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '"': '"',
  '/': '/',
}

/** Splits a line into words. Quoted words keep their quotes. */
export function wordsOf(line: string): readonly string[] {
  return line.match(WORD) ?? []
}

/** Removes a word's quotes and decodes its escapes. */
export function unquote(word: string): Uint8Array {
  if (!/^["']/.test(word)) return utf8(word)
  if (!IS_QUOTED.test(word)) usage(`${word} is not a quoted string`)
  const inner = word.slice(1, -1)
  if (word.startsWith("'")) return utf8(inner)
  return concatBytes(
    (inner.match(PIECE) ?? []).map(
      (piece) => unescape(piece) ?? usage(`${word} is not a quoted string: it has ${piece}`),
    ),
  )
}

function unescape(piece: string): Uint8Array | undefined {
  if (!piece.startsWith('\\')) return utf8(piece)
  const [kind, digits] = [piece.charAt(1), piece.slice(2)]
  if (digits === '') return kind in ESCAPES ? utf8(ESCAPES[kind] ?? '') : undefined
  if (kind === 'x') return Uint8Array.of(Number.parseInt(digits, 16))
  if (kind !== 'u' && kind !== 'U') return Uint8Array.of(Number.parseInt(kind + digits, 8))
  const codes = digits.split('\\u').map((hex) => Number.parseInt(hex, 16))
  if (codes.some((code) => code > 0x10ffff)) return undefined
  const text = codes.map((code) => String.fromCodePoint(code)).join('')
  return isWellFormedText(text) ? utf8(text) : undefined
}
