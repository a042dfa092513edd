/**
 * Replaces thread-pool functions (compression, key derivation, digests). They compute synchronously and call back in a
 * later turn, so timing is deterministic.
 */
import crypto from 'node:crypto'
import zlib from 'node:zlib'
import type { Replacer } from './monkey-patch.ts'

type Compute = (...args: readonly unknown[]) => unknown

/** Deterministic key derivation functions. */
const OF_CRYPTO = ['scrypt', 'pbkdf2', 'hkdf'] as const
const DIGESTS: ReadonlyMap<string, string> = new Map([
  ['SHA-1', 'sha1'],
  ['SHA-256', 'sha256'],
  ['SHA-384', 'sha384'],
  ['SHA-512', 'sha512'],
])

export function replaceThreadPool({ replace }: Replacer): void {
  const computeAtOnce = (module: object, name: string): void => {
    const compute = Reflect.get(module, `${name}Sync`) as Compute
    replace(module, name, (_guest, args) => {
      const callback = args.at(-1)
      // Without a callback the call is invalid, so let the synchronous variant throw the appropriate error.
      if (typeof callback !== 'function') return compute(...args)
      let answer: readonly [error: unknown, result?: unknown]
      try {
        answer = [null, compute(...args.slice(0, -1))]
      } catch (error) {
        // Like Node.js, throw for invalid arguments, and pass data errors to the callback.
        if (error instanceof TypeError || error instanceof RangeError) throw error
        answer = [error]
      }
      setImmediate(() => void Reflect.apply(callback, undefined, answer))
      return undefined
    })
  }
  for (const name of Object.keys(zlib)) if (`${name}Sync` in zlib) computeAtOnce(zlib, name)
  for (const name of OF_CRYPTO) computeAtOnce(crypto, name)

  const subtle = Object.getPrototypeOf(crypto.webcrypto.subtle) as object
  replace(
    subtle,
    'digest',
    async (guest, [algorithm, data]: readonly [string | { readonly name: string }, ArrayBufferView | ArrayBuffer]) => {
      const { name } = typeof algorithm === 'string' ? { name: algorithm } : algorithm
      const digest = DIGESTS.get(name.toUpperCase())
      if (digest === undefined) return guest.reject(`crypto.subtle.digest() by ${name}`)
      const bytes = ArrayBuffer.isView(data)
        ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
        : new Uint8Array(data)
      return Uint8Array.from(crypto.createHash(digest).update(bytes).digest()).buffer
    },
  )
}
