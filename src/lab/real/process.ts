/** Runs one server as a child process. It is killed, paused and restarted only through its own process handle. */
import { type ChildProcess, spawn } from 'node:child_process'

/** A program and its arguments. */
export type CommandLine = readonly [program: string, ...args: string[]]

export interface RealProcess {
  /** Starts the process. `command` replaces its command line from now on, as in an upgrade. */
  start(command?: CommandLine): void
  /** Sends SIGKILL, or another signal. Resolves once the process is gone, with its exit code if it has one. */
  kill(signal?: NodeJS.Signals): Promise<number | undefined>
  pause(): void
  resume(): void
  /** Undefined while the process is down. */
  readonly pid: number | undefined
  /** The tail of the process's stderr. */
  readonly stderrTail: string
  /** Whether the process runs, as far as the operating system has reported. */
  readonly isUp: boolean
  /** The unexpected exits, each as `exit code 70` or `SIGSEGV`. */
  readonly crashes: readonly string[]
}

const STDERR_TAIL_CHARACTERS = 4_000
/** A watchdog shell: its stdin closes when this process dies, and it then kills the child. */
const WATCHDOG = 'trap "" INT TERM HUP; read -r nothing; kill -KILL "$1"'

/** Kills `child` if this process dies first, even by SIGKILL. */
export function guard(child: ChildProcess): void {
  if (child.pid === undefined) return
  const watchdog = spawn('/bin/sh', ['-c', WATCHDOG, 'skein-guard', String(child.pid)], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  watchdog.on('error', () => undefined)
  watchdog.stdin.on('error', () => undefined)
  child.once('exit', () => watchdog.kill('SIGKILL'))
}

/**
 * Creates a server process. It runs in its own session, so Ctrl-C reaches only the parent process, which shuts it down.
 */
export function createProcess(initial: CommandLine): RealProcess {
  let command = initial
  let child: ChildProcess | undefined
  let stderrTail = ''
  let isExitExpected = false
  const crashes: string[] = []
  const append = (text: string): void => void (stderrTail = (stderrTail + text).slice(-STDERR_TAIL_CHARACTERS))
  return {
    start(next = command) {
      command = next
      isExitExpected = false
      const [program, ...args] = command
      const started = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'], detached: true })
      child = started.pid === undefined ? undefined : started
      started.stderr.setEncoding('utf8').on('data', append)
      started.on('error', (error) => append(error.message))
      started.on('exit', (code, signal) => {
        if (!isExitExpected) crashes.push(signal ?? `exit code ${code}`)
        if (child === started) child = undefined
      })
      guard(started)
    },
    kill: (signal = 'SIGKILL') =>
      new Promise((resolve) => {
        isExitExpected = true
        if (child === undefined) return resolve(undefined)
        child.once('exit', (code) => resolve(code ?? undefined))
        child.kill(signal)
      }),
    pause: () => void child?.kill('SIGSTOP'),
    resume: () => void child?.kill('SIGCONT'),
    get pid() {
      return child?.pid
    },
    get stderrTail() {
      return stderrTail
    },
    get isUp() {
      return child !== undefined
    },
    crashes,
  }
}
