/** Reads the events of clients from the text of a history, in each format. */
import { type Edn, nameOf, NIL } from './edn.ts'
import { ednItems } from './edn-reader.ts'
import {
  withOperationNames,
  type Event,
  type FileEvent,
  type Format,
  isEventType,
  isNemesis,
  UNNAMED,
} from './events.ts'
import { isJson, readJsonEvents } from './json-events.ts'
import { readLogEvents } from './log-events.ts'
import { HistoryParseError } from './parse-error.ts'

/** Jepsen's `:time` is in nanoseconds; ours is in milliseconds. */
const NS_PER_MS = 1e6

/** Streams events from text chunks of any size. Throws `HistoryParseError`. */
export function readEvents(chunks: Iterable<string>, format: Format): Generator<Event, void> {
  return withOperationNames(READERS[format](chunks))
}

const READERS: { readonly [Name in Format]: (chunks: Iterable<string>) => Generator<FileEvent, void> } = {
  edn: readJepsenEvents,
  'jepsen-log': readLogEvents,
  skein: (chunks) => readJsonEvents(chunks, 1),
}

/** Reads a Jepsen history in EDN or converted to JSON. Both keep Jepsen's semantics. */
function* readJepsenEvents(chunks: Iterable<string>): Generator<FileEvent, void> {
  const { beginning, all } = peek(chunks)
  yield* isJson(beginning) ? readJsonEvents(all, NS_PER_MS) : readEdnEvents(all)
}

/** Characters needed to distinguish JSON from EDN: enough for white space and the first key. */
const PEEKED = 1_000

function peek(chunks: Iterable<string>): { readonly beginning: string; readonly all: Iterable<string> } {
  const rest = chunks[Symbol.iterator]()
  let beginning = ''
  while (beginning.length < PEEKED) {
    const next = rest.next()
    if (next.done === true) break
    beginning += next.value
  }
  return { beginning, all: joined(beginning, rest) }
}

function* joined(beginning: string, rest: Iterator<string>): Generator<string, void> {
  try {
    yield beginning
    for (let next = rest.next(); next.done !== true; next = rest.next()) yield next.value
  } finally {
    // Close the underlying chunk iterator even if parsing stops early.
    rest.return?.()
  }
}

function* readEdnEvents(chunks: Iterable<string>): Generator<FileEvent, void> {
  for (const { value, line } of ednItems(chunks)) {
    const map = value.kind === 'tagged' ? value.value : value
    if (map.kind !== 'map') throw new HistoryParseError(line, 'an event is a map with :process, :type, :f and :value')
    const field = (name: string): Edn | undefined => map.entries.find(([key]) => nameOf(key) === name)?.[1]
    const client = field('process')
    const process = nameOf(client) ?? UNNAMED
    if (client?.kind === 'keyword' || isNemesis(process)) continue
    const type = nameOf(field('type'))
    if (!isEventType(type)) throw new HistoryParseError(line, ':type is not one of :invoke, :ok, :fail, :info')
    const time = field('time')
    const timeMs = time?.kind === 'number' ? Number(time.text) / NS_PER_MS : undefined
    yield { process, type, f: nameOf(field('f')), key: field('key'), value: field('value') ?? NIL, timeMs, line }
  }
}
