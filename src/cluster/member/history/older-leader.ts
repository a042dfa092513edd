/**
 * Records leadership on behalf of an older server that keeps no event history. Otherwise its term would be reported as
 * an outage. Needed only during upgrades.
 */
import { LEVELS, type GroupId, type MemberId, type Term } from '../../../platform/base/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'

/**
 * Records a group's leader if it runs a version without event history. Call whenever a local replica learns of a
 * leader.
 */
export function recordOlderLeader(
  { eventHistory, levels, directory, self }: Pick<MemberState, 'eventHistory' | 'levels' | 'directory' | 'self'>,
  group: GroupId,
  leader: MemberId | undefined,
  term: Term,
): void {
  if (leader === undefined || leader === self) return
  const level = levels.ofGroup(HOME_GROUP).of(leader)
  if (level !== undefined && level < LEVELS.events)
    eventHistory.recordSpaceEvent(group, { type: 'follows', term, server: directory.nameOf(leader) })
}
