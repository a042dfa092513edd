/**
 * The names of bundles at the carrier: `TICK-INCARNATION-TAG.bundle`. The tick comes first, so carriers that sort keep
 * the order. The tag authenticates the name, so the sender never deletes a file that another program has written.
 */
import { hex, type LinkCipher } from './context.ts'

export const SUFFIX = '.bundle'
const TICK_DIGITS = 12
const NAME = /^([0-9a-f]{12}-[0-9a-f]{16})-([0-9a-f]+)\.bundle$/

/** The incarnation keeps the name unique if the agent has lost its directory and repeats a tick. */
export function fileNameOf(cipher: LinkCipher, tick: number, incarnation: bigint): string {
  const stem = `${hex(tick, TICK_DIGITS)}-${hex(incarnation, 16)}`
  return `${stem}-${cipher.tag(stem)}${SUFFIX}`
}

export const tickOf = (name: string): number => Number.parseInt(name.slice(0, TICK_DIGITS), 16)

export const incarnationOf = (name: string): bigint => BigInt(`0x${name.slice(TICK_DIGITS + 1, TICK_DIGITS + 17)}`)

export function isOwnFile(cipher: LinkCipher, name: string): boolean {
  const [, stem, tag] = NAME.exec(name) ?? []
  return stem !== undefined && cipher.tag(stem) === tag
}
