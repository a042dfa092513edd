/** Stores the scaling record with the catalogue, and keeps the catalogue's drains in step with the sizer's marks. */
import { EMPTY, invariant, ok, type MemberId, type Result, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ScalingChange, ScalingRecord } from '../../../protocol/wire/index.ts'
import { decodeScalingRecord, encodeScalingRecord, NO_SCALING } from '../../../protocol/wire/index.ts'
import { recordKey } from '../metadata-records.ts'
import { afterMemberChange, afterOperatorDrain, applyScalingChange, type SlotMember } from './slots.ts'

export type KnownSlots = { readonly membership: { readonly members: readonly SlotMember[] } }

/** The methods are called inside the engine's `applyBatch`. */
export interface ScalingStore {
  readonly current: ScalingRecord
  apply(change: ScalingChange, members: readonly SlotMember[], writer: EngineWriter): Result<Uint8Array>
  onMembers(members: KnownSlots, writer: EngineWriter): void
  onOperatorDrain(server: MemberId, writer: EngineWriter): void
}

export type Drains = {
  readonly drained: () => ReadonlySet<MemberId>
  readonly drain: (server: MemberId, isDrained: boolean, writer: EngineWriter) => void
}

export function openScalingStore(engine: EngineReader, space: SpaceId, { drained, drain }: Drains): ScalingStore {
  const key = recordKey(space, 'scaling', EMPTY)
  const stored = engine.get(key)
  const loaded = stored === undefined ? ok(NO_SCALING) : decodeScalingRecord(stored)
  invariant(loaded.ok, 'scaling-record', () => (loaded.ok ? '' : loaded.error.message))
  let current = loaded.value

  const write = (next: ScalingRecord, writer: EngineWriter): void => {
    if (next !== current) writer.put(key, encodeScalingRecord(next))
    current = next
  }
  const writeWithDrains = (next: ScalingRecord, writer: EngineWriter): void => {
    const [before, after] = [new Set(current.slots?.draining), new Set(next.slots?.draining)]
    for (const id of before) if (!after.has(id)) drain(id, false, writer)
    for (const id of after) if (!before.has(id)) drain(id, true, writer)
    write(next, writer)
  }
  return {
    get current() {
      return current
    },
    apply(change, members, writer) {
      const next = applyScalingChange(current, change, members, drained())
      if (!next.ok) return next
      writeWithDrains(next.value, writer)
      return ok(EMPTY)
    },
    onMembers(members, writer) {
      if (current.slots !== undefined) writeWithDrains(afterMemberChange(current, members.membership.members), writer)
    },
    onOperatorDrain: (server, writer) => write(afterOperatorDrain(current, server), writer),
  }
}
