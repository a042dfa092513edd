/**
 * Runs a directory target on threads of its own. A call to a hung mount cannot be cancelled, so on libuv's pool each
 * retry would take another of the four threads with which the application reads files and hashes passwords.
 */
import fs from 'node:fs'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import type { Backend, Deadline } from '../../backup/index.ts'
import type { DirectoryFiles } from './directory-target.ts'

/** A record need not wait for the fsync of an image's piece. */
const LANES = 2
const IDLE_MS = 10_000

type CallName = keyof DirectoryFiles | 'writeFile' | 'fsync' | 'close'
type Call = <T>(name: CallName, ...args: readonly unknown[]) => Promise<T>
/** Structured cloning drops an error's `code`, and the methods of a `Dirent`. */
type Response = { readonly value: unknown } | { readonly code: string; readonly message: string }
type PlainEntry = { readonly name: string; readonly isFolder: boolean }

/** Source text instead of a module, which an application's bundler would leave behind. */
const PROGRAM = `
const fs = require('node:fs')
const { parentPort } = require('node:worker_threads')
parentPort.on('message', ([name, ...args]) => {
  try {
    const result = fs[name + 'Sync'](...args)
    const value = name === 'readdir' ? result.map((entry) => ({ name: entry.name, isFolder: entry.isDirectory() })) : result
    parentPort.postMessage({ value })
  } catch (error) {
    parentPort.postMessage({ code: error.code, message: error.message })
  }
})
`

/** `open` gets each lane's calls. An operation that was given up keeps its lane until it ends, and a waiting one is dropped. */
export function onOwnThreads(open: (files: DirectoryFiles) => Backend): Backend {
  const watchers = new Set<Deadline>()
  const onCall = (): void => watchers.forEach(({ attempt }) => attempt?.onProgress())
  const idle = Array.from({ length: LANES }, () => open(filesOf(threadCalls(), onCall)))
  const { processes } = idle[0] as Backend
  const waiting = new Set<(lane: Backend) => void>()

  const takeLane = async (signal: AbortSignal | undefined): Promise<Backend> =>
    idle.pop() ??
    new Promise((resolve, reject) => {
      waiting.add(resolve)
      signal?.addEventListener('abort', () => waiting.delete(resolve) && reject(signal.reason), { once: true })
    })
  const run = async <T>(deadline: Deadline | undefined, use: (lane: Backend) => Promise<T>): Promise<T> => {
    if (deadline !== undefined) watchers.add(deadline)
    let lane: Backend | undefined
    try {
      lane = await takeLane(deadline?.signal)
      return await use(lane)
    } finally {
      if (deadline !== undefined) watchers.delete(deadline)
      if (lane !== undefined) release(lane)
    }
  }
  const release = (lane: Backend): void => {
    const [next] = waiting
    if (next === undefined) return void idle.push(lane)
    waiting.delete(next)
    return next(lane)
  }
  return {
    ...(processes && { processes }),
    get: async (name, deadline) => run(deadline, async (lane) => lane.get(name, deadline)),
    put: async (name, bytes, only, deadline) => run(deadline, async (lane) => lane.put(name, bytes, only, deadline)),
    list: async (prefix, deadline, range) => run(deadline, async (lane) => lane.list(prefix, deadline, range)),
    delete: async (name, deadline) => run(deadline, async (lane) => lane.delete(name, deadline)),
    device: async (deadline) => run(deadline, async (lane) => (await lane.device?.(deadline)) ?? 0),
    removeUnfinished: async (...args) => run(undefined, async (lane) => lane.removeUnfinished?.(...args)),
  }
}

function filesOf(send: Call, onCall: () => void): DirectoryFiles {
  const call: Call = async <T>(name: CallName, ...args: readonly unknown[]) => send<T>(name, ...args).finally(onCall)
  return {
    readFile: async (path) => call('readFile', path),
    stat: async (path) => call('stat', path),
    link: async (from, to) => call('link', from, to),
    rename: async (from, to) => call('rename', from, to),
    rm: async (path, options) => call('rm', path, options),
    mkdir: async (path, options) => call('mkdir', path, options),
    async readdir(path, options) {
      const entries = await call<readonly (PlainEntry | fs.Dirent)[]>('readdir', path, options)
      return entries.map((entry) =>
        'isFolder' in entry ? { name: entry.name, isDirectory: () => entry.isFolder } : entry,
      )
    },
    async open(path, flags, mode = 0o666) {
      const fd = await call<number>('open', path, flags, mode)
      return {
        writeFile: async (bytes) => call('writeFile', fd, bytes),
        sync: async () => call('fsync', fd),
        close: async () => call('close', fd),
      }
    },
  }
}

const onPool: Call = async (name, ...args) => Reflect.apply(promisify(fs[name]), fs, args)

/** Makes one call at a time. Its thread starts with the first, and exits when idle. Without threads it uses the pool. */
function threadCalls(): Call {
  // Bun and Deno have no libuv pool, and Deno's threads do not share descriptors.
  let hasThreads = !('bun' in process.versions || 'deno' in process.versions)
  let worker: Worker | undefined
  let idleTimer: NodeJS.Timeout | undefined
  let answer: ((response: Response) => void) | undefined
  const start = (): Worker | undefined => {
    try {
      // Descriptors must outlive the thread that has opened them. The empty options keep out preloaded modules.
      const started = new Worker(PROGRAM, { eval: true, execArgv: [], env: {}, trackUnmanagedFds: false })
      started.on('message', (response: Response) => answer?.(response))
      started.on('error', ({ message }: Error) => {
        worker = undefined
        answer?.({ code: 'EAGAIN', message })
      })
      return started
    } catch (error) {
      // Node.js's permission model may forbid threads.
      hasThreads = (error as NodeJS.ErrnoException).code !== 'ERR_ACCESS_DENIED'
      return undefined
    }
  }
  const stop = (): void => {
    void worker?.terminate()
    worker = undefined
  }
  return async <T>(name: CallName, ...args: readonly unknown[]) => {
    const thread = hasThreads ? (worker ??= start()) : undefined
    if (thread === undefined) return onPool<T>(name, ...args)
    clearTimeout(idleTimer)
    thread.ref()
    const response = await new Promise<Response>((resolve) => {
      answer = resolve
      thread.postMessage([name, ...args], [])
    })
    thread.unref()
    idleTimer = setTimeout(stop, IDLE_MS).unref()
    if ('value' in response) return response.value as T
    throw Object.assign(new Error(response.message), response)
  }
}
