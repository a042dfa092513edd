/**
 * Runs one server as a child process (`skein server … --supervised`). Its stdin is an idle pipe, whose closing stops
 * the server if the supervisor dies. The server reports readiness and stop requests on stdout.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { failure, FAILURES, SkeinError, type FailureCode } from '../../../platform/base/index.ts'
import { hangupEnvironment } from '../index.ts'

export type ChildEvents = {
  /** Called when the server is ready for clients. */
  onServing(): void
  /**
   * Called when the child server begins to stop. `why` is the signal's name, or says that its stdin pipe has closed.
   */
  onStopping(reason: unknown): void
  /** Called with each human-readable line of the server's stderr. */
  onLine(line: string): void
  /** Called when the server exits. `end.error` is the last error that it reported, if any. */
  onExit(end: ChildExit): void
}

export type ChildExit = {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly error: SkeinError | undefined
}

export interface Child {
  readonly pid: number | undefined
  signal(signal: NodeJS.Signals): void
  /**
   * Sends SIGSTOP to the server. If the supervisor dies meanwhile, a helper shell sends SIGCONT, so that the server can
   * exit.
   */
  pause(): void
  resume(): void
}

const MAX_LINE_LENGTH = 65_536

export function startChild(script: string, args: readonly string[], events: ChildEvents): Child {
  const env = { ...process.env, ...hangupEnvironment() }
  const child = spawn(process.execPath, [script, ...args], { stdio: ['pipe', 'pipe', 'pipe'], env })
  let error: SkeinError | undefined
  let hasEnded = false
  const onEnd = (code: number | null, signal: NodeJS.Signals | null): void => {
    if (hasEnded) return
    hasEnded = true
    dismiss()
    events.onExit({ code, signal, error })
  }
  let guard: ChildProcess | undefined
  /** Kills the helper shell that would resume a paused server, which could otherwise send SIGCONT to a reused pid. */
  const dismiss = (): void => {
    guard?.kill('SIGKILL')
    guard = undefined
  }
  forEachLine(child.stdout, (line) => {
    const { event, why: reason } = parse(line) ?? {}
    if (event === 'serving') events.onServing()
    else if (event === 'stopping') events.onStopping(reason)
  })
  forEachLine(child.stderr, (line) => {
    const reported = errorOf(parse(line)?.['error'])
    if (reported === undefined) events.onLine(line)
    else error = reported
  })
  // Ignore EPIPE if the child exits first: `close` reports the exit.
  child.stdin.on('error', () => undefined)
  child.on('error', (cause) => {
    error = new SkeinError(failure('internal', `a server could not be started: ${cause.message}`))
    if (child.pid === undefined) onEnd(null, null)
  })
  // Wait for the child's `close` event rather than `exit`, which may fire before its last output has been read.
  child.on('close', onEnd)
  return {
    pid: child.pid,
    signal: (signal) => void child.kill(signal),
    pause() {
      if (child.pid === undefined) return
      guard ??= guardPaused(child.pid)
      child.kill('SIGSTOP')
    },
    resume() {
      dismiss()
      child.kill('SIGCONT')
    },
  }
}

/** Spawns a shell that sends SIGCONT to the paused server if the supervisor dies, so that the server can exit. */
function guardPaused(pid: number): ChildProcess {
  const script = 'trap "" INT TERM HUP; read -r nothing; kill -CONT "$1"'
  const guard = spawn('/bin/sh', ['-c', script, 'skein-guard', String(pid)], { stdio: ['pipe', 'ignore', 'ignore'] })
  guard.on('error', () => undefined)
  guard.stdin.on('error', () => undefined)
  return guard
}

function forEachLine(stream: NonNullable<ChildProcess['stdout']>, onLine: (line: string) => void): void {
  let pending = ''
  stream.setEncoding('utf8')
  stream.on('error', () => undefined)
  stream.on('data', (text: string) => {
    const segments = (pending + text).split('\n')
    pending = (segments.pop() as string).slice(-MAX_LINE_LENGTH)
    for (const segment of segments) if (segment !== '') onLine(segment)
  })
}

function parse(line: string): Readonly<Record<string, unknown>> | undefined {
  if (!line.startsWith('{')) return undefined
  try {
    return Object(JSON.parse(line)) as Readonly<Record<string, unknown>>
  } catch {
    return undefined
  }
}

function errorOf(value: unknown): SkeinError | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { code, message, hint } = value as Partial<Record<string, unknown>>
  if (typeof code !== 'string' || typeof message !== 'string' || !Object.hasOwn(FAILURES, code)) return undefined
  const base = failure(code as FailureCode, message)
  return new SkeinError(typeof hint === 'string' ? { ...base, hint } : base)
}
