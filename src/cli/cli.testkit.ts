/** Test helpers that run the real CLI, in a child process or in-process, and leave no process behind. */
import { spawn, type ChildProcess } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { fileURLToPath } from 'node:url'
import { text } from '../platform/base/index.ts'
import { runCommandLine } from './dispatch.ts'
import { toJson } from './output.ts'

export { freePortRange } from '../platform/world/node/index.ts'

export const MAIN: string = fileURLToPath(new URL('main.js', import.meta.url))
/** A test fails after this time. On a very busy machine it takes a minute only to load the program. */
const LIMIT_MS = 240_000
/** Grace period between SIGTERM, which lets `skein up` stop its servers, and SIGKILL. */
const GRACE_MS = 20_000

export type CommandResult = { readonly code: number | null; readonly stdout: string; readonly stderr: string }

export type RunOptions = {
  readonly cwd?: string
  readonly input?: string
  readonly env?: Readonly<Record<string, string>>
}

// Commands in this process must print the same name as those of `startSkein`, and must not use servers of the
// developer.
process.env['SKEIN_COMMAND'] = 'skein'
process.env['SKEIN_ENDPOINTS'] = ''

/** Live child processes, each with its arguments, directory and environment as JSON. */
const running = new Map<ChildProcess, string>()

/** Terminates the processes and waits for them to exit. */
async function endAll(children: readonly ChildProcess[]): Promise<void> {
  await Promise.all(
    children.map(async (child) => {
      const ended = new Promise((resolve) => child.once('close', resolve))
      child.kill('SIGTERM')
      const late = setTimeout(() => child.kill('SIGKILL'), GRACE_MS)
      await ended
      clearTimeout(late)
    }),
  )
}

// A failed test may leave processes behind, and they would keep this one alive.
after(async () => endAll(Array.from(running.keys())))

/** Commands that can run in the test's own process, because they leave no state behind. */
const IN_PROCESS_COMMANDS: ReadonlySet<string> = new Set([
  'alarm',
  'backup',
  'bucket',
  'compact',
  'defrag',
  'export',
  'import',
  'del',
  'doctor',
  'get',
  'keygen',
  'kill',
  'lease',
  'member',
  'pause',
  'put',
  'reclaim',
  'restart',
  'resume',
  'status',
])

/**
 * Runs one command to its end. If possible it runs in this process, because a new one takes most of a second on a busy
 * machine, and the tests run hundreds of commands.
 */
export async function skein(args: readonly string[], options: RunOptions = {}): Promise<CommandResult> {
  if (IN_PROCESS_COMMANDS.has(args[0] ?? '') && Object.keys(options).length === 0) return runHere(args)
  const running = startSkein(args, options)
  running.child.stdin?.end(options.input ?? '')
  const { code } = await running.ended()
  return { code, stdout: running.stdout(), stderr: running.stderr() }
}

export async function runHere(args: readonly string[]): Promise<CommandResult> {
  const texts = { stdout: '', stderr: '' }
  const code = await runCommandLine(args, (json) => ({
    json,
    colour: false,
    terminal: false,
    columns: undefined,
    print: (line) => void (texts.stdout += `${line}\n`),
    raw: (bytes) => void (texts.stdout += text(bytes)),
    object: (value) => void (texts.stdout += `${toJson(value)}\n`),
    progress: (line) => void (texts.stderr += `${line}\n`),
  }))
  return { code, ...texts }
}

export type Status = {
  readonly leader?: string
  readonly up: number
  readonly members: readonly {
    readonly name: string
    readonly up: boolean
    readonly leader: boolean
    readonly process?: string
    readonly durableIndex?: number
  }[]
}

/** Polls `skein status` until its output matches, because one call may hit a stalled server or an election. */
export async function statusWith(shown: RegExp, at: readonly string[]): Promise<CommandResult> {
  const end = Date.now() + LIMIT_MS
  for (;;) {
    const ran = await skein(['status', ...at])
    if (shown.test(ran.stdout)) return ran
    if (Date.now() > end) throw new Error(`the status never had ${String(shown)}: ${ran.stdout}${ran.stderr}`)
  }
}

/** Reads the output of `skein status --json`. */
export const statusOf = (ran: CommandResult): Status => JSON.parse(ran.stdout) as Status

