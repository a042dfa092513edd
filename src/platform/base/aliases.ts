/** Renamed options. The old name keeps working without a warning, but must not contradict the new one. */
import { refuse, type FailureCode } from './failure.ts'

type Named<T> = readonly [name: string, value: T | undefined]

/** Returns the value given under either name. Throws `code` if both are given and their JSON differs. */
export function resolveAlias<T>(
  [name, value]: Named<T>,
  [oldName, oldValue]: Named<T>,
  code: FailureCode = 'invalid-request',
): T | undefined {
  const resolved = value ?? oldValue
  if (JSON.stringify(resolved) === JSON.stringify(oldValue ?? value)) return resolved
  return refuse(code, `${oldName} is the old name of ${name}, and their values differ`)
}
