/**
 * A file that records the newest WAL segment. Without it, a WAL that lost its newest segment would look intact, and the
 * server would rejoin without acknowledged entries. Older versions do not update it, so it may lag but is never ahead.
 */
import { ok, strictText, utf8, type Done, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { damaged } from './corruption-error.ts'
import { segmentName, segmentNumber } from './format.ts'

const NAME = 'newest'
const MAX_BYTES = 1_024
/**
 * The lowest segment number that is recorded in the `newest` file. Losing segment 1 leaves an empty WAL, which the
 * server detects anyway.
 */
export const FIRST_RECORDED_SEGMENT = 2

/** Durably records `number` as the newest segment. */
export function recordNewest(world: World, directory: string, number: number, done: Done<void>): void {
  world.disk.replace(`${directory}/${NAME}`, [utf8(segmentName(number))], done)
}

/** Returns the recorded newest segment, or 0. `names` is the directory listing. */
export function readNewest(
  world: World,
  directory: string,
  names: readonly string[],
  done: (result: Result<number>) => void,
): void {
  if (!names.includes(NAME)) return done(ok(0))
  const path = `${directory}/${NAME}`
  world.disk.readWhole(path, MAX_BYTES, (read) => {
    if (!read.ok) return done(read)
    const number = segmentNumber(strictText(read.value) ?? '')
    return done(number === undefined ? { ok: false, error: damaged(path, 0, 'it names no segment') } : ok(number))
  })
}
