/** The id of a process that writes to an archive: random hex digits, and the highest feature level that it supports. */
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, toHex } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

const RANDOM_BYTES = 8

export const newWriterId = ({ random }: Pick<World, 'random'>): string =>
  toHex(random.bytes(RANDOM_BYTES)) + MAX_SUPPORTED_LEVEL.toString(16)

/** The previous release names no level. */
export const levelOfWriter = (id: string): number => Number.parseInt(id.slice(2 * RANDOM_BYTES), 16) || FLOOR_LEVEL
