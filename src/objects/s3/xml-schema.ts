/**
 * Strict schema validation for XML bodies that select what to delete. A lenient parser would drop unknown conditions,
 * and so delete more than was asked.
 */
import type { S3Error } from './errors.ts'
import type { Element } from './xml.ts'

export type XmlSchema = {
  /** The children that each container may have. All other elements hold text only. */
  readonly children: Readonly<Record<string, readonly string[]>>
  /** The elements that may occur more than once in their container. */
  readonly repeated: readonly string[]
}

const malformed = (message: string): S3Error => ({ code: 'MalformedXML', message })

/** Returns the first schema violation, if any. */
export function schemaViolation({ name, text, children }: Element, shape: XmlSchema): S3Error | undefined {
  const allowed = shape.children[name]
  if (allowed === undefined) return children.length === 0 ? undefined : malformed(`${name} must contain only text.`)
  if (text.trim() !== '') return malformed(`${name} must contain only elements, not text.`)
  const seen = new Set<string>()
  for (const child of children) {
    if (!allowed.includes(child.name))
      return { code: 'NotImplemented', message: `${child.name} in ${name} is not supported, so it must be left out.` }
    if (seen.has(child.name)) return malformed(`${name} has more than one ${child.name}.`)
    if (!shape.repeated.includes(child.name)) seen.add(child.name)
    const found = schemaViolation(child, shape)
    if (found !== undefined) return found
  }
  return undefined
}
