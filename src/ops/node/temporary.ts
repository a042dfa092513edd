/** Temporary files and directories that are removed even if the command is interrupted by a signal. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { STOP_SIGNALS } from './stop-signals.ts'

export type Temporary = { readonly path: string; readonly remove: () => void }

const paths = new Set<string>()
let isListening = false

/**
 * Registers a path for deletion on exit, before it is created. Call `remove` even after renaming the file, to
 * unregister it.
 */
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
    // Retry the deletion, because a pending write or a child process may still add a file to the directory.
    rmSync(path, { recursive: true, force: true, maxRetries: 3 })
  } catch (error) {
    // ENOTDIR means that a parent of the path is a file, so the temporary file was never created.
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

/**
 * Installs the cleanup handlers, permanently: Node.js drops a signal that is pending when its last listener is removed.
 */
function listen(): void {
  if (isListening) return
  isListening = true
  process.on('exit', removeAll)
  for (const signal of STOP_SIGNALS) {
    const onSignal = (): void => {
      // If the signal has another listener, that one shuts down gracefully and may need the temporary files until exit.
      if (process.listenerCount(signal) > 1) return
      removeAll()
      process.off(signal, onSignal)
      process.kill(process.pid, signal)
    }
    // Prepend this signal handler, so that it runs before other `once` listeners remove themselves and can still count
    // them.
    process.prependListener(signal, onSignal)
  }
}
