/** Warns if a backup is written inside the data directory that it protects. */
import { existsSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

/** Whether `path` is a server's data directory, or the root directory of a local cluster (`skein up`). */
const isDataDirectory = (path: string): boolean =>
  existsSync(join(path, 'identity.json')) ||
  (existsSync(join(path, 'cluster.json')) && existsSync(join(path, 'S1', 'identity.json')))

export function warnInsideDataDirectory(location: string, output: Output): void {
  let path = resolve(location)
  while (!existsSync(path) && dirname(path) !== path) path = dirname(path)
  for (path = realpathSync(path); !isDataDirectory(path); path = dirname(path)) if (dirname(path) === path) return
  output.progress(
    inOneLine(
      `warning: ${location} is inside the data directory ${path}, and would be lost with it. Keep backups on another disk.`,
    ),
  )
}
