/** Runs one server as a child process. It is killed, paused and restarted only through its own process handle. */
import { type ChildProcess, spawn } from 'node:child_process'

export interface RealProcess {
  start(): void
  /** Sends SIGKILL. Resolves once the process is gone. */
  kill(): Promise<void>
  pause(): void
  resume(): void
  /** The tail of the process's stderr. */
  readonly stderrTail: string
  /** Whether the process runs, as far as the operating system has reported. */
  readonly isUp: boolean
  /** The number of unexpected exits. */
  readonly deaths: number
}

const KEPT_TEXT = 4_000
/** A watchdog shell: its stdin closes when this process dies, and it then kills the server. */
const WATCHDOG = 'trap "" INT TERM HUP; read -r nothing; kill -KILL "$1"'

/**
 * Creates a server process. It runs in its own session, so Ctrl-C reaches only the parent process, which shuts it down.
 */
export function createProcess(program: string, args: readonly string[]): RealProcess {
  let child: ChildProcess | undefined
  let guard: ChildProcess | undefined
  let said = ''
  let isAsked = false
  let deaths = 0
  return {
    start() {
      isAsked = false
      const started = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'], detached: true })
      child = started
      started.stderr.setEncoding('utf8').on('data', (text: string) => (said = (said + text).slice(-KEPT_TEXT)))
      started.on('error', (error) => (said += error.message))
      started.on('exit', () => {
        if (!isAsked) deaths++
        if (child === started) child = undefined
        guard?.kill('SIGKILL')
        guard = undefined
      })
      if (started.pid === undefined) {
        child = undefined
        return
      }
      guard = spawn('/bin/sh', ['-c', WATCHDOG, 'skein-guard', String(started.pid)], {
        stdio: ['pipe', 'ignore', 'ignore'],
        detached: true,
      })
      guard.on('error', () => undefined)
      guard.stdin?.on('error', () => undefined)
    },
    kill: () =>
      new Promise((resolve) => {
        isAsked = true
        if (child === undefined) return resolve()
        child.once('exit', () => resolve())
        child.kill('SIGKILL')
      }),
    pause: () => void child?.kill('SIGSTOP'),
    resume: () => void child?.kill('SIGCONT'),
    get stderrTail() {
      return said
    },
    get isUp() {
      return child !== undefined
    },
    get deaths() {
      return deaths
    },
  }
}
