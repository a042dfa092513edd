/** Decodes text that a person supplies in a file or a pipe. Windows tools write UTF-16, or UTF-8 with a byte-order mark. */

/** Detects the encoding by the byte-order mark, or else by the zero byte beside the first character. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (first === undefined || second === undefined) return 'utf-8'
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== 0) ? 'utf-16be' : 'utf-8'
}

/** Decodes a text file. Malformed sequences become U+FFFD, so a comment in a legacy encoding does no harm. */
export function fileText(bytes: Uint8Array): string {
  return decode(bytes, false)
}

/** Decodes a text file strictly. Returns undefined if it is malformed, or contains NUL, as misread UTF-32 does. */
export function strictFileText(bytes: Uint8Array): string | undefined {
  try {
    const text = decode(bytes, true)
    return text.includes('\0') ? undefined : text
  } catch {
    return undefined
  }
}

/** Concatenated files have a byte-order mark at the start of a later line too. */
function decode(bytes: Uint8Array, fatal: boolean): string {
  return new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes).replaceAll(/(?<=^|\n)\uFEFF+/g, '')
}
