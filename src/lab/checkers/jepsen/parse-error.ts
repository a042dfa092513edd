/** A parse error in a history. The streaming readers throw it, and `catchParseError` converts it to a `Result`. */
import { err, failure, ok, type Result } from '../../../platform/base/index.ts'

export class HistoryParseError extends Error {
  /** The 1-based line of the error in the history file. */
  readonly line: number
  readonly column: number | undefined
  constructor(line: number, message: string, column?: number) {
    super(message)
    this.line = line
    this.column = column
  }
}

/** Runs `act`, and turns a `HistoryParseError` into an `invalid-request` failure with line and column. */
export function catchParseError<T>(act: () => T): Result<T> {
  try {
    return ok(act())
  } catch (thrown) {
    if (!(thrown instanceof HistoryParseError)) throw thrown
    const { line, column, message } = thrown
    const place = column === undefined ? `line ${line}` : `line ${line}, column ${column}`
    return err(failure('invalid-request', `${place}: ${message}`, { line, ...(column !== undefined && { column }) }))
  }
}
