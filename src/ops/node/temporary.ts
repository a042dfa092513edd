/** Temporary files and directories that are removed even if the command is interrupted by a signal. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { STOP_SIGNALS } from './stop-signals.ts'

export type Temporary = { readonly path: string; readonly remove: () => void }

const paths = new Set<string>()
let isListening = false

/** Registers a path before it is created. `remove` deletes whatever is there, so call it after a rename too. */
export function temporaryAt(path: string): Temporary {
  listen()
  paths.add(path)
  return { path, remove: () => remove(path) }
}

/** Creates a private directory in the system's temporary directory. */
export function temporaryDirectory(prefix: string): Temporary {
  listen()
  return temporaryAt(mkdtempSync(join(tmpdir(), prefix)))
}

export async function withTemporaryDirectory<T>(prefix: string, use: (directory: string) => Promise<T>): Promise<T> {
  const directory = temporaryDirectory(prefix)
  try {
    return await use(directory.path)
  } finally {
    directory.remove()
  }
}

function remove(path: string): void {
  paths.delete(path)
  try {
    // Retries, because a pending write or a child process may still add a file.
    rmSync(path, { recursive: true, force: true, maxRetries: 3 })
  } catch (error) {
    // A parent is a file, so the path was never created.
    if ((error as NodeJS.ErrnoException).code !== 'ENOTDIR') throw error
  }
}

function removeAll(): void {
  for (const path of paths) {
    try {
      remove(path)
    } catch (error) {
      process.stderr.write(`skein: could not remove ${path}: ${(error as Error).message}\n`)
    }
  }
}

/** The listeners stay for good: Node.js drops a signal that is pending when its last listener is removed. */
function listen(): void {
  if (isListening) return
  isListening = true
  process.on('exit', removeAll)
  for (const signal of STOP_SIGNALS) {
    const onSignal = (): void => {
      // Another listener shuts down gracefully, and may need the files until then.
      if (process.listenerCount(signal) > 1) return
      removeAll()
      process.off(signal, onSignal)
      process.kill(process.pid, signal)
    }
    // Prepended, so that it runs while listeners added with `once` are still counted.
    process.prependListener(signal, onSignal)
  }
}
