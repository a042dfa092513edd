/**
 * Makes file system calls on a thread of their own. A process has one libuv pool with one queue, so an embedded server's
 * WAL would otherwise wait behind the application's password hashes or compression.
 */
import fs from 'node:fs'
import { Worker } from 'node:worker_threads'
import { SLOT_PROGRAM, WriteSlot } from './write-slot.ts'

type Callback<T = void> = (error: NodeJS.ErrnoException | null, value: T) => void

/** The part of `node:fs` that changes a log. A descriptor must be closed by the implementation that opened it. */
export interface FileCalls {
  open(path: string, flags: number | string, mode: number, done: Callback<number>): void
  writev(fd: number, parts: readonly Uint8Array[], offset: number, done: Callback<number>): void
  ftruncate(fd: number, sizeBytes: number, done: Callback): void
  fdatasync(fd: number, done: Callback): void
  fsync(fd: number, done: Callback): void
  rename(from: string, to: string, done: Callback): void
  close(fd: number, done: Callback): void
}

export interface FileThread extends FileCalls {
  /** Lets the thread exit once it has made the calls so far. */
  stop(): void
}

type Call = { readonly name: keyof FileCalls; readonly args: readonly unknown[]; readonly done: Callback<never> }
/** A call's result, or its error as plain data, because structured cloning drops `code`. */
type Response = number | undefined | { readonly code: string; readonly message: string }

type State =
  | { readonly type: 'starting' | 'running' }
  /** The thread could not start, so the pool makes the calls. */
  | { readonly type: 'unavailable' }
  /** Node.js has closed the thread's descriptors, whose numbers may now be those of other files. */
  | { readonly type: 'exited'; readonly error: NodeJS.ErrnoException }

/** Source text instead of a module, which an application's bundler would leave behind. Its first message says that it runs. */
const PROGRAM = `
const fs = require('node:fs')
const { MessageChannel, parentPort, receiveMessageOnPort } = require('node:worker_threads')
const closedPort = new MessageChannel().port1
closedPort.close()
function perform([name, ...args]) {
  try {
    return fs[name + 'Sync'](...args)
  } catch (error) {
    return { code: error.code, message: error.message }
  }
}
${SLOT_PROGRAM}
function onMessage() {
  const call = receiveMessageOnPort(parentPort).message
  if (call === 'stop') return false
  parentPort.postMessage(perform(call))
  // This thread allocates so little that V8 would let 64 MiB of dead buffers pile up. A transfer frees them at once.
  if (call[0] === 'writev') closedPort.postMessage(undefined, call[2].map((part) => part.buffer))
  return true
}
parentPort.once('message', (memory) => {
  parentPort.postMessage(undefined)
  serve(memory, onMessage)
  parentPort.close()
})
`

/** Throws if threads are forbidden, as by Node.js's permission model. The empty options keep out preloaded modules. */
const spawnWorker = (program: string): Worker => new Worker(program, { eval: true, execArgv: [], env: {} })

/** Returns undefined where the runtime does not run such a thread. Calls complete in the order in which they are made. */
export function startFileThread(spawn: typeof spawnWorker = spawnWorker): FileThread | undefined {
  // Bun and Deno have no libuv pool, and Deno's threads do not share descriptors.
  if ('bun' in process.versions || 'deno' in process.versions) return undefined
  let worker: Worker
  try {
    worker = spawn(PROGRAM)
  } catch {
    return undefined
  }
  let state: State = { type: 'starting' }
  let cause = 'it was stopped'
  const pending: Call[] = []
  const slot = new WriteSlot(complete)
  worker.postMessage(slot.memory, [])

  function dispatch(call: Call): void {
    if (state.type === 'unavailable') return void Reflect.apply(fs[call.name], fs, [...call.args, call.done])
    if (state.type === 'exited') return process.nextTick(call.done, state.error)
    if (pending.push(call) === 1) worker.ref()
    const mayUseSlot = state.type === 'running' && pending.length === 1 && call.name === 'writev'
    if (!mayUseSlot || !slot.offer(...(call.args as Parameters<WriteSlot['offer']>))) post(worker, call)
    slot.ring()
  }

  function complete(response: Response): void {
    const { done } = pending.shift() as Call
    if (pending.length === 0) worker.unref()
    if (typeof response === 'object') done(Object.assign(new Error(response.message), response), undefined as never)
    else done(null, response as never)
  }

  worker.on('message', (response: Response) => {
    if (state.type === 'starting') {
      state = { type: 'running' }
      return
    }
    slot.poll()
    complete(response)
  })
  worker.on('error', (error: Error) => (cause = error.message))
  worker.on('exit', () => {
    const error = Object.assign(new Error(`the thread for the WAL has exited: ${cause}`), { code: 'EIO' })
    state = state.type === 'starting' ? { type: 'unavailable' } : { type: 'exited', error }
    slot.close()
    for (const call of pending.splice(0)) dispatch(call)
  })
  worker.unref()

  return {
    open: (path, flags, mode, done) => dispatch({ name: 'open', args: [path, flags, mode], done }),
    writev: (fd, parts, offset, done) => dispatch({ name: 'writev', args: [fd, parts, offset], done }),
    ftruncate: (fd, sizeBytes, done) => dispatch({ name: 'ftruncate', args: [fd, sizeBytes], done }),
    fdatasync: (fd, done) => dispatch({ name: 'fdatasync', args: [fd], done }),
    fsync: (fd, done) => dispatch({ name: 'fsync', args: [fd], done }),
    rename: (from, to, done) => dispatch({ name: 'rename', args: [from, to], done }),
    close: (fd, done) => dispatch({ name: 'close', args: [fd], done }),
    stop() {
      worker.postMessage('stop', [])
      slot.ring()
    },
  }
}

function post(worker: Worker, { name, args }: Call): void {
  if (name !== 'writev') return worker.postMessage([name, ...args], [])
  const [fd, parts, offset] = args as Parameters<FileCalls['writev']>
  // Cloning a view would copy the whole buffer behind it.
  const copies = parts.map((part) => new Uint8Array(part))
  const buffers = copies.map(({ buffer }) => buffer)
  return worker.postMessage([name, fd, copies, offset], buffers)
}
