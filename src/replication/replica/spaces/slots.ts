/**
 * The rules of the scaling policy, checked when an entry is applied. Must be deterministic across replicas.
 *
 * Guarantees: (1) no member's slot is beyond the number of servers, so a hook that runs that many stops none that has
 * data; (2) the sizer cancels only its own drains.
 */
import { err, failure, ok, type Failure, type MemberId, type Result } from '../../../platform/base/index.ts'
import type { ScalingChange, ScalingPolicy, ScalingRecord, SlotNames, Slots } from '../../../protocol/wire/index.ts'
import { MIN_SCALING_VOTERS, slotName, slotOf, splitSlotName } from '../../../protocol/wire/index.ts'

/** What the rules need of a member. */
export type SlotMember = { readonly id: MemberId; readonly name: string; readonly role: string }

export function applyScalingChange(
  scaling: ScalingRecord,
  change: ScalingChange,
  members: readonly SlotMember[],
  drained: ReadonlySet<MemberId>,
): Result<ScalingRecord> {
  switch (change.type) {
    case 'advise': {
      const { needed, reasons, bottlenecks } = change
      return ok({ ...scaling, advice: { needed, reasons, bottlenecks } })
    }
    case 'setPolicy': {
      const slots = change.policy === undefined ? ok(undefined) : slotsFor(change.policy, scaling.slots, members)
      return slots.ok ? ok(withSlots(scaling, slots.value)) : slots
    }
    case 'resize': {
      const { slots } = scaling
      const { version, servers } = change
      if (slots === undefined || version !== scaling.version)
        return err(
          failure('config-change-refused', 'cannot resize: the number of servers or the policy has changed meanwhile'),
        )
      if (highestSlot(slots, members) > servers)
        return err(
          failure('config-change-refused', 'cannot shrink: a server has joined in a slot that was to be given up'),
        )
      const ids = new Set(members.map(({ id }) => id))
      const own = new Set(slots.draining)
      const draining = change.draining.filter((id) => ids.has(id) && (own.has(id) || !drained.has(id)))
      return ok(withSlots(scaling, { ...slots, servers, draining }))
    }
    default:
      return change satisfies never
  }
}

/** An operator who drains a server, or undoes that, takes the mark over from the sizer. */
export function afterOperatorDrain(scaling: ScalingRecord, server: MemberId): ScalingRecord {
  const { slots } = scaling
  if (slots?.draining.includes(server) !== true) return scaling
  return withSlots(scaling, { ...slots, draining: slots.draining.filter((id) => id !== server) })
}

/**
 * The record after a change of members. The entry that removes a server which the sizer has drained gives up its slot
 * if that is the highest, so the server cannot join again in between. A member that got its name later than its place,
 * as a replacement does, raises the number if it must.
 */
export function afterMemberChange(scaling: ScalingRecord, members: readonly SlotMember[]): ScalingRecord {
  const { slots } = scaling
  if (slots === undefined) return scaling
  const ids = new Set(members.map(({ id }) => id))
  const draining = slots.draining.filter((id) => ids.has(id))
  const freed = slots.draining.length - draining.length
  const servers = Math.max(slots.servers - freed, slots.min, highestSlot(slots, members))
  return freed === 0 && servers === slots.servers ? scaling : withSlots(scaling, { ...slots, servers, draining })
}

/** Why a server of this name may not join now, if it may not. */
export function checkSlot({ slots }: ScalingRecord, name: string): Failure | undefined {
  if (slots === undefined || (slotOf(slots, name) ?? Infinity) <= slots.servers) return undefined
  const range = `${slotName(slots, 1)} to ${slotName(slots, slots.servers)}`
  return failure(
    'no-slot',
    `the scaling policy wants the servers ${range}, and ${name || 'this one'} is not among them`,
  )
}

const withSlots = (scaling: ScalingRecord, slots: Slots | undefined): ScalingRecord => ({
  ...scaling,
  version: scaling.version + 1,
  slots,
})

const highestSlot = (names: SlotNames, members: readonly SlotMember[]): number =>
  members.reduce((highest, { name }) => Math.max(highest, slotOf(names, name) ?? 0), 0)

function slotsFor(policy: ScalingPolicy, before: Slots | undefined, members: readonly SlotMember[]): Result<Slots> {
  const voters = members.filter(({ role }) => role === 'voter').length
  if (voters < MIN_SCALING_VOTERS)
    return err(
      failure('invalid-request', `a scaling policy needs ${MIN_SCALING_VOTERS} voters, and there are ${voters}`),
    )
  if (policy.max < voters)
    return err(
      failure(
        'invalid-request',
        `cannot set the scaling policy: the maximum is ${policy.max}, but the ${voters} voters are never removed`,
      ),
    )
  const names = before === undefined ? slotNamesOf(members) : ok(before)
  if (!names.ok) return names
  const { prefix, first } = names.value
  const highest = highestSlot(names.value, members)
  // Otherwise one server named `db-900` would make the hook start 900.
  if (before === undefined && highest > Math.max(policy.max, members.length)) {
    const name = slotName(names.value, highest)
    return err(
      failure(
        'invalid-request',
        `cannot set the scaling policy: ${name} needs ${highest} slots, and the maximum is ${policy.max}`,
      ),
    )
  }
  const servers = Math.max(before?.servers ?? 0, policy.min, highest)
  return ok({ ...policy, prefix, first, servers, draining: [] })
}

function slotNamesOf(members: readonly SlotMember[]): Result<SlotNames> {
  const splits = members.map(({ name }) => splitSlotName(name))
  const prefix = splits[0]?.prefix ?? ''
  const misfit = members.find((_, index) => splits[index]?.prefix !== prefix)
  if (misfit?.name === '')
    return err(
      failure(
        'not-enough-started',
        `cannot set the scaling policy: member ${misfit.id.toString(16)} has not started yet, so it has no name`,
      ),
    )
  const first = splits.reduce((lowest, split) => Math.min(lowest, split?.number ?? lowest), Infinity)
  if (misfit === undefined && first <= 1) return ok({ prefix, first })
  const rule = 'a scaling policy needs servers that are numbered from 0 or 1, such as db-0, db-1, db-2'
  const fault = misfit === undefined ? `the lowest is ${prefix}${first}` : `${JSON.stringify(misfit.name)} does not fit`
  return err(failure('invalid-request', `${rule}: ${fault}`))
}
