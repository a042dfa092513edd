/** Formats a value as text, JSON or hex. JSON is re-indented without parsing, which would round 19-digit numbers. */
import { equalBytes, strictText, utf8 } from '../../src/platform/base/index.ts'

export type Format = 'text' | 'JSON' | 'hex'

/** Decodes the bytes as text. Undefined if they would not round-trip through a `<textarea>`. */
export function editableText(bytes: Uint8Array): string | undefined {
  const text = strictText(bytes)
  // A `<textarea>` normalises line endings.
  const isSame = text !== undefined && !/[\r\0]/.test(text) && equalBytes(utf8(text), bytes)
  return isSame ? text : undefined
}

/** Returns the formats that suit a value, best first. */
export function formatsOf(bytes: Uint8Array): readonly Format[] {
  const text = strictText(bytes)
  if (text === undefined) return ['hex']
  return isJson(text) ? ['JSON', 'text', 'hex'] : ['text', 'hex']
}

/** True for a JSON object or array. Scalars need no pretty-printing. */
function isJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

const tokensOf = (json: string): readonly string[] => json.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? []

/** Removes the white space of valid JSON. */
export const compactJson = (json: string): string => tokensOf(json).join('')

/** Pretty-prints valid JSON. */
export function prettyPrintJson(json: string): string {
  let depth = 0
  const line = (): string => `\n${'  '.repeat(depth)}`
  const parts = tokensOf(json)
  return parts
    .map((part, i) => {
      const isEmpty = /^[}\]]$/.test(part) && /^[{[]$/.test(parts[i - 1] ?? '')
      if (part === '{' || part === '[') {
        depth++
        return /^[}\]]$/.test(parts[i + 1] ?? '') ? part : part + line()
      }
      if (part === '}' || part === ']') {
        depth--
        return isEmpty ? part : line() + part
      }
      if (part === ',') return part + line()
      return part === ':' ? ': ' : part
    })
    .join('')
}

const ROW = 16

/** A hex dump with 16 bytes per row: offset, hex and ASCII. */
export function hexRows(bytes: Uint8Array): string {
  const rows: string[] = []
  for (let at = 0; at < bytes.length; at += ROW) {
    const row = [...bytes.subarray(at, at + ROW)]
    const digits = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
    const letters = row.map((byte) => (byte > 0x1f && byte < 0x7f ? String.fromCharCode(byte) : '·')).join('')
    rows.push(`${at.toString(16).padStart(6, '0')}  ${digits.padEnd(ROW * 3)} ${letters}`)
  }
  return rows.join('\n')
}
