/**
 * Keeps the fields of a job that a worker's schema strips. In a rolling deploy they come from a newer producer, and the
 * next attempt may run on a worker that needs them.
 */
import { documentText, equalBytes, utf8, type Warn } from '../../../platform/base/index.ts'
import type { Codec } from '../../codec.ts'
import { lacksFields } from '../../schema-round-trip.ts'

const STRIPPED =
  'job.setValue drops fields that the queue’s schema does not know, and that cannot be kept, as within a list. Let the schema pass unknown fields through.'

type JsonRecord = Readonly<Record<string, unknown>>

const isRecord = (value: unknown): value is JsonRecord =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Returns `next` with the unknown fields of `stored`. Warns of those that have no place in it. */
export function keepUnknownFields<T>(codec: Codec<T>, stored: Uint8Array, next: Uint8Array, warn: Warn): Uint8Array {
  if (codec.name !== 'json') return next
  const known = attempt(() => codec.decode(stored))
  const before = attempt(() => JSON.parse(documentText(stored)) as unknown)
  if (!lacksFields(known, before)) return next
  const onLoss = (): void => warn('value-incomplete', STRIPPED)
  const merged = utf8(JSON.stringify(withUnknown(JSON.parse(documentText(next)), known, before, onLoss)))
  // A schema that also reads an older form would take a renamed field for the value.
  const [meant, actual] = [next, merged].map((bytes) => attempt(() => codec.encode(codec.decode(bytes))))
  if (meant !== undefined && actual !== undefined && equalBytes(meant, actual)) return merged
  onLoss()
  return next
}

/** `known` is what the schema has made of `stored`. */
function withUnknown(next: unknown, known: unknown, stored: unknown, onLoss: () => void): unknown {
  if (!lacksFields(known, stored)) return next
  if (!isRecord(next) || !isRecord(known) || !isRecord(stored)) {
    // The elements of a list can be matched only if the handler has left it alone.
    if (JSON.stringify(next) === JSON.stringify(known)) return stored
    onLoss()
    return next
  }
  const unknown = Object.entries(stored).filter(([name]) => !Object.hasOwn(known, name))
  const given = Object.entries(next).map(([name, value]) => [
    name,
    withUnknown(value, known[name], stored[name], onLoss),
  ])
  return Object.fromEntries([...unknown, ...given])
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
