/** Pairs a history's invocation and completion events into operations. A process runs one operation at a time. */
import { validateResponse, type ModelName } from './validate-responses.ts'
import { type Edn, NIL, printEdn } from './edn.ts'
import type { Event, EventType } from './events.ts'
import { HistoryParseError } from './parse-error.ts'

/** An operation as it was recorded. `invoked` and `completed` are positions of events in the file. */
export type Recorded = {
  readonly process: string
  readonly f: string
  readonly key: Edn | undefined
  /** The `:value` of the invocation event. */
  readonly request: Edn
  /**
   * The completion's type. `info` means indeterminate, also at end of file: the operation may take effect at any time,
   * or never.
   */
  readonly end: Exclude<EventType, 'invoke'>
  /** The `:value` of the completion event, or nil if there is none. */
  readonly response: Edn
  readonly invoked: number
  /** The completion event's position in the history; Infinity if the outcome is unknown. */
  readonly completed: number
  /**
   * The operation's timestamps. Both are undefined if the history has none, and `endedMs` also if the operation never
   * completed.
   */
  readonly invokedMs: number | undefined
  readonly endedMs: number | undefined
  /** The 1-based lines of the operation's invocation and completion in the history file. */
  readonly line: number
  readonly endLine: number
}

/** The line numbers of an invocation and its completion. */
export type CallLines = Pick<Recorded, 'line' | 'endLine'>

/** An operation's arguments. Some tools record them only on completion, so they are unknown after an error. */
export function argumentsOf({ request: asked, response: said, end }: Recorded): Edn {
  return asked.kind === 'nil' && end === 'ok' ? said : asked
}

/** An invocation event, and its position in the history. */
export type Invocation = { readonly event: Event; readonly at: number }

/** Yields operations in order of completion, unfinished ones last. Throws `HistoryParseError`. */
export function* pairEvents(events: Iterable<Event>, model: ModelName): Generator<Recorded, void> {
  const open = new Map<string, Invocation>()
  let at = 0
  for (const event of events) {
    const begun = matchInvocation(open, event, at, model)
    if (begun !== undefined && event.type !== 'invoke') yield operation(begun, event.type, event, at)
    at++
  }
  for (const begun of open.values()) yield operation(begun, 'info', begun.event, at - 1)
}

/**
 * Tracks each process's open operation. Returns the invocation that `event` completes, if any. Throws `HistoryParseError` on a
 * mismatch.
 */
export function matchInvocation(
  open: Map<string, Invocation>,
  event: Event,
  at: number,
  model: ModelName,
): Invocation | undefined {
  const { process, type, f, line } = event
  const begun = open.get(process)
  if (type === 'invoke') {
    if (begun !== undefined)
      throw new HistoryParseError(
        line,
        `process ${process} invokes while its operation of line ${begun.event.line} has not completed`,
      )
    open.set(process, { event, at })
    return undefined
  }
  if (begun === undefined)
    throw new HistoryParseError(line, `process ${process} completes an operation that it did not invoke`)
  if (begun.event.f !== f)
    throw new HistoryParseError(line, `process ${process} completes :${f}, but it invoked :${begun.event.f}`)
  const [from, to] = [begun.event.key, event.key].map((key) => (key === undefined ? undefined : printEdn(key)))
  // Many tools record an operation's key only at invocation, and a failed completion may name any key.
  if (type === 'ok' && to !== undefined && to !== from) {
    const where = from === undefined ? 'without a key' : `on key ${from}`
    throw new HistoryParseError(line, `process ${process} completes :${f} on key ${to}, but it invoked that ${where}`)
  }
  if (type === 'ok') validateResponse(model, begun.event, event)
  open.delete(process)
  return begun
}

function operation({ event, at: invoked }: Invocation, end: Recorded['end'], last: Event, at: number): Recorded {
  return {
    process: event.process,
    f: event.f,
    key: event.key,
    request: event.value,
    end,
    response: last === event ? NIL : last.value,
    invoked,
    completed: end === 'info' ? Number.POSITIVE_INFINITY : at,
    invokedMs: event.timeMs,
    endedMs: last === event ? undefined : last.timeMs,
    line: event.line,
    endLine: last.line,
  }
}
