/**
 * Converts a history between formats, preserving the verdict. Formats differ on reads of `nil`, failed compare-and-sets
 * and the initial value. Such events are translated, or rejected with their line number.
 */
import type { Result } from '../../../platform/base/index.ts'
import { DIALECTS, isMismatch } from './dialects.ts'
import type { ModelName } from './validate-responses.ts'
import { type Edn, nameOf, NIL, printEdn } from './edn.ts'
import { ednForms } from './edn-reader.ts'
import type { Event, Format } from './events.ts'
import { writerOf } from './event-writers.ts'
import { readEvents } from './read-events.ts'
import { type Invocation, matchInvocation } from './operations.ts'
import { noOpEvents } from './no-op-events.ts'
import { withKeys } from './independent-registers.ts'
import { catchParseError, HistoryParseError } from './parse-error.ts'

/** The formats and the model of a history's conversion. */
export type ConvertOptions = {
  readonly from: Format
  readonly to: Format
  /**
   * The model, such as `register`, that the history is checked against. Formats differ in semantics only for registers.
   */
  readonly model: ModelName
  /** A register's initial value, in EDN. The default depends on the source format. */
  readonly initial?: string
  /** Converts only the operations on this key, given by name or in EDN, into a single-register history. */
  readonly key?: string
  /**
   * The EDN value that stands for an empty register, since Knossos treats a `nil` read as unknown. Ignored if `to` is
   * `skein`.
   */
  readonly absent?: string
  /**
   * Drops the parts of responses that the target format cannot express. This may make an invalid history pass, never
   * the reverse.
   */
  readonly isWeaker?: boolean
}

/** What the conversion of a history wrote. */
export type Converted = {
  /** The number of events written to the converted history, one per line. */
  readonly events: number
  /** The number of responses that lost information because the target format cannot express it. */
  readonly weakened: number
}

/**
 * Converts a history. Calls `read` up to three times (filter, dry run, write), so a rejected history never reaches
 * `write`, which gets lines without line feeds. Drops nemesis events, indices, errors and operations that never
 * happened. Fails with `invalid-request` and the line number.
 */
export function convertHistory(
  read: () => Iterable<string>,
  options: ConvertOptions,
  write: (line: string) => void,
): Result<Converted> {
  const { model, from } = options
  const hasRegisters = model === 'register' || model === 'cas-register'
  const events = (): Iterable<Event> => (hasRegisters ? withKeys(readEvents(read(), from)) : readEvents(read(), from))
  return catchParseError(() => {
    const silent = hasRegisters || model === 'kv' ? noOpEvents(events(), DIALECTS[from], model) : new Set<number>()
    convert(events(), silent, options, () => {})
    return convert(events(), silent, options, write)
  })
}

function convert(
  events: Iterable<Event>,
  silent: ReadonlySet<number>,
  options: ConvertOptions,
  write: (line: string) => void,
): Converted {
  const lineOf = writerOf(options.to)
  const translation = translationOf(options)
  const open = new Map<string, Invocation>()
  const converted = { events: 0, weakened: 0 }
  let at = 0
  for (const event of events) {
    const begun = matchInvocation(open, event, at, options.model)
    if (silent.has(at++)) continue
    const { key } = event
    if (options.key !== undefined && nameOf(key) !== options.key && (key && printEdn(key)) !== options.key) continue
    const kept = options.key === undefined ? event : { ...event, key: undefined }
    for (const one of translation.eventsOf(kept, begun?.event)) {
      write(lineOf(one))
      converted.events++
    }
  }
  if (converted.events === 0) {
    const which = options.key === undefined ? 'in it' : `on ${options.key}`
    throw new HistoryParseError(
      1,
      `no operation ${which} says anything: each is a read without an answer or never took place`,
    )
  }
  return { ...converted, weakened: translation.weakened }
}

type Translation = {
  /** Translates one history event to the target format. For a completion, `begun` is its invocation. */
  eventsOf(event: Event, begun: Event | undefined): readonly Event[]
  readonly weakened: number
}

function translationOf(options: ConvertOptions): Translation {
  const { model } = options
  if (model === 'register' || model === 'cas-register') return translateRegisters(options)
  // Key-value histories lose their timestamps, because Porcupine skips lines that have one. Other models keep them: the
  // lease checker needs them.
  const eventsOf =
    model === 'kv'
      ? (event: Event, begun: Event | undefined) => [{ ...event, value: responseOf(event, begun), timeMs: undefined }]
      : (event: Event) => [event]
  return { eventsOf, weakened: 0 }
}

