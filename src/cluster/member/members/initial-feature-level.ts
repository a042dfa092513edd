/**
 * Raises a new cluster to the newest feature level. An upgraded cluster instead waits for the operator, because raising
 * the level rules out a downgrade.
 */
import { NEWEST_FEATURE } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../../platform/tasks/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'

const RETRY_MS = 1_000

/** Whether this is the first incarnation of a bootstrap member. */
export function isFounder({ options, identity }: Pick<MemberState, 'options' | 'identity'>): boolean {
  const { joined, incarnation } = identity.current
  return !joined && incarnation === 1n && options.beginsAsOlder !== true
}

/** Whether this server has bootstrapped a cluster that has no writes yet. */
export const isNewCluster = (member: MemberState): boolean =>
  isFounder(member) && member.groups.get(HOME_GROUP)?.status().revision === 1

/**
 * Raises a new cluster's feature level; call on becoming leader. Waits for members that have not started, and gives up
 * if one runs an older version.
 */
export function raiseInitialLevel(member: MemberState): void {
  const { world, levels, settings, groups, tasks } = member
  const home = groups.get(HOME_GROUP)
  if (home === undefined || !isNewCluster(member)) return
  const step = (ended: StepDone): void => {
    if (home.status().role !== 'leader' || levels.isAnyOlder(NEWEST_FEATURE)) return raising.end()
    const untilMs = world.clock.monotonicMs() + settings.requestTimeoutMs
    return levels.need(NEWEST_FEATURE, untilMs, (result) => {
      ended(result)
      if (result.ok) raising.end()
    })
  }
  const backoff = { firstMs: RETRY_MS, longestMs: RETRY_MS }
  const raising = tasks.begin({ name: 'raise-level', everyMs: UNTIL_WOKEN, backoff, step })
  world.endOfTurn(raising.wake)
}
