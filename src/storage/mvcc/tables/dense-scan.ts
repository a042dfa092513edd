/**
 * The adaptive choice between a scan and an index, for a query that reads all its matches in any order. An index costs an
 * entry and a seek for each record, which is about twice a scan's step. There are no statistics, and a sample could mislead,
 * so the scan runs only while it has paid off so far, and the index gives the rest.
 */
import { latin1 } from '../../../platform/base/index.ts'
import { successor } from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { storedKey } from '../version-encoding.ts'
import { visitKeys, type SlicedSource } from './tenants.ts'

/** A `hit` is a record that the index would have led to. */
export type ScanVerdict = 'hit' | 'miss' | 'stop'

/** How far the misses may exceed the hits. A selective query wastes so many reads. */
const MAX_EXCESS_MISSES = 8

/** Returns the last key that it has visited, or undefined if none is left to the index. */
export function* scanWhileDense(
  source: SlicedSource,
  prefix: string,
  visit: (stored: Uint8Array) => ScanVerdict,
): Work<string | undefined> {
  let excessMisses = 0
  let lastKey: string | undefined
  yield* visitKeys(source, { from: prefix, to: successor(prefix) }, false, (stored) => {
    const verdict = visit(stored)
    excessMisses += verdict === 'miss' ? 1 : -1
    if (excessMisses === MAX_EXCESS_MISSES) lastKey = latin1(storedKey(stored))
    return verdict !== 'stop' && lastKey === undefined
  })
  return lastKey
}
