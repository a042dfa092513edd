/**
 * Forwards sandboxed writes to descriptors 1 and 2, which loggers use, synchronously to `process.stdout` and
 * `process.stderr`. Other descriptors are rejected.
 */
import fs from 'node:fs'
import process from 'node:process'
import { answer, type Answer } from './random.ts'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'

type Written = string | ArrayBufferView
type Encoding = BufferEncoding | undefined
/**
 * The arguments of `fs.write`: a buffer with offset and length, positional or in an object, or a string with position
 * and encoding.
 */
type Writing = readonly [descriptor: unknown, data: Written, ...more: readonly unknown[]]
type Part = { readonly offset?: number; readonly length?: number }

const STREAMS: ReadonlyMap<unknown, 'stdout' | 'stderr'> = new Map([
  [1, 'stdout'],
  [2, 'stderr'],
])

/** Patches `fs.write` and related functions for stdout and stderr. `leave` runs a function outside the sandbox. */
export function replaceWrites({ replace }: Replacer, leave: <T>(body: () => T) => T): void {
  const print = (guest: Guest, name: string, descriptor: unknown, bytes: Uint8Array): number => {
    const stream = STREAMS.get(descriptor)
    if (stream === undefined) return guest.reject(`fs.${name}()`)
    leave(() => process[stream].write(bytes))
    return bytes.length
  }
  const write = (guest: Guest, name: string, [descriptor, data, ...more]: Writing): number =>
    print(guest, name, descriptor, bytesOf(data, more))
  const writeAll = (guest: Guest, name: string, [descriptor, parts]: readonly unknown[]): number =>
    print(
      guest,
      name,
      descriptor,
      Buffer.concat((parts as readonly ArrayBufferView[]).map((part) => bytesOf(part, []))),
    )

  replace(fs, 'writeSync', (guest, args: Writing) => write(guest, 'writeSync', args))
  replace(fs, 'writevSync', (guest, args) => writeAll(guest, 'writevSync', args))
  replace(fs, 'write', (guest, args: Writing) =>
    answerWith(
      callbackOf(args),
      write(guest, 'write', args.filter((one) => typeof one !== 'function') as never),
      args[1],
    ),
  )
  replace(fs, 'writev', (guest, args) => answerWith(callbackOf(args), writeAll(guest, 'writev', args), args[1]))
  // Writes to stdout and stderr are forwarded synchronously, so fsync on them is a no-op.
  for (const name of ['fsync', 'fdatasync']) {
    replace(fs, `${name}Sync`, (guest, [descriptor]) => void print(guest, `${name}Sync`, descriptor, Buffer.alloc(0)))
    replace(fs, name, (guest, args) => {
      print(guest, name, args[0], Buffer.alloc(0))
      return answer(undefined, callbackOf(args))
    })
  }
}

const callbackOf = (args: readonly unknown[]): Answer<unknown> =>
  args.find((one): one is Answer<unknown> => typeof one === 'function') ?? (() => {})

/** The callback of `fs.write` also gets the data that was written. */
function answerWith(callback: (...args: never[]) => void, count: number, data: unknown): undefined {
  answer(count, (error, written) => Reflect.apply(callback, undefined, [error, written, data]))
  return undefined
}

function bytesOf(data: Written, [first, second]: readonly unknown[]): Uint8Array {
  if (typeof data === 'string') return Buffer.from(data, second as Encoding)
  const { buffer, byteOffset, byteLength } = data
  const { offset, length }: Part = (typeof first === 'object' ? first : { offset: first, length: second }) ?? {}
  const from = offset ?? 0
  return new Uint8Array(buffer, byteOffset + from, length ?? byteLength - from)
}
