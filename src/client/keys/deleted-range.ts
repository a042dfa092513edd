/**
 * Validates the range of a deletion. Elsewhere an unknown option is ignored with a warning; here a misspelt or
 * undefined bound would delete more than the caller meant, so it is an error.
 */
import { refuse } from '../../platform/base/index.ts'
import type { Interval } from '../base/bytes.ts'

/** Options that callers put into the range by mistake, and that do not change what is deleted. */
const HARMLESS: ReadonlySet<string> = new Set(['timeoutMs', 'signal', 'previous', 'prevKv'])

function reject(message: string): never {
  refuse('invalid-request', `nothing was deleted: ${message}`)
}

/** Throws `invalid-request` unless `range` is an object with no other conditions than `bounds`. */
export function checkDeletedRange(range: unknown, bounds: readonly string[]): void {
  if (Object.prototype.toString.call(range) !== '[object Object]')
    reject(`the range must be an object with ${bounds.join(', ')}`)
  const given = Object.entries(range as object).filter(([name]) => !HARMLESS.has(name))
  const unknown = given.find(([name, value]) => value !== undefined && !bounds.includes(name))
  if (unknown !== undefined) reject(`the range has an unknown field ${unknown[0]}; its fields are ${bounds.join(', ')}`)
  if (given.length > 0 && given.every(([, value]) => value === undefined))
    reject(`${given.map(([name]) => name).join(' and ')} of the range must not be undefined`)
}

/** The keys that `deleteRange` of a view deletes. */
export function deletedInterval<Range extends { readonly to?: unknown }>(
  intervalOf: (range: Range) => Interval,
  range: Range,
): Interval {
  checkDeletedRange(range, ['prefix', 'from', 'to'])
  const interval = intervalOf(range)
  // Reject a range end of "" or "\0": etcd reads these as "single key" and "no upper bound", not as an empty range.
  if (range.to !== undefined && interval.rangeEnd.length <= 1 && !interval.rangeEnd[0])
    reject('the end of the range is empty or a zero byte; leave it out to delete up to the last key')
  return interval
}
