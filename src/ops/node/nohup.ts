/**
 * Finds out whether this command should outlive its terminal. `nohup` says so by ignoring SIGHUP, but Node.js sets all
 * signals back to their default action when it starts. So this looks for other traces of nohup, and for a shell that
 * ignores SIGHUP.
 */
import { accessSync, constants, readFileSync, statSync } from 'node:fs'
import { basename, delimiter, join } from 'node:path'
import { isatty } from 'node:tty'

const ACCESS_MODE = 0b11
const WRITE_ONLY = 0b01

/** Detects GNU nohup, which replaces a terminal on stdin with a write-only file descriptor. */
function hasUnreadableInput(): boolean {
  const [, flags = ''] = /^flags:\s+(\d+)$/m.exec(readProc('self/fdinfo/0')) ?? []
  return (Number.parseInt(flags, 8) & ACCESS_MODE) === WRITE_ONLY
}

/** True if the parent ignores SIGHUP, which a child would inherit, for example after `trap '' HUP` or under nohup. */
function parentIgnoresHangup(): boolean {
  const [, ignored = ''] = /^SigIgn:\s+([0-9a-f]+)$/m.exec(readProc(`${process.ppid}/status`)) ?? []
  // In the `SigIgn` mask of /proc/PID/status, the lowest bit is signal 1, SIGHUP.
  return (Number.parseInt(ignored.slice(-1), 16) & 1) === 1
}

/** Reads a file under /proc. Returns an empty string if it cannot be read, as on systems without /proc. */
export function readProc(file: string): string {
  try {
    return readFileSync(`/proc/${file}`, 'latin1')
  } catch {
    return ''
  }
}

// A shell sets the environment variable `_` to the program that it starts, so under nohup this process inherits nohup's
// path.
const isNamed = basename(process.env['_'] ?? '') === 'nohup'

/** True under nohup. Computed at startup, because the parent may exit later. */
export const OUTLIVES_TERMINAL: boolean = isNamed || hasUnreadableInput() || parentIgnoresHangup()

/** Environment variables that pass the nohup state on to a child process. */
export function hangupEnvironment(): Readonly<Record<string, string>> {
  return OUTLIVES_TERMINAL ? { _: 'nohup' } : {}
}

/**
 * Returns the command line that starts a program with SIGHUP ignored, if this process runs under nohup: Node.js resets
 * the signals of its children too. A program that cannot be run is left alone, so that `spawn` reports why.
 */
export function inheritingNohup(program: string, args: readonly string[]): readonly [string, ...string[]] {
  if (!OUTLIVES_TERMINAL || !isExecutable(program)) return [program, ...args]
  // nohup would redirect a terminal, and a shell drops variables whose names are not identifiers.
  if (![0, 1, 2].some(isatty) && isExecutable('nohup')) return ['nohup', program, ...args]
  return ['/bin/sh', '-c', 'trap "" HUP; exec "$0" "$@"', program, ...args]
}

function isExecutable(program: string): boolean {
  const directories = (process.env['PATH'] ?? '/usr/bin:/bin').split(delimiter)
  const paths = program.includes('/') ? [program] : directories.map((directory) => join(directory, program))
  return paths.some((path) => {
    try {
      accessSync(path, constants.X_OK)
      return statSync(path).isFile()
    } catch {
      return false
    }
  })
}
