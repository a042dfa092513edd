/** Small real disks. Mounting a tmpfs needs privileges. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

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

export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  limitMs = 60_000,
): Promise<void> {
  for (const endMs = performance.now() + limitMs; !(await condition()); await sleep(100))
    assert.ok(performance.now() < endMs, what)
}
