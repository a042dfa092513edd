/** Reads the JSON of bucket policies and POST policies. */
import { strictText } from '../../platform/base/index.ts'

export type JsonObject = Readonly<Record<string, unknown>>

export const isJsonObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** A limit on nesting, so that no input overflows the stack of `JSON.stringify`. Policies need five levels. */
const MAX_DEPTH = 16

/**
 * Parses a JSON object. Returns undefined for anything else, and for duplicate member names: `JSON.parse` would drop
 * all but the last, and with them part of the policy.
 */
export function readJsonObject(bytes: Uint8Array): JsonObject | undefined {
  const source = strictText(bytes) ?? ''
  let value: unknown
  try {
    value = JSON.parse(source)
  } catch {
    return undefined
  }
  const { members, depth } = measure(source)
  if (!isJsonObject(value) || depth > MAX_DEPTH) return undefined
  return members === measure(JSON.stringify(value)).members ? value : undefined
}

/** Counts the object members and the deepest nesting of valid JSON. */
function measure(json: string): { readonly members: number; readonly depth: number } {
  let [members, depth, open] = [0, 0, 0]
  for (const character of json.replaceAll(/"(?:[^"\\]|\\.)*"/g, '')) {
    if (character === ':') members++
    else if (character === '{' || character === '[') depth = Math.max(depth, ++open)
    else if (character === '}' || character === ']') open--
  }
  return { members, depth }
}

/** Returns the first member of `object` that is not in `known`. */
export const unknownMember = (object: JsonObject, allowed: readonly string[]): string | undefined =>
  Object.keys(object).find((name) => !allowed.includes(name))
