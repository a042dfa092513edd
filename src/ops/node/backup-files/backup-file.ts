/** Reads and verifies backup files on the local disk. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { BackupSummary } from '../../../cluster/member/index.ts'
import { openNodeWorld } from '../../../platform/world/node/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { completed } from '../supervisor/index.ts'
import { refuse } from '../../../platform/base/index.ts'

/** The extension of the files in a directory of backup files. */
export const SUFFIX = '.skein'

export function requireFile(file: string): void {
  if (!existsSync(file)) refuse('not-found', `there is no file ${file}`, 'Name a file that skein backup has written.')
}

/** Reads the whole backup, which verifies its checksums. */
export async function summaryOf(file: string): Promise<BackupSummary> {
  requireFile(file)
  const { readBackup } = await import('../../../cluster/member/index.ts')
  return withDisk((world) => completed<BackupSummary>((done) => readBackup(world, resolve(file), {}, done)))
}

/** Runs `use` with a `World` on the local disk. */
export async function withDisk<T>(use: (world: World) => Promise<T>): Promise<T> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  try {
    return await use(world)
  } finally {
    world.stop()
  }
}
