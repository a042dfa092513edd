/** Escapes control characters in untrusted text, so that printing it cannot affect the terminal. */

/** Escapes a control character in JSON syntax, including those that `JSON.stringify` leaves unchanged. */
function escaped(character: string): string {
  const short = JSON.stringify(character).slice(1, -1)
  return short === character ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : short
}

/** Escapes control characters except newlines and tabs. */
export function printable(text: string): string {
  return text.replaceAll(/(?![\n\t])\p{Cc}/gu, escaped)
}

/** Escapes control and bidi characters, including newlines, so that the text cannot forge or reorder a line. */
export function inOneLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, escaped)
}
