/** Decodes a stream of bytes, and names the line that is not in its encoding. */
import { refuseLine } from './rows.ts'

/** Far more than any record, so that a file without line ends cannot exhaust the memory. */
export const MAX_LINE_LENGTH: number = 16 * 1_048_576
const LINE_FEED = 0x0a

/** Yields pieces of any length, without a byte-order mark. */
export async function* decodedText(bytes: AsyncIterable<Uint8Array>, encoding: string): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding, { fatal: true })
  let line = 1
  const decode = (piece: Uint8Array | undefined): string => {
    let text: string | undefined
    try {
      text = decoder.decode(piece, { stream: piece !== undefined })
    } catch {
      // Refused below.
    }
    // UTF-16 without its mark, and most binary files, are valid UTF-8 with zero bytes.
    if (text !== undefined && !text.includes('\0')) return text
    const hint = 'Save the file as UTF-8, or name its encoding, as in --encoding windows-1252 or --encoding utf-16le.'
    return refuseLine(line, `this is no text in ${decoder.encoding}`, hint)
  }
  for await (const chunk of bytes) {
    let text = ''
    for (let from = 0; from < chunk.length;) {
      const to = chunk.indexOf(LINE_FEED, from) + 1 || chunk.length
      const piece = decode(chunk.subarray(from, to))
      if (piece.includes('\n')) line++
      text += piece
      from = to
    }
    yield text
  }
  yield decode(undefined)
}

/** Yields batches of whole lines. `readline` would also end a line at U+2028, which JSON does not escape. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<readonly string[]> {
  let [rest, count] = ['', 0]
  for await (const piece of pieces) {
    const lines = piece.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    count += lines.length
    yield lines
    if (rest.length > MAX_LINE_LENGTH) refuseLine(count + 1, 'it is too long for a record')
  }
  yield [rest]
}
