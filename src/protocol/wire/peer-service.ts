/** What only the peer URLs of `skein etcd` know: the handover of the cluster key, and the members' credential. */
import { EMPTY } from '../../platform/base/index.ts'
import { bytesField, message, stringField, type MessageCodec } from '../etcd/index.ts'

export const GET_KEY_PATH = '/skein.v1.Peer/GetClusterKey'

/** The gRPC metadata by which a call to a peer URL shows that it comes from a holder of the cluster key. */
export const MEMBER_METADATA = 'skein-member'

/** `address` is the caller's advertised peer address. */
type GetKeyRequest = { readonly address: string }
type GetKeyResponse = { readonly key: Uint8Array }

const REQUEST: MessageCodec<GetKeyRequest> = message<GetKeyRequest>('GetClusterKeyRequest', () => ({ address: '' }), {
  address: stringField(1),
})
const RESPONSE: MessageCodec<GetKeyResponse> = message<GetKeyResponse>(
  'GetClusterKeyResponse',
  () => ({ key: EMPTY }),
  {
    key: bytesField(1),
  },
)

export const decodeGetKeyRequest: MessageCodec<GetKeyRequest>['decode'] = REQUEST.decode
export const encodeGetKeyRequest: MessageCodec<GetKeyRequest>['encode'] = REQUEST.encode
export const decodeGetKeyResponse: MessageCodec<GetKeyResponse>['decode'] = RESPONSE.decode
export const encodeGetKeyResponse: MessageCodec<GetKeyResponse>['encode'] = RESPONSE.encode
