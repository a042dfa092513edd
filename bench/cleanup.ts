/** Kills a benchmark's child processes and removes its directories on exit, including on a signal. */
import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'

const children = new Set<ChildProcess>()
const directories = new Set<string>()

const SIGNALS = ['SIGHUP', 'SIGINT', 'SIGTERM'] as const

process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL')
  for (const directory of directories) removeDirectory(directory)
})
for (const signal of SIGNALS) process.once(signal, () => process.exit(128 + constants.signals[signal]))

/** `env` replaces this process's environment. */
export function startProcess(
  command: string,
  args: readonly string[],
  stdio: StdioOptions,
  env: NodeJS.ProcessEnv = process.env,
): ChildProcess {
  return adopt(spawn(command, args, { stdio, env }))
}

/** Makes a process one of the benchmark's own. */
export function adopt(child: ChildProcess): ChildProcess {
  children.add(child)
  // An unhandled `error` event would crash the benchmark. Callers that wait for the process listen separately.
  child.once('error', () => children.delete(child))
  child.once('exit', () => children.delete(child))
  return child
}

/** Runs a command to completion and returns its output. Rejects unless it exits with 0. */
export async function run(command: string, args: readonly string[], env?: NodeJS.ProcessEnv): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = startProcess(command, args, ['ignore', 'pipe', 'pipe'], env)
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (data: Buffer) => (output += data.toString()))
    child.on('error', reject)
    child.on('close', (status) =>
      status === 0 ? resolve(output) : reject(new Error(`${command} exited with ${status}\n${output}`)),
    )
  })
}

/** The pids of the running child processes. */
export function childPids(): readonly number[] {
  return [...children].map(({ pid }) => pid).filter((pid) => pid !== undefined)
}

/** Sends SIGKILL and waits for the process to exit. */
export async function killProcess(child: ChildProcess): Promise<void> {
  if (!children.has(child)) return
  await new Promise<void>((resolve) => {
    child.once('exit', () => resolve())
    child.kill('SIGKILL')
  })
}

export function makeDirectory(prefix: string): string {
  const directory = mkdtempSync(join(tmpdir(), prefix))
  directories.add(directory)
  return directory
}

export function removeDirectory(directory: string): void {
  // A process that was just killed may still keep a file open for a moment.
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  directories.delete(directory)
}