export type Running = {
  readonly child: ChildProcess
  readonly pid: number
  stdout(): string
  stderr(): string
  /** Resolves with the first line of stdout that matches. Rejects if the command ends without one. */
  line(pattern: RegExp): Promise<string>
  ended(): Promise<{ readonly code: number | null; readonly signal: NodeJS.Signals | null }>
}

export function startSkein(
  args: readonly string[],
  options: RunOptions & { readonly detached?: boolean } = {},
): Running {
  const { npm_lifecycle_event: _, ...environment } = process.env
  const child = spawn(process.execPath, [MAIN, ...args], {
    cwd: options.cwd,
    detached: options.detached === true,
    env: { ...environment, SKEIN_COMMAND: 'skein', SKEIN_ENDPOINTS: '', ...options.env },
  })
  running.set(child, JSON.stringify([args, options.cwd, options.env]))
  child.once('close', () => running.delete(child))
  const texts = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (text: string) => (texts.stdout += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (texts.stderr += text))
  child.stdin.on('error', () => undefined)
  const said = (): string => `skein ${args.join(' ')}\nstdout: ${texts.stdout}\nstderr: ${texts.stderr}`
  const ended = new Promise<{ code: number | null; signal: NodeJS.Signals | null }>((resolve) => {
    child.on('close', (code, signal) => resolve({ code, signal }))
  })
  return {
    child,
    pid: child.pid as number,
    stdout: () => texts.stdout,
    stderr: () => texts.stderr,
    ended: () => within(ended, () => `it did not end: ${said()}`),
    line: (pattern) =>
      within(
        new Promise((resolve, reject) => {
          const look = (): void => {
            const found = texts.stdout.split('\n').find((line) => pattern.test(line))
            if (found !== undefined) resolve(found)
          }
          child.stdout.on('data', look)
          child.on('close', () => {
            look()
            reject(new Error(`it ended without ${String(pattern)}: ${said()}`))
          })
          look()
        }),
        () => `it did not print ${String(pattern)}: ${said()}`,
      ),
  }
}

/** Rejects if the promise does not settle in time, so that a test fails instead of waiting for ever. */
export async function within<T>(promise: Promise<T>, otherwise: () => string): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  try {
    return await Promise.race([
      promise,
      new Promise<never>((_, reject) => {
        timer = setTimeout(() => reject(new Error(otherwise())), LIMIT_MS)
      }),
    ])
  } finally {
    clearTimeout(timer)
  }
}

export async function untilTrue(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + LIMIT_MS
  while (!(await condition())) {
    if (Date.now() > end) throw new Error(`never came true: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

/** Whether a process with this pid and this directory in its arguments is running, since pids are reused. */
export function isAlive(pid: number, directory: string): boolean {
  try {
    process.kill(pid, 0)
    return !existsSync('/proc/self/cmdline') || readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(directory)
  } catch {
    return false
  }
}

export type ReadyEvent = {
  readonly event: string
  readonly leader: string
  readonly servers: readonly { readonly name: string; readonly address: string; readonly pid: number }[]
  readonly proof?: Readonly<Record<string, unknown>>
}

/** Runs `skein up --json …`, and resolves when clients can connect. */
export async function startCluster(
  args: readonly string[],
  options: Parameters<typeof startSkein>[1] = {},
): Promise<Running & { readonly ready: ReadyEvent }> {
  const running = startSkein(['up', '--json', ...args], options)
  // Do not leak a cluster that never became ready.
  const line = await running.line(/"event":"ready"/).catch((error: unknown) => {
    running.child.kill('SIGTERM')
    throw error
  })
  const ready = JSON.parse(line) as ReadyEvent
  return { ...running, ready }
}

/** Creates a temporary directory. The caller must call `remove`, which first terminates the processes that use it. */
export function temporaryDirectory(): { readonly path: string; remove(): Promise<void> } {
  const path = mkdtempSync(join(tmpdir(), 'skein-cli-'))
  return {
    path,
    async remove() {
      await endAll(Array.from(running.keys()).filter((child) => running.get(child)?.includes(path)))
      rmSync(path, { recursive: true, force: true, maxRetries: 3 })
    },
  }
}
