/**
 * Finds operations that constrain nothing: failed ones and reads without a result. Conversion drops them, because other
 * checkers misread some.
 */
import { type Dialect, isMismatch } from './dialects.ts'
import type { ModelName } from './validate-responses.ts'
import type { Event } from './events.ts'
import { type Invocation, matchInvocation } from './operations.ts'

/**
 * Returns the history positions of the events of failed operations and reads without a result. Throws
 * `HistoryParseError`.
 */
export function noOpEvents(events: Iterable<Event>, dialect: Dialect, model: ModelName): ReadonlySet<number> {
  const silent = new Set<number>()
  const open = new Map<string, Invocation>()
  let at = 0
  for (const event of events) {
    const begun = matchInvocation(open, event, at, model)
    if (begun !== undefined && isNoOp(event, begun.event, dialect)) silent.add(begun.at).add(at)
    at++
  }
  for (const { event, at: invoked } of open.values()) if (isRead(event)) silent.add(invoked)
  return silent
}

function isNoOp(end: Event, begun: Event, dialect: Dialect): boolean {
  if (isRead(end)) return end.type !== 'ok' || (end.value.kind === 'nil' && dialect.readOfNil === 'unknown')
  return end.type === 'fail' && !(end.f === 'cas' && isMismatch(end.type, end.value, begun.value, dialect))
}

function isRead({ f }: Event): boolean {
  return f === 'read' || f === 'get'
}
