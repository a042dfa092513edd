/** Warnings about application code, which may run thousands of times a second, and their refusal under `strict`. */
import { failure, SkeinError, type FailureCode } from './failure.ts'
import type { MistakeCode, WarningCode } from './warning-meanings.ts'

/** Reports to the application a problem that cannot be returned as the error of any call. */
export type Warn = ((code: WarningCode | FailureCode, message: string) => void) & {
  /** Whether the application has asked for `strict`. */
  readonly isStrict?: boolean | undefined
}

/** Maximum number of distinct warning messages counted for throttling. Further ones share a counter. */
const MAX_TRACKED_MESSAGES = 100

/** Emits a warning only on its 1st, 2nd, 4th, 8th, … occurrence. */
export function throttleWarnings(warn: Warn | undefined): Warn {
  const counts = new Map<string, number>()
  return withStrictness(warn?.isStrict, (code, message) => {
    const known = counts.has(message) || counts.size < MAX_TRACKED_MESSAGES ? message : ''
    const count = (counts.get(known) ?? 0) + 1
    counts.set(known, count)
    if (Number.isInteger(Math.log2(count))) warn?.(code, count === 1 ? message : `${message} (${count} times)`)
  })
}

export const withStrictness = (isStrict: boolean | undefined, warn: Warn | undefined): Warn =>
  Object.assign((...warning: Parameters<Warn>) => warn?.(...warning), { isStrict })

export const mistake = (code: MistakeCode, message: string): SkeinError =>
  new SkeinError({
    ...failure('invalid-request', message, { warning: code }),
    hint: `The option strict refuses this. See: skein explain ${code}`,
  })

/** Never throws, even for a revoked proxy. */
export function isMistake(thrown: unknown): boolean {
  try {
    return thrown instanceof SkeinError && 'warning' in thrown.details
  } catch {
    return false
  }
}

/** Warns, or throws `invalid-request` under `strict`. Call it only before the call has any effect. */
export function reportMistake(warn: Warn | undefined, code: MistakeCode, message: string): void {
  if (warn?.isStrict === true) throw mistake(code, message)
  warn?.(code, message)
}
