/** The uptimes of the two groups whose leaders maintain the cluster. Without a local replica there are no timers. */
import { memoize } from '../../platform/base/index.ts'
import type { Uptime } from '../../platform/tasks/index.ts'
import { OBJECT_METADATA_SPACE, type SpaceRecord } from '../../protocol/wire/index.ts'
import type { MemberState } from '../member/index.ts'

const objectGroupIn = memoize((spaces: readonly SpaceRecord[]) => ({
  group: spaces.find(({ name }) => name === OBJECT_METADATA_SPACE)?.number,
}))

export const homeUptime = (member: MemberState): Uptime => ({
  timers: (task) => member.homeReplica()?.uptime.timers(task),
})

export const objectUptime = (member: MemberState): Uptime => ({
  timers(task) {
    const { group } = objectGroupIn(member.metadata()?.spaces() ?? [])
    return group === undefined ? undefined : member.groups.get(group)?.uptime.timers(task)
  },
})
