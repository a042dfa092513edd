/**
 * Rendezvous hashing, which divides jobs among clients without coordination. Clients that disagree on whether another
 * client exists disagree only on that client's jobs.
 * Source: Thaler and Ravishankar, "A name-based mapping scheme for rendezvous" (1996).
 */
import { crc32, utf8 } from '../../../platform/base/index.ts'

/** Returns a predicate for the jobs assigned to the client with lease `own`. */
export function isAssignedTo(own: bigint, others: readonly bigint[]): (id: string) => boolean {
  const ownSeed = seedOf(own)
  const otherSeeds = others.map(seedOf)
  return (id) => {
    const job = crc32(utf8(id))
    const mine = mix(job, ownSeed)
    return otherSeeds.every((seed) => mix(job, seed) <= mine)
  }
}

function seedOf(lease: bigint): number {
  return crc32(utf8(String(lease)))
}

/** Mixes two numbers into a 32-bit hash with good avalanche. */
function mix(a: number, b: number): number {
  let mixed = Math.imul(a ^ b, 0x9e3779b1)
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b)
  return (mixed ^ (mixed >>> 13)) >>> 0
}
