/**
 * Keeps the stored fields that a schema strips, when a value is written back. In a rolling deploy they come from a newer
 * instance, which still needs them.
 */
import { documentText, EMPTY, equalBytes, refuseMistake, utf8 } from '../../platform/base/index.ts'
import type { Codec } from './codec.ts'
import { lacksFields } from './schema-round-trip.ts'

type JsonRecord = Readonly<Record<string, unknown>>

const isRecord = (value: unknown): value is JsonRecord =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Returns `next` with the unknown fields of `stored`. Throws `invalid-request` if any has no place in it. */
export function keepUnknownFields<T>(codec: Codec<T>, stored: Uint8Array, next: Uint8Array): Uint8Array {
  if (codec.name !== 'json') return next
  const known = attempt(() => codec.decode(stored))
  const before = attempt(() => JSON.parse(documentText(stored)) as unknown)
  if (!lacksFields(known, before)) return next
  const given: unknown = JSON.parse(documentText(next))
  const merged = withUnknown(given, known, before)
  const meaningOf = (bytes: Uint8Array): Uint8Array | undefined => attempt(() => codec.encode(codec.decode(bytes)))
  const meant = meaningOf(next) ?? refuseLoss()
  const isMeant = (value: unknown): boolean => equalBytes(meant, meaningOf(utf8(JSON.stringify(value))) ?? EMPTY)
  if (isMeant(merged)) return utf8(JSON.stringify(merged))
  const kept = isRecord(merged) && isRecord(given) ? withoutFormerNames(merged, given, isMeant) : merged
  return isMeant(kept) ? utf8(JSON.stringify(kept)) : refuseLoss()
}

/** A schema that also reads an older form would take a renamed field for the value. So it knows that field, and the edit replaces it. */
function withoutFormerNames(merged: JsonRecord, given: JsonRecord, isMeant: (value: unknown) => boolean): JsonRecord {
  const fields = Object.entries(merged)
  const own = fields.filter(([name]) => Object.hasOwn(given, name))
  const harmless = (others: typeof fields): typeof fields => {
    if (isMeant(Object.fromEntries([...others, ...own]))) return others
    if (others.length <= 1) return []
    const half = others.length >> 1
    return [...harmless(others.slice(0, half)), ...harmless(others.slice(half))]
  }
  if (!isMeant(Object.fromEntries(own))) return merged
  return Object.fromEntries([...harmless(fields.filter(([name]) => !Object.hasOwn(given, name))), ...own])
}

function refuseLoss(): never {
  return refuseMistake(
    'value-incomplete',
    'the write would drop stored fields that the schema strips, as those of an edited element of a list: let the schema pass them through, as z.looseObject does, or drop them with a view that has keepUnknownFields: false',
  )
}

/** `known` is what the schema has made of `stored`. */
function withUnknown(next: unknown, known: unknown, stored: unknown): unknown {
  if (!lacksFields(known, stored)) return next
  if (Array.isArray(next) && Array.isArray(known) && Array.isArray(stored) && known.length === stored.length)
    return listWithUnknown(next, known, stored)
  if (!isRecord(next) || !isRecord(known) || !isRecord(stored)) {
    if (JSON.stringify(next) === JSON.stringify(known)) return stored
    return refuseLoss()
  }
  const unknown = Object.entries(stored).filter(([name]) => !Object.hasOwn(known, name))
  const given = Object.entries(next).map(([name, value]) => [name, withUnknown(value, known[name], stored[name])])
  return Object.fromEntries([...unknown, ...given])
}

/** Only unchanged elements can be matched. A new one beside a missing one may be its edit, which would lose its fields. */
function listWithUnknown(next: unknown[], known: unknown[], stored: unknown[]): unknown[] {
  const positions = new Map<string, number[]>()
  for (let at = known.length - 1; at >= 0; at--) {
    const json = JSON.stringify(known[at])
    if (!positions.has(json)) positions.set(json, [])
    positions.get(json)?.push(at)
  }
  const matches = next.map((element) => positions.get(JSON.stringify(element))?.pop())
  const isAnyLost = [...positions.values()].flat().some((at) => lacksFields(known[at], stored[at]))
  if (isAnyLost && matches.includes(undefined)) refuseLoss()
  return matches.map((at, i) => (at === undefined ? next[i] : stored[at]))
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
