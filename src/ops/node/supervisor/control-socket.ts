/**
 * The control socket of `skein up`, through which `kill`, `pause`, `resume` and `restart` reach the supervisor. It is a
 * Unix socket in the data directory, which only its owner can open. Each request and each answer is a JSON object on
 * one line.
 */
import { rmSync, symlinkSync } from 'node:fs'
import { createConnection, createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { failure, FAILURES, refuse, SkeinError, type FailureCode } from '../../../platform/base/index.ts'
import { commandLine, withTemporaryDirectory } from '../index.ts'
import type { ServerView } from './supervisor.ts'

export type ControlCommand = 'kill' | 'pause' | 'resume' | 'restart' | 'list'
export type ControlRequest = { readonly command: ControlCommand; readonly server?: string }
/** The supervisor's response to a control request: the state of all its server processes afterwards. */
export type ControlResponse = { readonly servers: readonly ServerView[] }

const SOCKET = 'control.sock'
/** The longest Unix socket path that is portable: some systems allow only 104 bytes, including the terminating NUL. */
const MAX_PATH_BYTES = 100
const MAX_LINE_BYTES = 65_536
const MAX_CONNECTIONS = 64
/**
 * A long timeout: the supervisor answers `restart` only when the server is ready, which may mean replaying a long log.
 */
const RESPONSE_TIMEOUT_MS = 120_000

export interface Control {
  close(): void
}

/**
 * Listens on the control socket. The caller must hold the directory's lock, so an existing socket is stale and is
 * replaced.
 */
export async function openControl(
  directory: string,
  handle: (request: ControlRequest) => Promise<ControlResponse>,
): Promise<Control> {
  const path = join(directory, SOCKET)
  rmSync(path, { force: true })
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy())
    eachLine(socket, (line) => {
      respondTo(line, handle)
        .then((response) => void socket.write(`${JSON.stringify(response)}\n`))
        .catch(() => socket.destroy())
    })
  })
  server.maxConnections = MAX_CONNECTIONS
  await withShortPath(directory, (short) => {
    const mask = process.umask(0o177)
    try {
      return new Promise<void>((resolve, reject) => {
        server.once('error', reject)
        // `listen` creates the socket file synchronously, so the umask applies to it.
        server.listen(short, resolve)
      })
    } finally {
      process.umask(mask)
    }
  })
  return {
    close() {
      server.close()
      rmSync(path, { force: true })
    },
  }
}

async function respondTo(
  line: string,
  handle: (request: ControlRequest) => Promise<ControlResponse>,
): Promise<Record<string, unknown>> {
  try {
    return { ok: true, ...(await handle(JSON.parse(line) as ControlRequest)) }
  } catch (error) {
    if (error instanceof SkeinError) return { ok: false, code: error.code, message: error.message, hint: error.hint }
    return { ok: false, code: 'internal', message: error instanceof Error ? error.message : String(error) }
  }
}

/**
 * Sends a request to the `skein up` of `directory`. Throws `unreachable` if none is running, or the error that it
 * responds with.
 */
export async function sendControlRequest(directory: string, request: ControlRequest): Promise<ControlResponse> {
  const line = await withShortPath(directory, (short) => exchange(short, `${JSON.stringify(request)}\n`)).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'EACCES' || error.code === 'EPERM') {
        return refuse(
          'permission-denied',
          `${join(directory, SOCKET)} may only be opened by the user who started the cluster`,
        )
      }
      if (error.code === 'ENOENT' || error.code === 'ECONNREFUSED' || error.code === 'ENOTDIR') {
        return refuse(
          'unreachable',
          `no cluster runs on ${directory}`,
          `Start one with: ${commandLine('up', directory)}`,
        )
      }
      return refuse('connection-lost', `the supervisor of ${directory} gave no answer: ${error.message}`)
    },
  )
  const response = JSON.parse(line) as ControlResponse & {
    ok: boolean
    code: FailureCode
    message: string
    hint?: string
  }
  if (response.ok) return response
  const code = Object.hasOwn(FAILURES, response.code) ? response.code : 'internal'
  const base = failure(code, response.message)
  throw new SkeinError({ ...base, hint: response.hint ?? base.hint })
}

function exchange(path: string, line: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = createConnection(path)
    const timer = setTimeout(
      () => socket.destroy(new Error(`timed out after ${RESPONSE_TIMEOUT_MS} ms`)),
      RESPONSE_TIMEOUT_MS,
    )
    socket.on('error', reject)
    socket.on('close', () => {
      clearTimeout(timer)
      reject(new Error('it closed the connection'))
    })
    eachLine(socket, (response) => {
      resolve(response)
      socket.destroy()
    })
    socket.write(line)
  })
}

function eachLine(socket: NodeJS.ReadableStream & { destroy(): void }, onLine: (line: string) => void): void {
  let pending = ''
  socket.setEncoding('utf8')
  socket.on('data', (text: string) => {
    const lines = (pending + text).split('\n')
    pending = lines.pop() as string
    if (pending.length > MAX_LINE_BYTES) return socket.destroy()
    for (const line of lines) onLine(line)
    return undefined
  })
}

/**
 * Calls `use` with a socket path within the length limit, through a temporary symlink if needed. Only bind and connect
 * need the path, so the link is deleted afterwards.
 */
async function withShortPath<T>(directory: string, use: (path: string) => Promise<T>): Promise<T> {
  const path = join(directory, SOCKET)
  if (Buffer.byteLength(path) <= MAX_PATH_BYTES) return use(path)
  return withTemporaryDirectory('skein-', async (temporary) => {
    const link = join(temporary, 'd')
    symlinkSync(resolve(directory), link)
    return use(join(link, SOCKET))
  })
}
