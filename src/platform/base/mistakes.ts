/** Refusals of calls that would succeed with a wrong result, or without a part of what they were given. */
import { failure, refuse, SkeinError } from './failure.ts'

export type Mistake =
  | 'byte-order'
  | 'direct-write'
  | 'lost-update'
  | 'operation-dropped'
  | 'option-ignored'
  | 'plain-bounds'
  | 'prefix-overlap'
  | 'unguarded-query'
  | 'unknown-option'
  | 'value-incomplete'
  | 'wrong-time'

/** An `invalid-request` for a call that has had no effect. `message` must say what to write instead. */
export const mistake = (kind: Mistake, message: string): SkeinError =>
  new SkeinError(failure('invalid-request', message, { mistake: kind }))

export function refuseMistake(kind: Mistake, message: string): never {
  throw mistake(kind, message)
}

/** Never throws, even for a revoked proxy. */
export function isMistake(thrown: unknown): boolean {
  try {
    return thrown instanceof SkeinError && 'mistake' in thrown.details
  } catch {
    return false
  }
}

/** The manual of 0.11.0 passes `strict: true`, which asks for what Skein always does. */
export function checkStrictOption(strict: unknown): void {
  if ((strict ?? true) === true) return
  refuse(
    'invalid-request',
    'the option strict can only be true, because Skein always refuses the mistakes that it detects: remove the option',
    'To find those mistakes before the upgrade, run 0.11 with strict: true until it passes without warnings.',
  )
}
