/** The interface to signatures with the operator's keys. Methods have the names of RFC 7518, such as RS256. */
import type { Result } from '../base/index.ts'

/** The contents of the key files in PEM. For the methods `HS…`, `privateKey` is any secret. */
export type SignatureKeys = {
  readonly method: string
  readonly privateKey?: Uint8Array
  readonly publicKey?: Uint8Array
}

export interface Signer {
  /** Undefined if only the public key is known. */
  readonly sign: ((data: Uint8Array) => Uint8Array) | undefined
  verify(data: Uint8Array, signature: Uint8Array): boolean
}

/**
 * The failure is `invalid-request` if the method is unknown, or if keys are missing, of the wrong kind, or not a pair.
 */
export type OpenSigner = (keys: SignatureKeys) => Result<Signer>
