/**
 * The id of a process that writes to an archive, in hex digits: random ones, two for the highest feature level that it
 * supports, and one of flags. The previous release has only the random ones, and reads records with longer ids.
 */
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, toHex } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

const RANDOM_BYTES = 8
const LEVEL_AT = 2 * RANDOM_BYTES
const FLAGS_AT = LEVEL_AT + 2
const PROBE = 1
const NEEDS_TARGET = 2

/** `needsTarget`: its directory never serves again before it has reached the target. */
export const newWriterId = ({ random }: Pick<World, 'random'>, needsTarget: boolean = false): string =>
  toHex(random.bytes(RANDOM_BYTES)) + MAX_SUPPORTED_LEVEL.toString(16) + (needsTarget ? NEEDS_TARGET : 0)

const flagsOf = (id: string): number => Number.parseInt(id.slice(FLAGS_AT), 16) || 0

export const levelOfWriter = (id: string): number => Number.parseInt(id.slice(LEVEL_AT, FLAGS_AT), 16) || FLOOR_LEVEL
export const canAnswerProbes = (id: string): boolean => id.length > FLAGS_AT
export const needsTarget = (id: string): boolean => (flagsOf(id) & NEEDS_TARGET) !== 0

/** The writer of a request that only asks whether the owner lives. */
export const probeIdOf = (id: string): string => id.slice(0, FLAGS_AT) + (flagsOf(id) | PROBE).toString(16)
export const isProbe = (id: string): boolean => (flagsOf(id) & PROBE) !== 0
