/** The interface to signatures with the operator's keys. Methods have the names of RFC 7518, such as RS256. */
import type { Result } from '../base/index.ts'

/** The contents of the key files in PEM. For the methods `HS…`, `privateKey` is any secret. */
export type SignatureKeys = {
  readonly method: string
  readonly privateKey?: Uint8Array
  readonly publicKey?: Uint8Array
}

export interface Signer {
  /** Signs data with the private key. Undefined if only the public key is known. */
  readonly sign: ((data: Uint8Array) => Uint8Array) | undefined
  verify(data: Uint8Array, signature: Uint8Array): boolean
}

/**
 * Loads signature keys. Fails with `invalid-request` for an unknown method, or missing, unsuitable or mismatched keys.
 */
export type OpenSigner = (keys: SignatureKeys) => Result<Signer>
