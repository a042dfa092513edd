/** Values that an order-preserving encoding may get wrong, and their order as the manual states it. */
import { Buffer } from 'node:buffer'
import type { Dice } from '../../platform/base/cases.testkit.ts'

export type Scalar = string | number | boolean | null

/** Some end in the bytes 0x00 or 0xff, and some differ only in their last bit. */
const MAGNITUDES = [0, 5e-324, 1, 1 + 2 ** -52, 2 - 2 ** -52, 2, 2 ** 53, Number.MAX_VALUE, Infinity]
/** UTF-16 orders the last two the other way round. */
const CHARACTERS = ['\0', '\0', '\x01', 'A', 'a', '\x7f', 'é', 'É', 'ÿ', '\uFFFF', '😀']

export function drawScalar(
  dice: Dice,
  type: string = dice.pick('string', 'string', 'number', 'number', 'boolean', 'null'),
): Scalar {
  if (type === 'string') return dice.list(0, 3, () => dice.pick(...CHARACTERS)).join('')
  if (type === 'number') return dice.pick(...MAGNITUDES) * dice.pick(1, -1)
  return type === 'boolean' ? dice.chance(0.5) : null
}

const rankOf = (value: Scalar): number => ['object', 'boolean', 'number', 'string'].indexOf(typeof value)

/** -1, 0 or 1. Strings compare by their UTF-8. */
export function compareScalars(a: Scalar, b: Scalar): number {
  if (typeof a !== typeof b) return Math.sign(rankOf(a) - rankOf(b))
  if (typeof a === 'string') return Buffer.compare(Buffer.from(a), Buffer.from(b as string))
  return Number(Number(a) > Number(b)) - Number(Number(a) < Number(b))
}
