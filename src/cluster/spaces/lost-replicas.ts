/**
 * Removes replicas of available spaces whose disk is lost. Only an operator can declare that: a server that peers
 * cannot reach may still accept client writes.
 */
import { ok, type MemberId, type Result } from '../../platform/base/index.ts'
import type { Metadata } from '../member/index.ts'
import { encodeSpaceChange, type SpaceReplica, type SpaceRecord } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'

/** Delay before replanning after a failed catalogue change. */
const RETRY_MS = 50

/**
 * The replica list after the next step of removing lost replicas: mark them leaving, then drop them. Undefined if none
 * or all are lost. If only joining replicas remain, they become permanent with the data they have.
 */
export function withoutLost(
  { copies }: Pick<SpaceRecord, 'copies'>,
  isLost: (replica: SpaceReplica) => boolean,
): readonly SpaceReplica[] | undefined {
  const lost = copies.filter(isLost)
  if (lost.length === 0 || lost.length === copies.length) return undefined
  if (lost.some(({ state }) => state !== 'leaving'))
    return copies.map((replica) =>
      lost.includes(replica) ? { ...replica, state: 'leaving', reason: 'drained' } : replica,
    )
  const remaining = copies.filter((replica) => !lost.includes(replica))
  return remaining.every(({ state }) => state === 'joining')
    ? remaining.map((replica) => ({ ...replica, state: 'stays' }))
    : remaining
}

/** Removes a server's replicas of available spaces from the catalogue, except a space's last one. */
export function removeLostReplicas(
  { home, clock }: { readonly home: Metadata; readonly clock: World['clock'] },
  server: MemberId,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const step = (): void =>
    home.linearizable(deadlineMs, (barrier) => {
      if (!barrier.ok) return done(barrier)
      for (const space of home.spaces()) {
        const copies =
          space.kind === 'available' ? withoutLost(space, (replica) => replica.server === server) : undefined
        if (copies === undefined) continue
        const { number, version, wanted } = space
        const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
        return home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
          if (result.ok) step()
          else if (clock.monotonicMs() + RETRY_MS < deadlineMs) clock.setTimer(RETRY_MS, step)
          else done(result)
        })
      }
      return done(ok())
    })
  step()
}
