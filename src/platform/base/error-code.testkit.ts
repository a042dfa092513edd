/** Test helper for calls that may fail with a `SkeinError`. */
import { SkeinError } from './index.ts'

/** Resolves with 'ok', or with the error code. */
export async function codeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call
    return 'ok'
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return error.code
  }
}
