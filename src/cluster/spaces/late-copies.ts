/**
 * Notices copies here that stay behind because the disk is full. Such a copy could answer with old values for as long
 * as that lasts, so other servers are asked for reads and watches meanwhile.
 */
import type { GroupId } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import { HOME_GROUP } from '../member/index.ts'
import type { EndStep } from '../../platform/tasks/index.ts'
import { UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import type { SpaceKeeping } from './keeping.ts'

/** A copy is far behind once it has lacked something for so long that other servers have. */
export const FAR_BEHIND_MS = 10_000
const LOOK_MS = 1_000

export interface LateCopies {
  /** Whether the copy of the space on this server is far behind. */
  has(name: string): boolean
  /** Calls `told` with the name of each space whose copy here gets far behind. */
  listen(told: (name: string) => void): void
  close(): void
}

export function createLateCopies({ member, home, available }: SpaceKeeping): LateCopies {
  const { world, storage, groups, self, tasks } = member
  /** Since when copies lack something. */
  const sinceMs = new Map<GroupId, number>()
  const late = new Set<string>()
  const listeners: ((name: string) => void)[] = []

  const lackedForMs = (group: GroupId, nowMs: number): number => {
    const replica = groups.get(group)
    if (replica === undefined)
      return available.distances(group).find(({ memberId }) => memberId === self)?.behindMs ?? 0
    // What has come from the leader waits for the disk. So do the commits that follow it.
    const { lastIndex, durableIndex, role } = replica.status()
    if (role === 'leader' || lastIndex <= durableIndex) sinceMs.delete(group)
    else if (!sinceMs.has(group)) sinceMs.set(group, nowMs)
    return nowMs - (sinceMs.get(group) ?? nowMs)
  }

  const look = (ended: EndStep): void => {
    if (!storage.isFull()) {
      sinceMs.clear()
      late.clear()
      return ended(ok(), UNTIL_WOKEN)
    }
    const nowMs = world.clock.monotonicMs()
    for (const { name, number } of [{ name: 'default', number: HOME_GROUP }, ...home.spaces()]) {
      const isLate = lackedForMs(number, nowMs) >= FAR_BEHIND_MS
      if (isLate === late.has(name)) continue
      if (!isLate) late.delete(name)
      else {
        late.add(name)
        world.diagnostics.log('warn', 'copy-far-behind', { space: name })
        for (const told of listeners) told(name)
      }
    }
    return ended()
  }
  const { wake } = tasks.begin({ name: 'find-late-copies', everyMs: LOOK_MS, step: look })
  const stopListening = storage.listen({
    onLogFull: wake,
    onEnginePressure() {},
    onEngineDurable() {},
  })

  return {
    has: (name) => late.has(name),
    listen: (told) => void listeners.push(told),
    close: stopListening,
  }
}
