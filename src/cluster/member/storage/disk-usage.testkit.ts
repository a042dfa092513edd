/** Random measurements of a disk, most of them near the thresholds of `disk-budget.ts`. */
import type { Dice } from '../../../platform/base/cases.testkit.ts'
import { reserveBytes, type DiskUsage } from './disk-budget.ts'

export const MIB: number = 2 ** 20

export function drawUsage(dice: Dice, sizeBytes: number = dice.pick(64, 96, 256, 1_024, 40_000) * MIB): DiskUsage {
  const upTo = (mostBytes: number): number => dice.between(0, Math.floor(Math.min(sizeBytes / 2, mostBytes)))
  const usage = {
    sizeBytes,
    freeBytes: upTo(dice.pick(8 * MIB, 30 * MIB, 150 * MIB, sizeBytes)),
    inUseBytes: upTo(dice.pick(4 * MIB, sizeBytes)),
    reusableBytes: upTo(dice.pick(0, 8 * MIB, 200 * MIB)),
    dirtyBytes: upTo(dice.pick(0, MIB, 8 * MIB)),
    arePagesPinned: dice.chance(0.25),
    reservedBytes: 0,
  }
  return dice.chance(0.5) ? usage : { ...usage, reservedBytes: reserveBytes(usage) }
}
