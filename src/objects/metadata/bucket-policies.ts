/** A bucket's policy record: the key prefixes that anonymous clients may read. A private bucket has none. */
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import { bytesField, message, repeatedField, STRING, type MessageCodec } from '../../protocol/etcd/index.ts'

export const POLICIES = 'f/'
export const policyKey = (bucket: string): Uint8Array => fromLatin1(POLICIES + bucket)

export type BucketPolicy = {
  /** Sorted, and none starts with another. The empty prefix is the whole bucket. */
  readonly prefixes: readonly string[]
  /** What GetBucketPolicy returns. Terraform reports drift if that is not the JSON that it sent. */
  readonly document: Uint8Array
}

const BUCKET_POLICY: MessageCodec<BucketPolicy> = message('BucketPolicy', {
  prefixes: repeatedField(1, STRING),
  document: bytesField(2),
})

export const decodeBucketPolicy: MessageCodec<BucketPolicy>['decode'] = BUCKET_POLICY.decode
export const encodeBucketPolicy: MessageCodec<BucketPolicy>['encode'] = BUCKET_POLICY.encode

/** Returns the public prefixes of a policy record. A missing or damaged record makes nothing public. */
export function publicPrefixesIn(record: Uint8Array | undefined): readonly string[] {
  const policy = decodeBucketPolicy(record ?? EMPTY)
  return policy.ok ? policy.value.prefixes : []
}
