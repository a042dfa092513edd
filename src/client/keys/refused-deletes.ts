/** For calls that need not delete atomically, and so continue in batches on a nearly full disk. */
import { SkeinError } from '../../platform/base/index.ts'

/** How many keys would fit, if a delete was refused for its size and a smaller one can succeed. */
export function advisedKeysOf(error: unknown): number | undefined {
  const maxKeys = error instanceof SkeinError ? error.details['maxKeys'] : undefined
  return typeof maxKeys === 'number' && maxKeys > 0 ? maxKeys : undefined
}
