/**
 * `skein.v1.Files` messages for bucket versioning and for undeleting objects. Field numbers never change; fields may be
 * added.
 */
import type { MessageCodec } from '../etcd/index.ts'
import { boolField, BYTES, bytesField, message, repeatedField, stringField, uint64Field } from '../etcd/index.ts'

export type VersioningRequest = {
  readonly bucket: string
  /** `show` only reads; `on` enables versioning; `off` suspends it and keeps existing versions. */
  readonly act: string
  /** Days to retain a noncurrent version. */
  readonly days: number
}

export type VersioningResponse = {
  /** The bucket's versioning state: `never` enabled, `on`, or `off` (suspended). */
  readonly state: string
  /** Days until the earliest bucket-wide lifecycle rule expires noncurrent versions. 0 if there is no such rule. */
  readonly days: number
  /**
   * Enabled lifecycle rules that expire objects or versions. Omits the retention rule set by this RPC if `days` fully
   * describes it.
   */
  readonly rules: readonly RuleSummary[]
  readonly flaws: readonly RuleFlaw[]
}

/** What a lifecycle rule expires. A number is 0 if the rule does not have it. */
export type RuleSummary = {
  /** The rule's id. */
  readonly id: string
  /** The key prefix to which the rule applies. */
  readonly prefix: string
  /** Whether the rule applies only to objects of some sizes. */
  readonly hasSizeFilter: boolean
  /** Current objects expire at this age, or from this date on. */
  readonly days: number
  /** The date from which current objects expire, in Unix milliseconds. */
  readonly dateMs: number
  /** Noncurrent versions expire after this many days, except for the newest `newerNoncurrentVersions`. */
  readonly noncurrentDays: number
  /** The number of noncurrent versions that are kept whatever their age. */
  readonly newerNoncurrentVersions: number
}

/** A lifecycle rule, stored by an older Skein release, that does not behave as it is written. `flaw` says how. */
export type RuleFlaw = {
  /** The rule's id. */
  readonly id: string
  /** How the rule's behaviour differs from what it says. */
  readonly flaw: string
}

const RULE_SUMMARY: MessageCodec<RuleSummary> = message('RuleSummary', {
  id: stringField(1),
  prefix: stringField(2),
  hasSizeFilter: boolField(3),
  days: uint64Field(4),
  dateMs: uint64Field(5),
  noncurrentDays: uint64Field(6),
  newerNoncurrentVersions: uint64Field(7),
})
const RULE_FLAW: MessageCodec<RuleFlaw> = message('RuleFlaw', {
  id: stringField(1),
  flaw: stringField(2),
})

export const VERSIONING_REQUEST: MessageCodec<VersioningRequest> = message('KeepRequest', {
  bucket: stringField(1),
  act: stringField(2),
  days: uint64Field(3),
})
export const VERSIONING_RESPONSE: MessageCodec<VersioningResponse> = message('KeepResponse', {
  state: stringField(1),
  days: uint64Field(2),
  rules: repeatedField(3, RULE_SUMMARY),
  flaws: repeatedField(4, RULE_FLAW),
})

export type UndeleteRequest = {
  readonly bucket: string
  readonly prefix: Uint8Array
  /** Restores objects that existed this long ago. A duration, so that the caller's clock does not matter. */
  readonly withinMs: number
  readonly isDryRun: boolean
  /** Also restores objects that a lifecycle rule has expired. */
  readonly withExpired: boolean
  /** Leaves an object deleted if it would be public by a policy that is newer than its deletion. */
  readonly keepsPrivate: boolean
  /** `prefix` is a whole key. Servers before 0.12.0 ignore this. */
  readonly isExact: boolean
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: Uint8Array
}
/** One page of undeleted object keys. `next` is the pagination token, empty on the last page. */
export type UndeleteResponse = {
  readonly keys: readonly Uint8Array[]
  readonly next: Uint8Array
  /** The upcoming expiration of each undeleted object that a lifecycle rule covers. */
  readonly expirations: readonly Expiration[]
  /** The keys that `keepsPrivate` has left deleted. */
  readonly withheld: readonly Uint8Array[]
}

/** When a lifecycle rule will expire an undeleted object. */
export type Expiration = {
  /** The object's key. */
  readonly key: string
  /** The id of the lifecycle rule that will expire the object. */
  readonly rule: string
  /** When the object expires, in Unix milliseconds. */
  readonly atMs: number
  /**
   * The object is already old enough for its lifecycle rule, so the next daily pass expires it, at `atMs` or before.
   */
  readonly isDue: boolean
}

const EXPIRATION: MessageCodec<Expiration> = message('Expiration', {
  key: stringField(1),
  rule: stringField(2),
  atMs: uint64Field(3),
  isDue: boolField(4),
})

export const UNDELETE_REQUEST: MessageCodec<UndeleteRequest> = message('UndeleteRequest', {
  bucket: stringField(1),
  prefix: bytesField(2),
  withinMs: uint64Field(3),
  isDryRun: boolField(4),
  withExpired: boolField(5),
  after: bytesField(6),
  keepsPrivate: boolField(7),
  isExact: boolField(8),
})
export const UNDELETE_RESPONSE: MessageCodec<UndeleteResponse> = message('UndeleteResponse', {
  keys: repeatedField(1, BYTES),
  next: bytesField(2),
  expirations: repeatedField(3, EXPIRATION),
  withheld: repeatedField(4, BYTES),
})
