/** The codec for rate limit state. A value records its owning limit if its key could be ambiguous. */
import { text } from '../../platform/base/index.ts'
import { codecs, type Codec } from '../base/codec.ts'
import { Displaced } from './cas-updates.ts'
import { collisionError } from './name-collisions.ts'
import type { Usage } from './rate-limit-algorithms.ts'

/** Which rate limit owns a stored value: the limit's name or, under a fallback key, its name and the subject. */
export type Owner = string | readonly [name: string, subject: string]
type Owned = Usage & { readonly of?: Owner }

const JSON_USE = codecs.json<Owned | undefined>()

/** Parses rate limit state; undefined if the value is something else. */
export function readUsage(raw: Uint8Array): Owned | undefined {
  try {
    const use = JSON_USE.decode(raw)
    return typeof use?.atMs === 'number' && typeof use.used === 'number' ? use : undefined
  } catch {
    return undefined
  }
}

/** Whether stored rate limit state belongs to `owner`. State that records no owner is under an unambiguous key. */
export function isOwnedBy(use: Owned | undefined, owner: Owner | undefined): boolean {
  if (use === undefined) return false
  if (typeof owner !== 'object') return use.of === undefined || owner === undefined || use.of === owner
  return JSON.stringify(use.of) === JSON.stringify(owner)
}

/** The codec for one subject's rate limit state. Decoding throws `Displaced` if another limit owns the value. */
export function usageCodec(
  { name, subject }: { readonly name: string; readonly subject: string },
  owner: Owner | undefined,
): Codec<Usage> {
  return {
    // Each rate limit has its own codec name: cached values are keyed by it, and two limits can map to the same key.
    name: `rate limit ${JSON.stringify(owner ?? name)}`,
    encode: (use) => JSON_USE.encode(owner === undefined ? use : { ...use, of: owner }),
    decode(raw) {
      const use = readUsage(raw)
      if (use === undefined)
        throw collisionError(`the rate limit ${name} for ${subject}`, otherUser(raw, `${name}/${subject}`))
      if (!isOwnedBy(use, owner)) throw new Displaced()
      return use
    },
  }
}

function otherUser(raw: Uint8Array, key: string): string {
  return /^-?\d+$/.test(text(raw)) ? `the counter ${key}` : `the key ${key}, which has another value,`
}
