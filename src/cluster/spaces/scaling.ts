/** The calls about the cluster's size. Every server answers them from its metadata; `sizer.ts` decides. */
import { err, failure, ok, type Done, type Failure, type Result } from '../../platform/base/index.ts'
import { MAX_SERVERS, type MemberView } from '../../replication/replica/index.ts'
import type { ClientSession, ScalingPolicy, ScalingStatus, Slots } from '../../protocol/wire/index.ts'
import {
  checkTargetUtilization,
  DEFAULT_SHRINK_AFTER_MS,
  encodeSpaceChange,
  MIN_SCALING_VOTERS,
  slotName,
} from '../../protocol/wire/index.ts'
import { createSessionCheck, type MemberState, type Metadata } from '../member/index.ts'

export interface Scaling {
  /** The status by this server's metadata, which may be stale. */
  current(): Result<ScalingStatus>
  /** The status after a linearizable read. */
  status(deadlineMs: number, done: Done<ScalingStatus>): void
  /** Sets or ends the policy. Errors: invalid-request, not-enough-started, unimplemented, and those of any write. */
  setPolicy(
    policy: ScalingPolicy | undefined,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<ScalingStatus>,
  ): void
}

const MAX_SHRINK_AFTER_MS = 30 * 86_400_000

export function createScaling(member: MemberState, home: Metadata): Scaling {
  const { world, settings, identity } = member
  const limit = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  const checkSession = createSessionCheck(() => home.status().appliedIndex, home, identity.current.cluster)
  const current = (): Result<ScalingStatus> => ok(statusOf(home))
  const status: Scaling['status'] = (deadlineMs, done) =>
    home.linearizable(limit(deadlineMs), (barrier) => done(barrier.ok ? current() : barrier))
  return {
    current,
    status,
    setPolicy(requested, session, deadlineMs, done) {
      const refusal = requested && checkPolicy(requested)
      if (refusal !== undefined) return done(err(refusal))
      const policy = requested && { ...requested, shrinkAfterMs: requested.shrinkAfterMs || DEFAULT_SHRINK_AFTER_MS }
      const bytes = encodeSpaceChange({ type: 'setPolicy', policy })
      const propose = (): void =>
        home.propose({ kind: 'space', bytes, session, deadlineMs: limit(deadlineMs) }, (result) =>
          done(result.ok ? current() : result),
        )
      return status(deadlineMs, (allowed) => {
        if (!allowed.ok) return done(allowed)
        return checkSession(session, limit(deadlineMs), (stale) => (stale === undefined ? propose() : done(err(stale))))
      })
    },
  }
}

function checkPolicy({
  min,
  max,
  shrinkAfterMs,
  targetUtilizationPercent: target,
}: ScalingPolicy): Failure | undefined {
  const refusal = target === undefined ? undefined : checkTargetUtilization(target)
  if (refusal !== undefined) return refusal
  if (shrinkAfterMs > MAX_SHRINK_AFTER_MS)
    return failure(
      'invalid-request',
      `a scaling policy may wait at most 30 days before it shrinks the cluster, not ${shrinkAfterMs} ms`,
    )
  if (min >= MIN_SCALING_VOTERS && min <= max && max <= MAX_SERVERS) return undefined
  const rule = `${MIN_SCALING_VOTERS} ≤ minimum ≤ maximum ≤ ${MAX_SERVERS}`
  return failure('invalid-request', `a scaling policy needs ${rule}, not ${min} and ${max}`)
}

/** Whether a data server was admitted, and has not completed its first start. */
export const isUnstarted = ({ role, instance }: MemberView): boolean => role === 'data' && instance === undefined

function statusOf(home: Metadata): ScalingStatus {
  const { slots, advice } = home.scaling()
  const { members } = home.status().membership
  const count = members.filter(({ leaves }) => !leaves).length
  const needed = advice.needed || (slots?.servers ?? count)
  const status = { ...advice, members: count, needed, wanted: needed, draining: [], emptySlots: [] }
  if (slots === undefined) return status
  const { servers, draining, ...policy } = slots
  const marked = new Set(draining)
  return {
    ...status,
    wanted: servers,
    policy,
    draining: Array.from(new Set(members.filter(({ id }) => marked.has(id)).map(({ name }) => name))),
    emptySlots: emptySlotsOf(slots, members),
  }
}

/** The slots that wait for a server. A member that has never started, or is leaving, does not fill one. */
export function emptySlotsOf(slots: Slots, members: readonly MemberView[]): readonly string[] {
  const taken = new Set(members.filter((member) => !member.leaves && !isUnstarted(member)).map(({ name }) => name))
  return Array.from({ length: slots.servers }, (_, index) => slotName(slots, index + 1)).filter(
    (name) => !taken.has(name),
  )
}
