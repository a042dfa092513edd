/** Parses a lease id on the command line. */
import { usage } from '../exit.ts'

/** A lease id is up to 16 hex digits, with or without 0x. Anything else throws a usage error. */
export function leaseIdOf(word: string): bigint {
  const [, digits] = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(word) ?? []
  if (digits === undefined) usage(`a lease id must be 1 to 16 hex digits, not ${JSON.stringify(word)}`)
  const id = BigInt.asIntN(64, BigInt(`0x${digits}`))
  return id === 0n ? usage('0 is not a valid lease id') : id
}
