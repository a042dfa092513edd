/** Escapes untrusted keys and values for display: control and bidi characters as escapes, invalid UTF-8 as hex. */
import { strictText, toHex } from '../../src/platform/base/index.ts'

/** Matches invisible characters and those that affect how others are rendered. */
export const HIDDEN: RegExp = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}\p{Cs}]/gu

function escapeCharacter(character: string): string {
  const short = JSON.stringify(character).slice(1, -1)
  return short === character ? `\\u{${character.codePointAt(0)?.toString(16)}}` : short
}

/** Escapes invisible characters, including newlines. */
export function escapeText(text: string): string {
  return text.replaceAll(HIDDEN, escapeCharacter)
}

/** Escapes invisible characters except newlines and tabs. */
export function escapeLines(text: string): string {
  return text.replaceAll(HIDDEN, (character) => ('\n\t'.includes(character) ? character : escapeCharacter(character)))
}

/** Formats a key or short value as one line, in hex if it is not UTF-8. */
export function escapeBytes(bytes: Uint8Array): string {
  const text = strictText(bytes)
  return text === undefined ? `0x${toHex(bytes)}` : escapeText(text)
}

/** True if the bytes are printable UTF-8. */
export function isPlain(bytes: Uint8Array): boolean {
  const text = strictText(bytes)
  return text !== undefined && escapeText(text) === text
}

/** Natural sort order: `S2` before `S10`. */
export const byName: (one: string, other: string) => number = new Intl.Collator('en', { numeric: true }).compare
