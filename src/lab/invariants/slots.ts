/** Invariant: under a scaling policy no member is outside the number, so a hook that obeys it stops none. */
import { slotOf } from '../../protocol/wire/index.ts'
import { spaceId } from '../../platform/base/index.ts'
import type { Config } from '../../raft/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { createMembers, type openCatalogue } from '../../replication/replica/index.ts'

export function checkSlots(
  { scaling, drained }: ReturnType<typeof openCatalogue>,
  engine: EngineReader,
  config: Config,
): readonly string[] {
  const { slots } = scaling.current
  if (slots === undefined) return []
  const members = createMembers(spaceId(1))
  members.load(engine, config)
  return [
    ...members.membership.members
      .filter(({ name }) => (slotOf(slots, name) ?? 0) > slots.servers)
      .map(({ name }) => `slots: ${name} is a member, and only ${slots.servers} servers are to run`),
    ...slots.draining
      .filter((id) => !drained.has(id))
      .map((id) => `slots: the sizer has marked ${id.toString(16)}, which is not drained`),
  ]
}
