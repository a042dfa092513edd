/** Messages of `skein.v1.Scaling`. Any server accepts these calls. Field numbers never change; fields may be added. */
import type { MessageCodec } from '../etcd/index.ts'
import {
  boolField,
  message,
  messageField,
  optional,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from '../etcd/index.ts'
import type { ScalingNote, ScalingPolicy, SlotNames } from './scaling.ts'

export const SCALING_PATHS = {
  status: '/skein.v1.Scaling/Status',
  /** Sets or ends the policy. Root only. */
  setPolicy: '/skein.v1.Scaling/SetPolicy',
} as const

/** With `serializable`, the server reads its local, possibly stale state, which works without a leader. */
export type ScalingStatusRequest = { readonly serializable: boolean }
/** Without `policy`, ends the policy. Its `shrinkAfterMs` may be 0 for the default. */
export type SetPolicyRequest = { readonly policy?: ScalingPolicy }

/** The cluster's size, and the leader's advice on it. */
export type ScalingStatus = {
  /** The number of members, running or not. */
  readonly members: number
  /** The number of servers that the load and the data need, whatever the policy allows. */
  readonly needed: number
  /** The number of servers that shall run now. Without a policy it equals `needed`, and is only advice. */
  readonly wanted: number
  /** The scaling policy, if one is set. */
  readonly policy?: ScalingPolicy & SlotNames
  /** Why `needed` differs from `members`, or what keeps the cluster from reaching it. */
  readonly reasons: readonly ScalingNote[]
  /** Load that more servers would not help. */
  readonly bottlenecks: readonly ScalingNote[]
  /** The servers that are drained in order to shrink. */
  readonly draining: readonly string[]
  /** The servers that shall run but have not joined. */
  readonly emptySlots: readonly string[]
}

const BOUNDS = {
  min: uint64Field(1),
  max: uint64Field(2),
  shrinkAfterMs: uint64Field(3),
  targetUtilizationPercent: optional(uint64Field(6)),
} as const
const POLICY = message<ScalingPolicy>('ScalingPolicy', BOUNDS)
const SLOTS = message<ScalingPolicy & SlotNames>('ScalingSlots', {
  ...BOUNDS,
  prefix: stringField(4),
  first: uint64Field(5),
})
const NOTE = message<ScalingNote>('ScalingNote', {
  kind: stringField(1),
  text: stringField(2),
})

export const SCALING_STATUS_REQUEST: MessageCodec<ScalingStatusRequest> = message('ScalingStatusRequest', {
  serializable: boolField(1),
})

export const SET_POLICY_REQUEST: MessageCodec<SetPolicyRequest> = message('SetPolicyRequest', {
  policy: messageField(1, POLICY),
})

export const SCALING_STATUS: MessageCodec<ScalingStatus> = message('ScalingStatus', {
  members: uint64Field(1),
  needed: uint64Field(2),
  wanted: uint64Field(3),
  policy: messageField(4, SLOTS),
  reasons: repeatedField(5, NOTE),
  bottlenecks: repeatedField(6, NOTE),
  draining: repeatedField(7, STRING),
  emptySlots: repeatedField(8, STRING),
})
