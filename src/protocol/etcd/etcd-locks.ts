/** The messages of etcd's services for locks and elections. Source: etcd 3.4 `v3lock.proto`, `v3election.proto`. */
import { KEY_VALUE, RESPONSE_HEADER } from './etcd-kv.ts'
import type { KeyValue, ResponseHeader } from './etcd-types.ts'
import { bigInt64Field, bytesField, int64Field, message, messageField, type MessageCodec } from './protobuf-message.ts'

/** The request of Lock. Without a lease, the server grants a 60-second one that is never renewed. */
export type LockRequest = { readonly name: Uint8Array; readonly lease: bigint }
/** `key` is the lock's ownership key, which exists as long as the lock is held. */
export type LockResponse = { readonly header?: ResponseHeader; readonly key: Uint8Array }
export type UnlockRequest = { readonly key: Uint8Array }

/** Identifies one leadership of an election. `rev` is the key's create revision. */
export type LeaderKey = {
  readonly name: Uint8Array
  readonly key: Uint8Array
  readonly rev: number
  readonly lease: bigint
}
export type CampaignRequest = { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array }
export type CampaignResponse = { readonly header?: ResponseHeader; readonly leader?: LeaderKey }
/** The requests of Proclaim and, without a value, of Resign. */
export type ProclaimRequest = { readonly leader?: LeaderKey; readonly value: Uint8Array }
/** The requests of Leader and Observe. */
export type LeaderRequest = { readonly name: Uint8Array }
export type LeaderResponse = { readonly header?: ResponseHeader; readonly kv?: KeyValue }
/** The response of Unlock, Proclaim and Resign. */
export type HeaderResponse = { readonly header?: ResponseHeader }

export const LOCK_REQUEST: MessageCodec<LockRequest> = message('LockRequest', {
  name: bytesField(1),
  lease: bigInt64Field(2),
})
export const LOCK_RESPONSE: MessageCodec<LockResponse> = message('LockResponse', {
  header: messageField(1, RESPONSE_HEADER),
  key: bytesField(2),
})
export const UNLOCK_REQUEST: MessageCodec<UnlockRequest> = message('UnlockRequest', { key: bytesField(1) })

const LEADER_KEY: MessageCodec<LeaderKey> = message('LeaderKey', {
  name: bytesField(1),
  key: bytesField(2),
  rev: int64Field(3),
  lease: bigInt64Field(4),
})
export const CAMPAIGN_REQUEST: MessageCodec<CampaignRequest> = message('CampaignRequest', {
  name: bytesField(1),
  lease: bigInt64Field(2),
  value: bytesField(3),
})
export const CAMPAIGN_RESPONSE: MessageCodec<CampaignResponse> = message('CampaignResponse', {
  header: messageField(1, RESPONSE_HEADER),
  leader: messageField(2, LEADER_KEY),
})
export const PROCLAIM_REQUEST: MessageCodec<ProclaimRequest> = message('ProclaimRequest', {
  leader: messageField(1, LEADER_KEY),
  value: bytesField(2),
})
export const LEADER_REQUEST: MessageCodec<LeaderRequest> = message('LeaderRequest', { name: bytesField(1) })
export const LEADER_RESPONSE: MessageCodec<LeaderResponse> = message('LeaderResponse', {
  header: messageField(1, RESPONSE_HEADER),
  kv: messageField(2, KEY_VALUE),
})
export const HEADER_RESPONSE: MessageCodec<HeaderResponse> = message('HeaderResponse', {
  header: messageField(1, RESPONSE_HEADER),
})
