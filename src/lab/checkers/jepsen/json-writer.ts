/** Writes EDN values as JSON, rejecting any that would become indistinguishable. */
import { type Edn, printEdn } from './edn.ts'
import { HistoryParseError } from './parse-error.ts'

/**
 * Returns an EDN-to-JSON serializer, which throws `HistoryParseError` for inexpressible values. Keywords become strings
 * with a leading colon.
 */
export function createJsonWriter(): (value: Edn, line: number) => string {
  /** For each JSON string written with a leading colon, whether it came from an EDN keyword. */
  const colons = new Map<string, boolean>()
  const text = (content: string, isKeyword: boolean, line: number): string => {
    if (content.startsWith(':')) {
      const before = colons.get(content) ?? isKeyword
      if (before !== isKeyword)
        throw new HistoryParseError(
          line,
          `${content} is both a keyword and a string here, which JSON cannot tell apart`,
        )
      colons.set(content, isKeyword)
    }
    return JSON.stringify(content)
  }
  const write = (value: Edn, line: number): string => {
    switch (value.kind) {
      case 'nil':
        return 'null'
      case 'boolean':
        return String(value.value)
      case 'number':
        if (String(Number(value.text)) === value.text && Math.abs(Number(value.text)) <= Number.MAX_SAFE_INTEGER)
          return value.text
        throw new HistoryParseError(line, `JSON does not keep the number ${value.text} as it is`)
      case 'string':
        return text(value.text, false, line)
      case 'keyword':
        return text(`:${value.text}`, true, line)
      case 'vector':
      case 'list':
        return `[${value.items.map((item) => write(item, line)).join()}]`
      case 'map':
        return `{${value.entries.map(([name, one]) => `${nameOf(name, line)}:${write(one, line)}`).join()}}`
      case 'symbol':
      case 'character':
      case 'set':
      case 'tagged':
        throw new HistoryParseError(line, `JSON cannot express ${printEdn(value)}`)
      default:
        return value satisfies never
    }
  }
  return write
}

/** Object keys are read back as keywords, so only keywords may be written as keys. */
function nameOf(name: Edn, line: number): string {
  if (name.kind === 'keyword') return JSON.stringify(name.text)
  throw new HistoryParseError(line, `JSON has no map with the key ${printEdn(name)}`)
}