/** A read's result, or a write's argument, which Knossos expects the completion to echo. */
function responseOf(event: Event, begun: Event | undefined): Edn {
  return event.f === 'read' || event.f === 'get' ? event.value : requestOf(event, begun)
}

/**
 * An operation's argument. Throws `HistoryParseError` if only the completion has it: other checkers read it from the
 * invocation.
 */
function requestOf({ type, f, value }: Event, begun: Event | undefined): Edn {
  if (begun === undefined) return value
  if (begun.value.kind !== 'nil' || type !== 'ok' || value.kind === 'nil' || f === 'delete') return begun.value
  throw new HistoryParseError(
    begun.line,
    `this :${f} has its value only in its completion, but other checkers read it here`,
  )
}

const FALSE: Edn = { kind: 'boolean', value: false }

function translateRegisters({ from, to, initial, absent, isWeaker = false }: ConvertOptions): Translation {
  const [source, target] = [DIALECTS[from], DIALECTS[to]]
  const none = absent === undefined || to === 'skein' ? NIL : valueOf(absent)
  const begins = valueOf(initial ?? source.initial)
  const begunKeys = new Set<string>()
  let weakened = 0

  const weaken = (event: Event, why: string): Event => {
    if (!isWeaker) throw new HistoryParseError(event.line, why)
    weakened++
    return event
  }
  const renamed = (value: Edn): Edn => (value.kind === 'nil' ? none : value)

  const read = (event: Event): Event => {
    if (event.type !== 'ok' || event.value.kind !== 'nil') return event
    if (none !== NIL || target.readOfNil === 'absent') return { ...event, value: none }
    return weaken(event, 'a read found nothing, and :value nil says in EDN that the answer is not known')
  }
  const cas = (event: Event, begun: Event | undefined): Event => {
    const value = requestOf(event, begun)
    const asked = 'items' in value ? { ...event, value: { ...value, items: value.items.map(renamed) } } : event
    if (begun === undefined || !isMismatch(event.type, event.value, begun.value, source)) return asked
    if (to === 'skein') return { ...event, type: 'ok', value: FALSE }
    const refused: Event = { ...asked, type: 'fail' }
    if (target.failedCas === 'mismatch') return refused
    return weaken(refused, 'a :cas found another value, and one that fails never took place in EDN')
  }
  /** Only the `skein` format has delete. Elsewhere it becomes a write of the `absent` value. */
  const remove = (event: Event): Event => {
    if (to === 'skein') return event
    if (none === NIL)
      throw new HistoryParseError(
        event.line,
        `there is no :delete in ${to}, and no value was given that stands for an empty register`,
      )
    const written = { ...event, f: 'write', value: none }
    if (event.type !== 'ok' || event.value.kind !== 'boolean') return written
    return weaken(written, 'a :delete says whether there was something, and a :write does not')
  }
  const eventOf = (event: Event, begun: Event | undefined): Event => {
    if (event.f === 'read') return read(event)
    if (event.f === 'cas') return cas(event, begun)
    return event.f === 'delete' ? remove(event) : { ...event, value: renamed(responseOf(event, begun)) }
  }
  // Knossos's tests start at 0, but its CLI at nil. So a converted history first writes the initial value.
  const isTaken = printEdn(renamed(begins)) === target.initial && (to !== 'edn' || from === 'edn')
  return {
    get weakened() {
      return weakened
    },
    eventsOf(event, begun) {
      const converted = { ...eventOf(event, begun), timeMs: undefined }
      const key = event.key === undefined ? '' : printEdn(event.key)
      if (begunKeys.has(key)) return [converted]
      begunKeys.add(key)
      if (isTaken) return [converted]
      const first = { ...converted, f: 'write', value: renamed(begins) }
      return [{ ...first, type: 'invoke' }, { ...first, type: 'ok' }, converted]
    },
  }
}

function valueOf(text: string): Edn {
  const [form, ...more] = ednForms([text])
  if (form !== undefined && more.length === 0) return form.value
  throw new HistoryParseError(1, `${JSON.stringify(text)} is not an EDN value`)
}
