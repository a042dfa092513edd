/**
 * Temporary directories for backup data during a restore. SIGKILL leaves them behind, so the next command removes them.
 */
import { lstatSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Processes } from '../../backup/index.ts'
import { processesAt } from '../targets/index.ts'

const OWNED = /^skein-restore-([\w-]+)-\w{6}$/

/**
 * Removes temporary directories whose process has provably exited, and returns a name prefix that identifies this
 * process.
 */
export function claimScratchPrefix(parent: string = tmpdir(), processes: Processes = processesAt(parent)): string {
  try {
    for (const name of readdirSync(parent)) {
      const [, owner] = OWNED.exec(name) ?? []
      const path = join(parent, name)
      if (owner !== undefined && processes.hasExited(owner) && lstatSync(path).uid === process.getuid?.())
        rmSync(path, { recursive: true, force: true })
    }
  } catch {
    // Cleanup is best effort: the temporary directory may be unreadable, or another command may be cleaning it too.
  }
  const self = processes.self()
  return self === undefined ? 'skein-restore-' : `skein-restore-${self}-`
}
