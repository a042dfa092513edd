/** The data directory of a temporary store. Unlike a command's temporary files, it installs no signal handler. */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const paths = new Set<string>()

/** Names a directory that nobody can guess, without creating it. It is removed at the latest when the process exits. */
export function reserveTemporaryDirectory(): { readonly path: string; readonly remove: () => void } {
  const path = join(tmpdir(), `skein-${randomBytes(12).toString('hex')}`)
  if (paths.size === 0) process.on('exit', removeAll)
  paths.add(path)
  return { path, remove: () => remove(path) }
}

function remove(path: string): void {
  paths.delete(path)
  if (paths.size === 0) process.off('exit', removeAll)
  // At an exit, the server's thread may still add a file.
  rmSync(path, { recursive: true, force: true, maxRetries: 3 })
}

function removeAll(): void {
  for (const path of paths) remove(path)
}
