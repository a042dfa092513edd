/** Finds and reports the objects whose content an archive lacks. */
import type { ObjectBackupCalls } from '../../../client/index.ts'
import { listChunks } from '../../../ops/archive/index.ts'
import { findLostObjects } from '../../../ops/backup/index.ts'
import { count } from '../../../ops/health/index.ts'
import { openTarget } from '../../../ops/node/targets/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Output } from '../../output.ts'
import { withScratch } from './download.ts'

/** `objects` is connected to the server that runs on `directory`. */
export const lostObjectsOf = async (
  world: World,
  objects: ObjectBackupCalls,
  directory: string,
): Promise<readonly string[]> =>
  withScratch(async (scratch) =>
    findLostObjects({ world, target: openTarget(world, scratch) }, objects, await listChunks(world, directory)),
  )

export function printLostObjects(output: Output, names: readonly string[]): void {
  if (names.length === 0) return
  output.progress(`warning: the archive lacks the content of ${count(names.length, 'object')}, whose reads fail:`)
  for (const name of names) output.progress(`  ${name}`)
}
