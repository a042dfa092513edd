/**
 * Lets a restart leave `identity.json` alone, because tools such as nodemon restart an application whenever a JSON file
 * changes. The identity file then holds the end of a reserved range of incarnations, and the file `incarnation` the one
 * in use. A version that knows only the identity file continues after the range, so no incarnation is used twice.
 */
import { ok, text, toHex, utf8, type Done } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'

const FILE = 'incarnation'
const MAX_FILE_BYTES = 256
export const RESERVED_INCARNATIONS = 1_000n

type Reservation = { readonly instance: Uint8Array; readonly reservedUpTo: bigint }

function lineOf(world: World, { instance, reservedUpTo }: Reservation, incarnation: bigint): string {
  const fields = `${incarnation} ${reservedUpTo} ${toHex(instance)}`
  return `${fields} ${world.checksum(utf8(fields))}\n`
}

/** The next reserved incarnation. Undefined if none is left, or the file is missing, damaged or of another reservation. */
export function nextReserved(
  world: World,
  directory: string,
  reservation: Reservation,
  done: Done<bigint | undefined>,
): void {
  world.disk.readWhole(`${directory}/${FILE}`, MAX_FILE_BYTES, (read) => {
    const line = read.ok ? text(read.value) : ''
    const [digits] = /^\d+/.exec(line) ?? []
    if (digits === undefined) return done(ok(undefined))
    const last = BigInt(digits)
    const isUsable = line === lineOf(world, reservation, last) && last < reservation.reservedUpTo
    return done(ok(isUsable ? last + 1n : undefined))
  })
}

/** The reservation must be durable in the identity file already. */
export function recordIncarnation(
  world: World,
  directory: string,
  used: Reservation & { readonly incarnation: bigint },
  done: Done<void>,
): void {
  world.disk.replace(`${directory}/${FILE}`, [utf8(lineOf(world, used, used.incarnation))], done)
}
