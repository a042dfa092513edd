/** Decodes text that a person supplies in a file or a pipe: UTF-8, with or without a byte-order mark. */
import { documentText, fromHex } from './bytes.ts'
import { refuse } from './failure.ts'

const ICONV_HINT = 'Convert it, for example with: iconv -f ENCODING -t utf-8'

/** Windows PowerShell writes UTF-16. Without a byte-order mark it may be valid UTF-8, with a NUL beside each letter. */
export function refuseUtf16([first, second]: Uint8Array, name: string): void {
  const hasMark = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)
  const hasLetter = second !== undefined && (first === 0) !== (second === 0)
  if (hasMark || hasLetter) refuse('invalid-request', `${name} is UTF-16: save it as UTF-8`, ICONV_HINT)
}

/** Throws `invalid-request` for any other encoding, because a wrong guess would corrupt a password or key. */
export function fileText(bytes: Uint8Array, name: string): string {
  refuseUtf16(bytes, name)
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    return refuse('invalid-request', `${name} is not UTF-8: save it as UTF-8`, ICONV_HINT)
  }
}

/** Invisible characters that web pages and chat programs add to what is copied from them. */
const ZERO_WIDTH = /[\u200B-\u200F\u2060\uFEFF\u00AD]/g

/** Undoes what copying through a browser or a word processor does to ASCII text: special spaces and curly quotes. */
export function plainText(text: string): string {
  return text
    .replaceAll(ZERO_WIDTH, '')
    .replaceAll(/\p{Zs}/gu, ' ')
    .replaceAll(/[“”„]/g, '"')
    .replaceAll(/[‘’]/g, "'")
    .replaceAll(/\r+\n|\r/g, '\n')
}

/** Removes one pair of quotes around a value. A shell would, but `docker run --env-file` and INI files keep them. */
export function unquoted(text: string): string {
  return /^(["'])(.*)\1$/s.exec(text)?.[2] ?? text
}

/** Parses a JSON file, or returns undefined. Throws as `fileText` does. */
export function jsonOfFile(bytes: Uint8Array, name: string): unknown {
  const text = fileText(bytes, name)
  try {
    return JSON.parse(text)
  } catch {
    // The caller reports it, without the parser's message, which would quote a secret.
    return undefined
  }
}

/** Reads a 32-byte key in hex digits, as `skein keygen` writes it, with any white space. Undefined if it is not one. */
export function hexKeyOfFile(bytes: Uint8Array): Uint8Array | undefined {
  const digits = unquoted(plainText(documentText(bytes)).replaceAll(/\s/g, ''))
  const hex = /^(?:0x)?([0-9a-f]{64})$/i.exec(digits)?.[1]
  return hex === undefined ? undefined : fromHex(hex)
}
