/** A job's priority as its rank in the queue index: 0 is the highest, 18 the lowest. */
import { documentText, latin1 } from '../../platform/base/index.ts'
import { storedValue } from './version-encoding.ts'

export const NO_PRIORITY = 9

/** Client-generated ids of jobs with a priority: `!0` is the highest, `~9` the lowest. */
const WITH_PRIORITY = /^[!~]\d{17}-[0-9a-f]{16}$/

export function rankInId(id: Uint8Array): number {
  const text = latin1(id)
  if (!WITH_PRIORITY.test(text)) return NO_PRIORITY
  const digit = Number(text[1])
  return text.startsWith('!') ? digit : NO_PRIORITY + digit
}

/** Reads the stored version of `about/ID`, which clients write and which is therefore untrusted. */
export function rankInMetadata(about: Uint8Array | undefined): number {
  if (about === undefined) return NO_PRIORITY
  try {
    const { priority } = JSON.parse(documentText(storedValue(about))) as { readonly priority?: unknown }
    const isValid = typeof priority === 'number' && Number.isInteger(priority) && Math.abs(priority) <= NO_PRIORITY
    return isValid ? NO_PRIORITY - priority : NO_PRIORITY
  } catch {
    return NO_PRIORITY
  }
}
