/**
 * Lists the CRDT values of an available space. There is no list API, so this uses a watch that closes after the
 * existing values.
 */
import { failure, SkeinError } from '../../src/platform/base/index.ts'
import { type AvailableChange, type AvailableSpace, codecs } from '../../src/client/index.ts'
import { byName } from './escape.ts'

/** A CRDT value as one replica has it. For a set, `values` are the elements. */
export type Value = { readonly name: string; readonly map?: string } & (
  | { readonly type: 'register' | 'set'; readonly values: readonly Uint8Array[] }
  | { readonly type: 'counter'; readonly sum: string }
)
export type ValueList = { readonly values: readonly Value[]; readonly more: boolean }

/** Timeout for the listing, because a watch would retry for ever. */
const TIMEOUT_MS = 5_000

export async function listValues(
  space: AvailableSpace,
  { prefix, most }: { readonly prefix: Uint8Array; readonly most: number },
  signal: AbortSignal,
): Promise<ValueList> {
  const late = AbortSignal.timeout(TIMEOUT_MS)
  const watch = space.watch({
    existing: true,
    once: true,
    codec: codecs.bytes,
    signal: AbortSignal.any([signal, late]),
    ...(prefix.length > 0 && { prefix }),
  })
  const found = new Map<string, Value>()
  let seen = 0
  try {
    for await (const change of watch) {
      if (seen === most) return { values: inOrder(found), more: true }
      seen++
      add(found, change)
    }
  } catch (error) {
    if (late.aborted && !signal.aborted)
      throw new SkeinError(failure('timed-out', 'no replica of the space has answered'))
    throw error
  } finally {
    watch.close()
  }
  return { values: inOrder(found), more: false }
}

function inOrder(found: ReadonlyMap<string, Value>): readonly Value[] {
  return [...found.values()].toSorted((one, other) => byName(one.name, other.name))
}

function add(found: Map<string, Value>, change: AvailableChange<Uint8Array>): void {
  if (change.type === 'reset') return found.clear()
  const { type, name, map } = change
  const id = JSON.stringify([type, map, name])
  const place = { name, ...(map !== undefined && { map }) }
  if (change.type === 'counter') {
    if (change.value !== undefined)
      found.set(id, { type: 'counter', ...place, sum: String(change.exact ?? change.value) })
  } else if (change.type === 'register') {
    if (change.values.length > 0) found.set(id, { type: 'register', ...place, values: change.values })
  } else if (change.has) {
    const known = found.get(id)
    const values = known?.type === 'set' ? (known.values as Uint8Array[]) : []
    values.push(change.element)
    found.set(id, { type: 'set', ...place, values })
  }
}
