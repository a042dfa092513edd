/** The credentials that derive from the cluster key, and its handover at the peer URLs of `skein etcd`. */
import { bytesField, message, stringField, type MessageCodec } from '../etcd/index.ts'

export const GET_KEY_PATH = '/skein.v1.Peer/GetClusterKey'

/** The gRPC metadata by which a call to a peer URL shows that it comes from a holder of the cluster key. */
export const MEMBER_METADATA = 'skein-member'

/** The gRPC metadata that carries a client key. */
export const KEY_METADATA = 'skein-key'

/** `address` is the caller's advertised peer address. */
type GetKeyRequest = { readonly address: string }
type GetKeyResponse = { readonly key: Uint8Array }

export const GET_KEY_REQUEST: MessageCodec<GetKeyRequest> = message('GetClusterKeyRequest', {
  address: stringField(1),
})
export const GET_KEY_RESPONSE: MessageCodec<GetKeyResponse> = message('GetClusterKeyResponse', {
  key: bytesField(1),
})
