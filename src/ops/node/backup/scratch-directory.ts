/** Temporary directories for the data of a backup. No handler runs after SIGKILL, so the next command cleans up. */
import { lstatSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Processes } from '../../backup/index.ts'
import { processesAt } from './local-processes.ts'

const OWNED = /^skein-restore-([\w-]+)-\w{6}$/

/** Removes the directories of commands that have provably exited, and returns a prefix that identifies this one. */
export function claimScratchPrefix(parent: string = tmpdir(), processes: Processes = processesAt(parent)): string {
  try {
    for (const name of readdirSync(parent)) {
      const [, owner] = OWNED.exec(name) ?? []
      const path = join(parent, name)
      if (owner !== undefined && processes.hasExited(owner) && lstatSync(path).uid === process.getuid?.())
        rmSync(path, { recursive: true, force: true })
    }
  } catch {
    // The parent may not be listable, or another command is cleaning up. Neither stops this one.
  }
  const self = processes.self()
  return self === undefined ? 'skein-restore-' : `skein-restore-${self}-`
}
