/** Replaces `Math.random` and `crypto`'s random functions with seeded versions. */
import crypto, { type KeyObject } from 'node:crypto'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'

/** Exclusive upper bound of the 48-bit number that the simulated `crypto.randomInt` draws and scales to its range. */
const RANDOM_INT_RANGE = 2 ** 48

type Fillable = ArrayBufferView | ArrayBufferLike

/** Options of `crypto.generateKey`. `length` is in bits. */
type KeyOptions = { readonly length: number }
const BITS = 8

export function replaceRandom({ replace }: Replacer): void {
  replace(Math, 'random', (guest) => guest.worldFor('Math.random()').random.fraction())
  for (const name of ['randomBytes', 'pseudoRandomBytes', 'prng', 'rng'])
    replace(crypto, name, (guest, [size, callback]: readonly [number, Answer<Buffer>?]) =>
      answer(Buffer.from(bytesOf(guest, name, size)), callback),
    )
  replace(crypto, 'randomInt', (guest, args: readonly [number, (number | Answer<number>)?, Answer<number>?]) => {
    const [first, second, third] = args
    const [from, to] = typeof second === 'number' ? [first, second] : [0, first]
    const drawn = Buffer.from(bytesOf(guest, 'randomInt', 6)).readUIntBE(0, 6)
    const callback = typeof second === 'function' ? second : third
    return answer(from + Math.floor((drawn / RANDOM_INT_RANGE) * (to - from)), callback)
  })
  replace(crypto, 'randomFillSync', (guest, [target, offset, size]: readonly [Fillable, number?, number?]) =>
    fill(guest, target, offset, size),
  )
  replace(crypto, 'randomFill', (guest, [target, ...more]: readonly [Fillable, ...unknown[]]) => {
    const [offset, size] = more.filter((one) => typeof one === 'number')
    const callback = more.find((one) => typeof one === 'function') as Answer<Fillable>
    return answer(fill(guest, target, offset, size), callback)
  })
  const keyOf = (guest: Guest, { length }: KeyOptions): KeyObject =>
    crypto.createSecretKey(bytesOf(guest, 'generateKey', Math.floor(length / BITS)))
  replace(crypto, 'generateKeySync', (guest, [, options]: readonly [string, KeyOptions]) => keyOf(guest, options))
  replace(crypto, 'generateKey', (guest, [, options, callback]: readonly [string, KeyOptions, Answer<KeyObject>]) =>
    answer(keyOf(guest, options), callback),
  )
  for (const holder of [crypto, crypto.webcrypto])
    replace(holder, 'randomUUID', (guest) => uuidOf(bytesOf(guest, 'randomUUID', 16)))
  // `getRandomValues` of `node:crypto` delegates to `webcrypto`, so this patch covers both.
  replace(crypto.webcrypto, 'getRandomValues', (guest, [target]: readonly [ArrayBufferView]) => fill(guest, target))
}

export type Answer<T> = (error: null, value: T) => void

/** Returns the value, or passes it to the callback in a later turn if there is one. */
export function answer<T>(value: T, callback: Answer<T> | undefined): T | undefined {
  if (callback === undefined) return value
  setImmediate(callback, null, value)
  return undefined
}

function bytesOf(guest: Guest, what: string, count: number): Uint8Array {
  return guest.worldFor(`crypto.${what}()`).random.bytes(count)
}

/** Fills `target` with seeded random bytes. `offset` and `size` count elements, not bytes. */
function fill<Target extends Fillable>(guest: Guest, target: Target, offset = 0, size?: number): Target {
  const unit = 'BYTES_PER_ELEMENT' in target ? Number(target.BYTES_PER_ELEMENT) : 1
  const bytes = ArrayBuffer.isView(target)
    ? new Uint8Array(target.buffer, target.byteOffset, target.byteLength)
    : new Uint8Array(target)
  const from = offset * unit
  bytes.set(bytesOf(guest, 'getRandomValues', size === undefined ? bytes.length - from : size * unit), from)
  return target
}

/** Makes a UUID of version 4 (RFC 9562). */
function uuidOf(bytes: Uint8Array): string {
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80
  const hex = Buffer.from(bytes).toString('hex')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
