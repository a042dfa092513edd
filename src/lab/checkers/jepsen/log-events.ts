/**
 * Reads the operations that Jepsen logs, among everything else that is in its log. The versions of Jepsen differ in
 * what comes before an operation; all of them write the process, the type, what was asked, the value and the error,
 * with tabs between.
 *
 *     INFO  jepsen.util - 3 :invoke :read nil
 *     INFO [2026-01-30 20:00:09,733] jepsen worker 3 - jepsen.util 3 :invoke :read nil
 *     2026-01-30 20:00:09,733{GMT} INFO [jepsen worker 3] jepsen.util: 3 :invoke :read nil
 *     3 :invoke :read nil
 *
 * The last one is `history.txt`, a file that Jepsen writes beside the log.
 */
import { type Edn, NIL } from './edn.ts'
import { ednForms } from './edn-reader.ts'
import { type FileEvent, isEventType } from './events.ts'
import { HistoryParseError } from './parse-error.ts'

/** Bounds memory if the input has no line feeds. */
const MAX_LINE = 64 * 1024 * 1024

/** The prefix of an operation line in Jepsen's oldest log format. */
const BEGINNING = 'INFO  jepsen.util'

/**
 * Matches an operation line. After the logger's name any white space may separate fields; without it only a tab does.
 */
const OPERATION = /(?:\bjepsen\.util(?:\s+-|:)?\s+(\d+|:\S+)\s+|^\s*(\d+|:\S+) *\t\s*):(\S+)(?:\s+:?(\S+)\s+(.*))?$/

/** Whether any line of the text is an operation in Jepsen's log format. */
export function hasLoggedOperation(text: string): boolean {
  return text.split('\n').some((line) => isEventType(OPERATION.exec(line.trimEnd())?.[3]))
}

/** Parses client events from a Jepsen log, skipping other lines. Throws `HistoryParseError`. */
export function* readLogEvents(chunks: Iterable<string>): Generator<FileEvent, void> {
  let line = 0
  for (const content of linesOf(chunks)) {
    line++
    const parts = OPERATION.exec(content)
    if (parts === null) {
      if (content !== '' && BEGINNING.startsWith(content))
        throw new HistoryParseError(line, 'an incomplete line: is the file truncated?')
      continue
    }
    const [, logged, bare, type, f, said] = parts
    const process = logged ?? bare ?? ''
    // Non-client processes, such as the nemesis, have names instead of numbers.
    if (process.startsWith(':')) continue
    if (!isEventType(type) || f === undefined || said === undefined)
      throw new HistoryParseError(line, 'not of the form PROCESS, :TYPE, :F, VALUE with white space between them')
    const value = type === 'fail' && f === 'cas' ? refusedValue(said, line) : valueOf(said, line)
    yield { process, type, f: f === 'nil' ? undefined : f, key: undefined, value, timeMs: undefined, line }
  }
}

function* linesOf(chunks: Iterable<string>): Generator<string, void> {
  let rest = ''
  let count = 0
  for (const chunk of chunks) {
    const text = rest + chunk
    let from = 0
    for (let end = text.indexOf('\n', rest.length); end >= 0; end = text.indexOf('\n', from)) {
      yield text.slice(from, text[end - 1] === '\r' ? end - 1 : end)
      count++
      from = end + 1
    }
    rest = text.slice(from)
    if (rest.length > MAX_LINE) throw new HistoryParseError(count + 1, `a line of more than ${MAX_LINE} characters`)
  }
  if (rest !== '') yield rest
}

/**
 * A failed compare-and-set without an error is a mismatch. With an error it proves nothing, so its value is dropped.
 */
function refusedValue(logged: string, line: number): Edn {
  const [value = '', ...error] = logged.split('\t')
  return error.join('').trim() === '' ? valueOf(value, line) : NIL
}

function valueOf(text: string, line: number): Edn {
  try {
    for (const { value } of ednForms([text])) return value
  } catch (thrown) {
    if (!(thrown instanceof HistoryParseError)) throw thrown
  }
  throw new HistoryParseError(line, `the value ${text} cannot be read`)
}
