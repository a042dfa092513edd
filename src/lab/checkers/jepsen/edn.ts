/**
 * EDN, the notation of Jepsen's, Knossos's and Elle's histories: its values, and how they are written.
 * Source: https://github.com/edn-format/edn.
 */
import { MAX_DEPTH, TOO_DEEP } from '../json-depth.ts'
import { HistoryParseError } from './parse-error.ts'

export type Edn =
  | { readonly kind: 'nil' }
  | { readonly kind: 'boolean'; readonly value: boolean }
  /** A number keeps its source text, without EDN's N or M suffix. */
  | { readonly kind: 'number'; readonly text: string }
  | { readonly kind: 'string' | 'keyword' | 'symbol' | 'character'; readonly text: string }
  | { readonly kind: 'vector' | 'list' | 'set'; readonly items: readonly Edn[] }
  | { readonly kind: 'map'; readonly entries: readonly (readonly [Edn, Edn])[] }
  | { readonly kind: 'tagged'; readonly tag: string; readonly value: Edn }

export const NIL: Edn = { kind: 'nil' }

/** Prints a value canonically: equal values give equal strings. */
export function printEdn(value: Edn): string {
  switch (value.kind) {
    case 'nil':
      return 'nil'
    case 'boolean':
      return String(value.value)
    case 'number':
    case 'symbol':
      return value.text
    case 'string':
      return JSON.stringify(value.text)
    case 'keyword':
      return `:${value.text}`
    case 'character':
      return `\\${value.text}`
    case 'vector':
    case 'list':
      return `[${value.items.map(printEdn).join(' ')}]`
    case 'set':
      return `#{${value.items.map(printEdn).sort().join(' ')}}`
    case 'map':
      return `{${value.entries
        .map(([key, one]) => `${printEdn(key)} ${printEdn(one)}`)
        .sort()
        .join(' ')}}`
    case 'tagged':
      return `#${value.tag} ${printEdn(value.value)}`
    default:
      return value satisfies never
  }
}

/** The text of an EDN keyword, symbol, string, character or number; undefined for other values. */
export function nameOf(value: Edn | undefined): string | undefined {
  if (value === undefined) return undefined
  return 'text' in value ? value.text : undefined
}

/**
 * Converts a JSON value to EDN; object keys become keywords. `depth` starts at 1, because the value is nested in a
 * history event. Throws `HistoryParseError`.
 */
export function ednOf(value: unknown, line: number, depth = 1): Edn {
  if (depth > MAX_DEPTH) throw new HistoryParseError(line, TOO_DEEP)
  if (value === null || value === undefined) return NIL
  if (typeof value === 'boolean') return { kind: 'boolean', value }
  if (typeof value === 'number') {
    // JSON.parse may have rounded two different numbers to the same one.
    if (Math.abs(value) > Number.MAX_SAFE_INTEGER)
      throw new HistoryParseError(
        line,
        `a number beyond ${Number.MAX_SAFE_INTEGER}, which JSON does not keep: write it as a string`,
      )
    return { kind: 'number', text: String(value) }
  }
  if (typeof value === 'string') return { kind: 'string', text: value }
  if (Array.isArray(value)) return { kind: 'vector', items: value.map((one) => ednOf(one, line, depth + 1)) }
  const entries = Object.entries(value as Record<string, unknown>)
  return {
    kind: 'map',
    entries: entries.map(([name, one]) => [{ kind: 'keyword', text: name }, ednOf(one, line, depth + 1)]),
  }
}
