/**
 * Starts servers as real processes on loopback, each with a data directory of its own. Tests can kill, pause and
 * measure them.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../src/platform/world/node/index.ts'

const CLI = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))
/**
 * Time for a restarted server to recover, connect and learn the leader. On a very busy machine, loading alone takes a
 * minute.
 */
const HEALTHY_MS = 300_000

export interface ServerProcesses {
  readonly endpoints: readonly string[]
  /** The number of starts of each server. */
  readonly lives: readonly number[]
  readonly directory: string
  /** Starts a server. `how.program` is another build's CLI, and `how.onText` receives its stderr. */
  start(i: number, how?: { readonly program?: string; readonly onText?: (text: string) => void }): void
  /** Starts every server, and resolves once all are healthy. */
  startAll(): Promise<void>
  /** Sends SIGTERM and waits for the process to exit. */
  stop(i: number): Promise<void>
  /** Resolves with the exit code. */
  ended(i: number): Promise<number | null>
  /** Sends SIGKILL and waits for the process to exit. */
  kill(i: number): Promise<void>
  signal(i: number, signal: 'SIGSTOP' | 'SIGCONT' | 'SIGTERM'): void
  isRunning(i: number): boolean
  /** Resolves when the server responds and knows a leader, even if another process started it. */
  healthy(i: number): Promise<void>
  /** The server's anonymous resident memory in MiB, which excludes LMDB's reclaimable mapped pages. Needs Linux. */
  memoryMiB(i: number): number
  pid(i: number): number
  /** Kills all servers and removes their data. */
  close(): Promise<void>
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * Prepares the servers, and starts none of them. `options` go to each server's command line. Servers
 * beyond the `founders` join them.
 */
export async function serverProcesses(
  count: number,
  options: readonly string[] = [],
  founders: number = count,
): Promise<ServerProcesses> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-processes-'))
  const keyFile = join(directory, 'cluster-key')
  writeFileSync(keyFile, `${'5'.repeat(64)}\n`, { mode: 0o600 })
  const ports = await freePorts(count)
  const endpoints = ports.map((port) => `127.0.0.1:${port}`)
  const cluster = endpoints
    .slice(0, founders)
    .map((endpoint, i) => `S${i + 1}=${endpoint}`)
    .join(',')
  const children: (ChildProcess | undefined)[] = Array.from({ length: count }, () => undefined)
  /** Each resolves with the exit code once the process has exited and its output is drained. */
  const ends = new WeakMap<ChildProcess, Promise<number | null>>()
  const lives = children.map(() => 0)
  const childOf = (i: number): ChildProcess => {
    const child = children[i]
    if (child === undefined) throw new Error(`S${i + 1} does not run`)
    return child
  }
  const kill = async (i: number): Promise<void> => {
    const child = children[i]
    if (child === undefined) return
    children[i] = undefined
    if (child.exitCode !== null || child.signalCode !== null) return
    await new Promise<void>((resolve) => {
      child.once('exit', () => resolve())
      child.kill('SIGKILL')
    })
  }
  return {
    endpoints,
    lives,
    directory,
    start(i, { program = CLI, onText } = {}) {
      const where = ['--name', `S${i + 1}`, '--data', join(directory, `S${i + 1}`), '--listen', endpoints[i] as string]
      const beginning = i < founders ? ['--cluster', cluster] : ['--join', endpoints.slice(0, founders).join()]
      const command = [program, 'server', ...where, ...beginning, '--cluster-key-file', keyFile, ...options]
      lives[i] = (lives[i] ?? 0) + 1
      const child = spawn(process.execPath, command, {
        stdio: ['ignore', 'ignore', onText === undefined ? 'inherit' : 'pipe'],
      })
      child.stderr?.setEncoding('utf8').on('data', onText ?? (() => undefined))
      ends.set(child, new Promise((resolve) => child.once('close', resolve)))
      children[i] = child
    },
    async startAll(this: ServerProcesses) {
      for (const i of endpoints.keys()) this.start(i)
      for (const i of endpoints.keys()) await this.healthy(i)
    },
    kill,
    async stop(i) {
      const child = childOf(i)
      child.kill('SIGTERM')
      await ends.get(child)
      children[i] = undefined
    },
    ended: async (i) => (await ends.get(childOf(i))) ?? null,
    signal: (i, signal) => void childOf(i).kill(signal),
    isRunning(i) {
      const child = children[i]
      return child !== undefined && child.exitCode === null && child.signalCode === null
    },
    async healthy(i) {
      const end = performance.now() + HEALTHY_MS
      for (;;) {
        const answer = await fetch(`http://${endpoints[i]}/health`).catch(() => undefined)
        if (answer?.ok === true) return
        const child = children[i]
        if (child !== undefined && (child.exitCode ?? child.signalCode) !== null)
          throw new Error(`S${i + 1} ended by itself with ${child.exitCode ?? child.signalCode}`)
        if (performance.now() > end) {
          const why = answer === undefined ? 'it does not answer' : await answer.text()
          throw new Error(`S${i + 1} is not healthy ${HEALTHY_MS} ms after its start: ${why}`)
        }
        await pause(20)
      }
    },
    pid: (i) => childOf(i).pid as number,
    memoryMiB(i) {
      const status = readFileSync(`/proc/${childOf(i).pid}/status`, 'utf8')
      return Number(/^RssAnon:\s+(\d+) kB/m.exec(status)?.[1]) / 1024
    },
    async close() {
      await Promise.all(children.map((_, i) => kill(i)))
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
