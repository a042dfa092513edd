/** Reads JSON events: one per line, concatenated, or in an array. */
import { ednOf } from './edn.ts'
import { type FileEvent, isEventType, isNemesis, UNNAMED } from './events.ts'
import { jsonObjects } from './json-objects.ts'
import { HistoryParseError } from './parse-error.ts'

/**
 * Matches an object whose first key is followed by a colon and a JSON value. In EDN that colon would start a keyword.
 */
const JSON_BEGINNING = /^\s*(?:\[\s*)?\{\s*"(?:[^"\\]|\\.)*"\s*:\s*(?:["\d[{-]|true\b|false\b|null\b)/

export function isJson(beginning: string): boolean {
  return JSON_BEGINNING.test(beginning)
}

/**
 * Parses JSON history events. `timesPerMs` is the number of units of their `time` field per millisecond. Throws
 * `HistoryParseError`.
 */
export function* readJsonEvents(chunks: Iterable<string>, timesPerMs: number): Generator<FileEvent, void> {
  for (const { text, line } of jsonObjects(chunks)) {
    const fields = fieldsOf(text, line)
    const { process, key, value, time } = fields
    if (process !== undefined && process !== null && typeof process !== 'number' && typeof process !== 'string')
      throw new HistoryParseError(line, '"process" is neither a number nor a string')
    const client = String(process ?? UNNAMED)
    if (isNemesis(client)) continue
    const type = nameOf(fields['type'])
    if (!isEventType(type)) throw new HistoryParseError(line, whyNoEvent(fields))
    yield {
      process: client,
      type,
      f: nameOf(fields['f']),
      key: key === undefined ? undefined : ednOf(key, line),
      value: ednOf(value, line),
      timeMs: typeof time === 'number' ? time / timesPerMs : undefined,
      line,
    }
  }
}

function fieldsOf(text: string, line: number): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(text) as Record<string, unknown>
  } catch (thrown) {
    throw new HistoryParseError(line, `not JSON: ${thrown instanceof Error ? thrown.message : String(thrown)}`)
  }
}

/** Strips the leading colon that some tools keep when they write EDN keywords as JSON, as in ":invoke". */
function nameOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value.replace(/^:(?=.)/, '') : undefined
}

function whyNoEvent(fields: Readonly<Record<string, unknown>>): string {
  const list = Object.keys(fields).find((name) => Array.isArray(fields[name]))
  if (fields['type'] === undefined && list !== undefined)
    return `an object without "type" is not an event: if ${JSON.stringify(list)} has the events, write only these to the file`
  return ':type is not one of :invoke, :ok, :fail, :info'
}
