/**
 * Challenge-response check of the cluster key, made before a server asks to join. With a wrong key it would be added as
 * a member that no peer accepts. It sends a random nonce to `PROVE_KEY_PATH` and verifies the response with its own
 * key.
 */
import { bytesField, message, type MessageCodec } from '../etcd/index.ts'

export const PROVE_KEY_PATH = '/skein.v1.Server/ProveKey'

export const KEY_NONCE_BYTES = 16

/** `proof` is the HMAC of `nonce` under the signing key, `acceptedProof` under the accepted one if there is one. */
type ProveKeyRequest = { readonly nonce: Uint8Array }
type ProveKeyResponse = { readonly proof: Uint8Array; readonly acceptedProof: Uint8Array }

export const PROVE_KEY_REQUEST: MessageCodec<ProveKeyRequest> = message('ProveKeyRequest', {
  nonce: bytesField(1),
})
export const PROVE_KEY_RESPONSE: MessageCodec<ProveKeyResponse> = message('ProveKeyResponse', {
  proof: bytesField(1),
  acceptedProof: bytesField(2),
})
