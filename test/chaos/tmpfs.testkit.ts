/** Small real disks. Mounting a tmpfs needs privileges. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const run = (command: string, args: readonly string[]): boolean => spawnSync(command, args).status === 0

export const mountTmpfs = (directory: string, sizeMb: number): boolean =>
  run('mount', ['-t', 'tmpfs', '-o', `size=${sizeMb}m`, 'tmpfs', directory])

export function unmountable(): string | false {
  const directory = mkdtempSync(join(tmpdir(), 'skein-full-'))
  const can = mountTmpfs(directory, 1)
  if (can) run('umount', [directory])
  rmSync(directory, { recursive: true, force: true })
  return can ? false : 'a file system cannot be mounted here'
}
