/**
 * Chooses the key for a rate limit's per-subject state. The primary key `LIMIT/SUBJECT` is ambiguous (`a` + `b/c` and
 * `a/b` + `c`), so such values record their owner, and a limit that finds the key taken uses a fallback key while that
 * exists. Different limits thus never interfere, and older clients, which know only the primary key, share the count.
 */
import { concatBytes, utf8 } from '../../platform/base/index.ts'
import { codecs, type Codec } from '../base/codec.ts'
import type { Entry } from '../keys/entry.ts'
import { when, type Comparison } from '../keys/transaction.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'
import { isOwnedBy, readUsage, usageCodec, type Owner } from './rate-limit-codec.ts'
import { collisionError } from './name-collisions.ts'
import type { Usage } from './rate-limit-algorithms.ts'

export type LimitKey = {
  readonly key: Uint8Array
  readonly codec: Codec<Usage>
  /** Transaction compares that must hold for the rate limit's key to be created. */
  readonly onlyIf: readonly Comparison[]
}

/**
 * A marker before the subject in a rate limit's fallback key. Subjects that contain it always use their fallback key,
 * so that a crafted subject cannot occupy another limit's.
 */
const OWN = '\u0001'

type Subject = { readonly name: string; readonly nameBytes: Uint8Array; readonly subject: string }

/** A rate limit's primary key for a subject: `LIMIT/SUBJECT`. */
function sharedKey({ nameBytes, subject }: Subject): Uint8Array {
  return concatBytes([nameBytes, utf8(`/${subject}`)])
}

function ownKey({ nameBytes, subject }: Subject): Uint8Array {
  return concatBytes([nameBytes, utf8(`/${OWN}${subject}`)])
}

/** Whether `LIMIT/SUBJECT` could also be the key of a different rate limit and subject. */
function isAmbiguous({ name, subject }: Subject): boolean {
  return name.includes('/') || subject.includes('/') || subject.includes(OWN)
}

function ownKeyOf(subject: Subject): Omit<LimitKey, 'onlyIf'> {
  return { key: ownKey(subject), codec: usageCodec(subject, [subject.name, subject.subject]) }
}

/** The key to try first for a subject's usage. It must not be created while the subject's fallback key exists. */
export function primaryKey(subject: Subject): LimitKey {
  if (subject.subject.includes(OWN)) return { ...ownKeyOf(subject), onlyIf: [] }
  const key = sharedKey(subject)
  const owner = isAmbiguous(subject) ? subject.name : undefined
  const onlyIf = owner === undefined ? [] : [when(codecs.bytes, ownKey(subject)).missing()]
  return { key, codec: usageCodec(subject, owner), onlyIf }
}

/** After a key collision, reads a subject's primary and fallback keys and picks one. Rejects if both are taken. */
export async function resolveKey(client: StoreCalls, subject: Subject): Promise<LimitKey> {
  const [shared, own] = [sharedKey(subject), ownKey(subject)]
  const owner: Owner = [subject.name, subject.subject]
  const [taken, existing] = await client.with({ codec: codecs.bytes }).getMany([shared, own])
  const ownLimitKey = ownKeyOf(subject)
  // Do not recreate the fallback key after it expires: the primary key may be free by then.
  if (existing !== undefined && isOwnedBy(readUsage(existing.bytes), owner))
    return { ...ownLimitKey, onlyIf: [when(codecs.bytes, own).exists()] }
  const isUnchanged = (key: Uint8Array, found: Entry<Uint8Array> | undefined): Comparison =>
    when(codecs.bytes, key).createRevision.equals(found?.createRevision ?? 0)
  if (taken === undefined || isOwnedBy(readUsage(taken.bytes), subject.name))
    return { ...primaryKey(subject), onlyIf: [isUnchanged(own, existing)] }
  if (existing === undefined) return { ...ownLimitKey, onlyIf: [isUnchanged(shared, taken)] }
  const [first, second] = [taken, existing].map(({ key }) => `the key ${key}`)
  throw collisionError(`the rate limit ${subject.name} for ${subject.subject}`, `${first} and ${second}`)
}

/** Deletes a subject's rate limit state, but no colliding key that another limit owns. */
export async function deleteUsage(client: StoreCalls, subject: Subject, options?: CallOptions): Promise<void> {
  if (!isAmbiguous(subject)) return void (await client.delete(sharedKey(subject), options))
  const view = client.with({ codec: codecs.bytes })
  const limitKeys: readonly (readonly [Uint8Array, Owner])[] = [
    [sharedKey(subject), subject.name],
    [ownKey(subject), [subject.name, subject.subject]],
  ]
  for (const [key, owner] of limitKeys) {
    const found = await view.get(key, options)
    if (found === undefined || !isOwnedBy(readUsage(found.bytes), owner)) continue
    const isSame = view.when(key).createRevision.equals(found.createRevision)
    await client.txn().if(isSame).do(view.op.delete(key)).commit(options)
  }
  return undefined
}
