/** The error for a duplicate in a unique index, and the trailer that carries its details to Skein's client. */
import { excerpt, failure, fromBase64, text, toBase64, utf8, type Failure } from '../../platform/base/index.ts'

export const DUPLICATE_METADATA = 'skein-duplicate'

/** It names no value, which may be personal data. `otherKey` is absent for a user who may not read that record. */
export function uniqueViolation(field: string, key: string, otherKey: string | undefined): Failure {
  const other = otherKey === undefined ? 'another record' : excerpt(otherKey)
  const message = `cannot write ${excerpt(key)}: its ${field} must be unique, and equals that of ${other}`
  return failure('unique-violation', message, { field, key, ...(otherKey !== undefined && { otherKey }) })
}

export const withoutOtherKey = ({ details = {} }: Failure): Failure =>
  uniqueViolation(String(details['field']), String(details['key']), undefined)

export function encodeDuplicate({ details = {} }: Failure): string {
  const parts = [details['field'], details['key'], details['otherKey']].filter((part) => typeof part === 'string')
  return parts.map((part) => toBase64(utf8(part))).join('.')
}

export function decodeDuplicate(trailer: string | undefined): Failure | undefined {
  const [field, key, otherKey] = (trailer?.split('.') ?? []).map((part) => {
    const bytes = fromBase64(part)
    return bytes && text(bytes)
  })
  return field === undefined || key === undefined ? undefined : uniqueViolation(field, key, otherKey)
}
