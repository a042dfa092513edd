/** Splits streamed JSON into top-level objects. It only finds their boundaries; `JSON.parse` validates them. */
import { HistoryParseError } from './parse-error.ts'

/** Bounds memory if the input never closes an object. */
const MAX_OBJECT = 64 * 1024 * 1024

/** The text of an object, and the line on which it begins, from 1. */
export type JsonObject = { readonly text: string; readonly line: number }

const [QUOTE, BACKSLASH, LINE_FEED] = [34, 92, 10]
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [91, 93, 123, 125]

/**
 * Yields top-level JSON objects, which may be in an array, with or without commas between them. Throws
 * `HistoryParseError`.
 */
export function* jsonObjects(chunks: Iterable<string>): Generator<JsonObject, void> {
  let line = 1
  let arrayLine: number | undefined
  /** The current object's nesting depth, first line, and text from earlier chunks. */
  let depth = 0
  let objectLine = 1
  let kept = ''
  let isInText = false
  let isEscaped = false
  for (const chunk of chunks) {
    let from = 0
    for (let at = 0; at < chunk.length; at++) {
      const code = chunk.charCodeAt(at)
      if (code === LINE_FEED) {
        if (isInText) throw new HistoryParseError(line, 'not JSON: an unterminated string')
        line++
      } else if (isInText) {
        if (isEscaped) isEscaped = false
        else if (code === BACKSLASH) isEscaped = true
        else if (code === QUOTE) isInText = false
      } else if (depth > 0) {
        if (code === QUOTE) isInText = true
        else if (code === OPEN_OBJECT || code === OPEN_ARRAY) depth++
        else if ((code === CLOSE_OBJECT || code === CLOSE_ARRAY) && --depth === 0) {
          yield { text: kept + chunk.slice(from, at + 1), line: objectLine }
          kept = ''
        }
      } else if (code === OPEN_OBJECT) {
        depth = 1
        from = at
        objectLine = line
      } else if (code === OPEN_ARRAY && arrayLine === undefined) arrayLine = line
      else if (code === CLOSE_ARRAY && arrayLine !== undefined) arrayLine = undefined
      else if (!isBetween(code))
        throw new HistoryParseError(line, 'an event is an object with "process", "type", "f" and "value"')
    }
    if (depth > 0) kept += chunk.slice(from)
    if (kept.length > MAX_OBJECT)
      throw new HistoryParseError(objectLine, `an event of more than ${MAX_OBJECT} characters`)
  }
  if (depth > 0) throw unclosed('{', objectLine)
  if (arrayLine !== undefined) throw unclosed('[', arrayLine)
}

function unclosed(opening: string, line: number): HistoryParseError {
  return new HistoryParseError(line, `not JSON: what ${opening} opens here is never closed: is the file truncated?`)
}

/** White space, a comma, or a byte-order mark, which is in the middle if two files were joined. */
function isBetween(code: number): boolean {
  return code === 32 || code === 44 || (code >= 9 && code <= 13) || code === 0xfeff
}
