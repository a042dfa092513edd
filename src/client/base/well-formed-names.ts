/**
 * Rejects writes under names with lone surrogates, such as a truncated emoji. UTF-8 turns those into U+FFFD, so
 * different names would map to one key. Existing data under such names can still be read and deleted.
 */
import { failure, isWellFormedText, SkeinError } from '../../platform/base/index.ts'
import { toBytes, type Bytes } from './bytes.ts'

/** Encodes a name for a write. Throws `invalid-request`, labelling the name as `what`, if it has a lone surrogate. */
export function encodeWritableName(what: string, name: unknown): Uint8Array {
  const problem = problemOf(what, name)
  if (problem !== undefined) throw problem
  return toBytes(what, name)
}

function problemOf(what: string, name: unknown): SkeinError | undefined {
  if (typeof name !== 'string' || isWellFormedText(name)) return undefined
  const message = `${what} ${JSON.stringify(name)} has a lone surrogate, such as half of an emoji: UTF-8 cannot encode it`
  const hint = 'Slice strings by code point, as in Array.from(text).slice(0, 20).join("").'
  return new SkeinError({ ...failure('invalid-request', message), hint })
}

/** Wraps an object so that its methods listed in `writes` reject if any of `names` has a lone surrogate. */
export function rejectWritesIfMalformed<T extends object>(
  names: readonly Bytes[],
  target: T,
  writes: readonly (keyof T)[],
): T {
  const [problem] = names.flatMap((name) => problemOf('the name', name) ?? [])
  if (problem === undefined) return target
  const rejecting = writes.map((write) => [write, async (): Promise<never> => Promise.reject(problem)])
  return { ...target, ...(Object.fromEntries(rejecting) as Partial<T>) }
}
