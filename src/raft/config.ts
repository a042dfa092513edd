/** Raft configurations and the transitions between them, including joint consensus (dissertation chapter 4). */
import { err, failure, ok, type MemberId, type Result } from '../platform/base/index.ts'
import type { Config, ConfigChange } from './types.ts'

const byId = (a: bigint, b: bigint): number => (a < b ? -1 : a > b ? 1 : 0)

function sorted(ids: Iterable<MemberId>): MemberId[] {
  return [...new Set(ids)].sort(byId)
}

/** The `level` field of a configuration. Omitted for feature level 0, to keep the old encoding. */
function withLevel(level: number): Pick<Config, 'level'> {
  return level > 0 ? { level } : {}
}

export function isJoint(config: Config): boolean {
  return config.votersOutgoing.length > 0
}

export function isVoter(config: Config, id: MemberId): boolean {
  return config.voters.includes(id) || config.votersOutgoing.includes(id)
}

/** All members that receive the log: voters of both sets, and learners. */
export function membersOf(config: Config): MemberId[] {
  return sorted([...config.voters, ...config.votersOutgoing, ...config.learners, ...config.learnersNext])
}

/**
 * Returns the configuration to append for a change. If at most one voter is added or removed, it is the final one,
 * because old and new majorities overlap. Otherwise it is a joint one. Failure: config-change-refused if another change
 * is under way or the new membership is not possible.
 */
export function enterChange(config: Config, change: ConfigChange): Result<Config> {
  const refuse = (why: string): Result<Config> => err(failure('config-change-refused', why))
  if (isJoint(config)) return refuse('another membership change is under way')
  const voters = sorted(change.voters)
  const learners = sorted(change.learners)
  if (voters.length === 0) return refuse('a group needs at least one voter')
  if (learners.some((id) => voters.includes(id))) return refuse('a member cannot be voter and learner at once')
  const level = withLevel(Math.max(config.level ?? 0, change.level ?? 0))
  const added = voters.filter((id) => !config.voters.includes(id))
  const removed = config.voters.filter((id) => !voters.includes(id))
  if (added.length + removed.length <= 1 && !removed.some((id) => learners.includes(id))) {
    return ok({ voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false, ...level })
  }
  return ok({
    voters,
    votersOutgoing: config.voters,
    learners: learners.filter((id) => !config.voters.includes(id)),
    // A member that still votes in the outgoing set cannot be a learner yet.
    learnersNext: learners.filter((id) => config.voters.includes(id)),
    autoLeave: true,
    ...level,
  })
}

/** Returns the final configuration that ends a joint one. */
export function leaveJointConfig(config: Config): Config {
  return {
    voters: config.voters,
    votersOutgoing: [],
    learners: sorted([...config.learners, ...config.learnersNext]),
    learnersNext: [],
    autoLeave: false,
    ...withLevel(config.level ?? 0),
  }
}
