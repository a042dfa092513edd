/** etcd's lease messages as TypeScript values; times to live are seconds. Source: etcd 3.4 `etcdserverpb/rpc.proto`. */
import type { ResponseHeader } from './etcd-types.ts'

/**
 * `id` 0 lets the server choose. `ttl` is any int64; the server rejects one that is too large. `name` is the client's
 * name, a Skein extension here and in the responses.
 */
export type LeaseGrantRequest = { readonly ttl: bigint; readonly id: bigint; readonly name?: string }
/** The response of LeaseGrant. etcd 3.4 never sets its `error` field. */
export type LeaseGrantResponse = {
  readonly header?: ResponseHeader
  readonly id: bigint
  readonly ttl: number
  readonly error: string
}

export type LeaseRevokeRequest = { readonly id: bigint }
export type LeaseRevokeResponse = { readonly header?: ResponseHeader }

export type LeaseKeepAliveRequest = { readonly id: bigint }
/** If `ttl` is 0 there is no such lease. */
export type LeaseKeepAliveResponse = { readonly header?: ResponseHeader; readonly id: bigint; readonly ttl: number }

export type LeaseTimeToLiveRequest = { readonly id: bigint; readonly keys: boolean }
/** `ttl` is the time that remains. If it is -1 there is no such lease. */
export type LeaseTimeToLiveResponse = {
  readonly header?: ResponseHeader
  readonly id: bigint
  readonly ttl: number
  readonly grantedTtl: number
  readonly keys: readonly Uint8Array[]
  readonly name?: string
}

export type LeaseStatus = { readonly id: bigint; readonly name?: string }
export type LeaseLeasesResponse = { readonly header?: ResponseHeader; readonly leases: readonly LeaseStatus[] }
