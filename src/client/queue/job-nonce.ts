/**
 * A job's nonce: 128 bits that no other job has, and from which its steps' idempotency keys derive (STEP-10). It is fixed
 * by the push, so a job that a restore brings back has the same keys again, even if it had not begun.
 */
import { toHex, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { beginSha256 } from '../../protocol/wire/index.ts'
import type { Claim } from './claims.ts'
import type { Records } from './key-layout.ts'

type QueueName = Pick<Records, 'space' | 'name'>

const NONCE_BYTES = 16
const NONCE = /^[0-9a-f]{32}$/
/** A server's id is unique only with its time, since a restore repeats revisions. One with a priority is random. */
const UNIQUE_ID = /^(?:\d{16}-[0-9a-f]{16}-[0-9a-z]{1,10}|(?:p|[!~]\d)\d{16}-[0-9a-f]{16})$/

export const randomNonce = (random: World['random']): string => toHex(random.bytes(NONCE_BYTES))

export function derivedNonce(parts: readonly (string | number)[], value?: Uint8Array): string {
  const hasher = beginSha256({})
  hasher.update(utf8(JSON.stringify(parts)))
  if (value !== undefined) hasher.update(value)
  return toHex(hasher.digest().subarray(0, NONCE_BYTES))
}

/** Every client that fires this tick gives its job the same. */
export const tickNonce = ({ space, name }: QueueName, id: string): string => derivedNonce(['tick', space, name, id])

/** Undefined if a client before 0.11.0 has pushed the job with a custom id, or has given its id to another job. */
export function nonceOf({ space, name }: QueueName, { job, about }: Claim): string | undefined {
  const { nonce, pushedMs } = about?.value ?? {}
  if (typeof nonce === 'string' && NONCE.test(nonce)) return nonce
  // An older worker drops the nonce at a `continue` or a successor, but stores a push time, which a generated id needs not.
  if (pushedMs !== undefined || !UNIQUE_ID.test(job.key)) return undefined
  // Right after a restore, a server may also repeat its last logged time.
  return derivedNonce(['id', space, name, job.key], job.bytes)
}

/** For metadata that is about to get its first push time, after which the id no longer serves. */
export function nonceField(queue: QueueName, claim: Claim): { readonly nonce?: string } {
  const nonce = nonceOf(queue, claim)
  return nonce === undefined ? {} : { nonce }
}

/** That of a job which another producer has put behind this one. No two claims have the same lease, revision and time. */
export function followUpNonce({ space, name }: QueueName, { job, lease, token, sinceMs }: Claim): string {
  return derivedNonce(['follow-up', space, name, job.key, String(lease.id), token, sinceMs])
}

/** That of the job's next round or successor, which a restored job derives again. */
export function nextNonce(queue: QueueName, claim: Claim): string {
  return derivedNonce(['next', nonceOf(queue, claim) ?? followUpNonce(queue, claim)])
}
