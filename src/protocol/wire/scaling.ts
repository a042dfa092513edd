/**
 * The cluster's size: the scaling policy, the number of servers that shall run, and the leader's advice. The record and
 * the changes are persisted and frozen; a change needs a new version number.
 */
import { failure, type Failure, type MemberId, type Result } from '../../platform/base/index.ts'
import type { Codec, Fields } from './codec.ts'
import { count, elsewhere, format, list, member, record, text, u16, u32, u8, word } from './codec.ts'

/** The operator's bounds. With a policy the cluster acts on its advice. */
export type ScalingPolicy = {
  /** The fewest servers. */
  readonly min: number
  /** The most servers. */
  readonly max: number
  /** How long fewer servers must have been enough before the cluster shrinks. */
  readonly shrinkAfterMs: number
  /** The mean CPU utilisation that the cluster is sized for, from 10 to 80. Default: 50. */
  readonly targetUtilizationPercent?: number
}

/** Servers are named `prefix` and a number, counted from `first` (0 or 1), as in a StatefulSet. Each name is a slot. */
export type SlotNames = {
  /** What each server's name begins with. */
  readonly prefix: string
  /** The number of the first server. */
  readonly first: number
}

/** `kind` is stable, for scripts; `text` is for people. */
export type ScalingNote = {
  /** A stable identifier. */
  readonly kind: string
  /** A sentence for people. */
  readonly text: string
}

export type ScalingAdvice = {
  /** The number of servers needed, whatever the policy allows. 0 means as many as there are. */
  readonly needed: number
  /** Why that number is needed, or what keeps the cluster from reaching it. */
  readonly reasons: readonly ScalingNote[]
  /** Load that more servers would not help. */
  readonly bottlenecks: readonly ScalingNote[]
}

export type Slots = ScalingPolicy &
  SlotNames & {
    /** The number of servers that shall run. No member's slot is beyond it. */
    readonly servers: number
    /** The members that the sizer drains in order to shrink. An operator's drains are not listed. */
    readonly draining: readonly MemberId[]
  }

export type ScalingRecord = {
  /** Increases when `slots` changes. */
  readonly version: number
  /** Undefined without a policy. */
  readonly slots: Slots | undefined
  readonly advice: ScalingAdvice
}

export type ScalingChange =
  /** Sets the policy, or ends it. Either cancels the sizer's drains. */
  | { readonly type: 'setPolicy'; readonly policy: ScalingPolicy | undefined }
  /** Sets the number of servers and the sizer's drains. Fails unless `version` matches the record. */
  | ({ readonly type: 'resize'; readonly version: number } & Pick<Slots, 'servers' | 'draining'>)
  | ({ readonly type: 'advise' } & ScalingAdvice)

export const NO_SCALING: ScalingRecord = {
  version: 0,
  slots: undefined,
  advice: { needed: 0, reasons: [], bottlenecks: [] },
}

/** A policy needs a home group that survives the loss of one server. */
export const MIN_SCALING_VOTERS = 3
export const DEFAULT_SHRINK_AFTER_MS = 900_000
export const TARGET_UTILIZATION_PERCENT = { min: 10, default: 50, max: 80 } as const

export function checkTargetUtilization(percent: number): Failure | undefined {
  const { min, max } = TARGET_UTILIZATION_PERCENT
  if (Number.isInteger(percent) && percent >= min && percent <= max) return undefined
  return failure(
    'invalid-request',
    `the target utilisation is a whole percentage from ${min} to ${max}, not ${percent}`,
  )
}

const POLICY: Fields<ScalingPolicy> = {
  min: u16,
  max: u16,
  shrinkAfterMs: count,
  targetUtilizationPercent: elsewhere(),
}
const SIZE: Fields<Pick<Slots, 'servers' | 'draining'>> = { servers: u16, draining: list(member) }
const notes: Codec<readonly ScalingNote[]> = list(record<ScalingNote>({ kind: text(), text: text() }))
const ADVICE: Fields<ScalingAdvice> = { needed: u32, reasons: notes, bottlenecks: notes }

const POLICY_FORM = word('form of a policy', ['none', 'plain', 'with target'])

/** Like `optional`. From the feature level `scalingTarget`, a third value of the presence flag announces a target. */
function optionalPolicy<Policy extends ScalingPolicy>(codec: Codec<Policy>): Codec<Policy | undefined> {
  return {
    put(writer, policy) {
      if (policy === undefined) return POLICY_FORM.put(writer, 'none')
      const target = policy.targetUtilizationPercent
      POLICY_FORM.put(writer, target === undefined ? 'plain' : 'with target')
      if (target !== undefined) u8.put(writer, target)
      return codec.put(writer, policy)
    },
    get(reader) {
      const form = POLICY_FORM.get(reader)
      if (form === 'none') return undefined
      const target = form === 'with target' && { targetUtilizationPercent: u8.get(reader) }
      return { ...codec.get(reader), ...target }
    },
    leastBytes: 1,
  }
}

/** The tags and fields of these changes among the catalogue's. */
export const SCALING_CHANGES: {
  readonly [Type in ScalingChange['type']]: readonly [
    tag: number,
    fields: Fields<Omit<Extract<ScalingChange, { type: Type }>, 'type'>>,
  ]
} = {
  setPolicy: [28, { policy: optionalPolicy(record(POLICY)) }],
  resize: [29, { version: u32, ...SIZE }],
  advise: [30, ADVICE],
}

const RECORD = format(
  'the record of scaling',
  1,
  record<ScalingRecord>({
    version: u32,
    slots: optionalPolicy(record<Slots>({ ...POLICY, prefix: text(), first: u8, ...SIZE })),
    advice: record(ADVICE),
  }),
)

export const encodeScalingRecord = (scaling: ScalingRecord): Uint8Array => RECORD.encode(scaling)
export const decodeScalingRecord = (bytes: Uint8Array): Result<ScalingRecord> => RECORD.decode(bytes)

/** Splits a server's name into a prefix and the number at its end. A number with leading zeros is none. */
export function splitSlotName(name: string): { readonly prefix: string; readonly number: number } | undefined {
  const [, prefix, digits] = /^(|.*\D)(0|[1-9]\d{0,8})$/s.exec(name) ?? []
  return prefix === undefined ? undefined : { prefix, number: Number(digits) }
}

/** How many servers must run for the one of this name to be among them. Undefined if the name is no slot. */
export function slotOf({ prefix, first }: SlotNames, name: string): number | undefined {
  const split = splitSlotName(name)
  return split?.prefix === prefix && split.number >= first ? split.number - first + 1 : undefined
}

export const slotName = ({ prefix, first }: SlotNames, slot: number): string => `${prefix}${first + slot - 1}`
