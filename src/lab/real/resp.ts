/** A minimal Redis client (RESP2) for the chaos lock workload: one command at a time, then its reply. */
import { connect, type Socket } from 'node:net'

export type Reply = string | number | null | { readonly error: string }

/**
 * Parses the RESP reply that starts at offset `at`. Returns it and its end offset, or undefined if incomplete. Throws
 * on invalid bytes.
 */
export function readReply(bytes: Buffer, at = 0): { readonly reply: Reply; readonly end: number } | undefined {
  const line = bytes.indexOf('\r\n', at, 'latin1')
  if (line < 0) {
    if (bytes.length - at > MAX_LINE) throw new Error('a line that never ends')
    return undefined
  }
  const text = bytes.toString('utf8', at + 1, line)
  switch (String.fromCharCode(bytes[at] ?? 0)) {
    case '+':
      return { reply: text, end: line + 2 }
    case '-':
      return { reply: { error: text }, end: line + 2 }
    case ':':
      return { reply: Number(text), end: line + 2 }
    case '$': {
      const length = Number(text)
      if (length === -1) return { reply: null, end: line + 2 }
      if (!Number.isInteger(length) || length < 0 || length > MAX_LINE) throw new Error(`a string of ${text} bytes`)
      const end = line + 2 + length + 2
      return bytes.length < end ? undefined : { reply: bytes.toString('utf8', line + 2, end - 2), end }
    }
    default:
      throw new Error('an unrecognised reply')
  }
}

const MAX_LINE = 65_536

export function writeCommand(args: readonly string[]): string {
  return `*${args.length}\r\n${args.map((arg) => `$${Buffer.byteLength(arg)}\r\n${arg}\r\n`).join('')}`
}

/**
 * A Redis client that sends one command at a time. `ask` rejects with `NotSent` if nothing was sent; after any other
 * error the outcome is unknown.
 */
export interface Redis {
  ask(args: readonly string[], timeoutMs: number): Promise<Reply>
  close(): void
}

/** Thrown if a Redis command was never sent, and so certainly had no effect. */
export class NotSent extends Error {}

/** Creates a Redis client that connects on the first command, and reconnects after a failure. */
export function createRedis(endpoint: string): Redis {
  const { hostname, port } = new URL(`redis://${endpoint}`)
  let socket: Socket | undefined
  const drop = (): void => {
    socket?.destroy()
    socket = undefined
  }
  return {
    ask: (args, timeoutMs) =>
      new Promise((resolve, reject) => {
        socket ??= connect(Number(port), hostname)
        const mine = socket
        let pending: Buffer = Buffer.alloc(0)
        let isSent = false
        const settle = (how: () => void): void => {
          clearTimeout(timer)
          mine.removeAllListeners('data').removeAllListeners('error').removeAllListeners('close')
          mine.on('error', () => undefined)
          how()
        }
        const fail = (message: string): void =>
          settle(() => {
            drop()
            reject(isSent ? new Error(message) : new NotSent(message))
          })
        const timer = setTimeout(() => fail('no reply in time'), timeoutMs)
        mine.on('error', (error) => fail(error.message))
        mine.on('close', () => fail('the connection was closed'))
        mine.on('data', (bytes: Buffer) => {
          pending = Buffer.concat([pending, bytes])
          try {
            const found = readReply(pending)
            if (found !== undefined) settle(() => resolve(found.reply))
          } catch (error) {
            fail(String(error))
          }
        })
        const send = (): void => {
          isSent = true
          mine.write(writeCommand(args))
        }
        if (mine.connecting) mine.once('connect', send)
        else send()
      }),
    close: drop,
  }
}
