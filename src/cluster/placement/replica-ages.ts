/**
 * Measures how long each replica has been listed. The cooldown of a moved replica counts the uptime. The other limits
 * on an age are a minute at most, so what this process has seen is enough for them.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { Uptime } from '../../platform/tasks/index.ts'
import type { ReplicaReason, SpaceRecord, SpaceReplica } from '../../protocol/wire/index.ts'

/** How long rebalancing leaves a replica where it, or an operator, has moved it. */
const REBALANCE_COOLDOWN_MS = 3_600_000

/** A space, or a placement group. */
type ListedReplicas = Pick<SpaceRecord, 'copies'> & { readonly number: number }

export interface ReplicaAges {
  /** Notes the listed replicas. Only changed records are examined. */
  update(spaces: readonly ListedReplicas[]): void
  readonly ageMs: (replica: MemberId) => number
}

const hasCooldown = (reason: ReplicaReason): boolean => reason === 'balance' || reason === 'asked'

/** Whether the replica must not move to even out the servers' replica counts. */
export const isCoolingDown = ({ id, reason }: SpaceReplica, ageMs: ReplicaAges['ageMs']): boolean =>
  hasCooldown(reason) && ageMs(id) <= REBALANCE_COOLDOWN_MS

/** Whether an operator has just moved the replica, which then also stays despite load and its leader zone. */
export const isPinned = (replica: SpaceReplica, ageMs: ReplicaAges['ageMs']): boolean =>
  replica.reason === 'asked' && isCoolingDown(replica, ageMs)

export function createReplicaAges(nowMs: () => number, uptime: Uptime): ReplicaAges {
  const listedMs = new Map<MemberId, number>()
  /** The timer's key of each replica with a cooldown. */
  const rebalanced = new Map<MemberId, string>()
  const records = new Map<number, ListedReplicas>()
  let lastSpaces: readonly ListedReplicas[] = []

  const replace = (number: number, record: ListedReplicas | undefined): void => {
    const copies = record?.copies ?? []
    for (const { id } of records.get(number)?.copies ?? []) {
      rebalanced.delete(id)
      if (!copies.some((replica) => replica.id === id)) listedMs.delete(id)
    }
    for (const { id, reason } of copies) {
      if (!listedMs.has(id)) listedMs.set(id, nowMs())
      if (hasCooldown(reason)) rebalanced.set(id, id.toString(16))
    }
    if (record === undefined) records.delete(number)
    else records.set(number, record)
  }

  const replaceChanged = (spaces: readonly ListedReplicas[]): void => {
    for (const space of spaces) if (records.get(space.number) !== space) replace(space.number, space)
    if (records.size === spaces.length) return
    const listed = new Set(spaces.map(({ number }) => number))
    for (const number of records.keys()) if (!listed.has(number)) replace(number, undefined)
  }

  return {
    update(spaces) {
      if (spaces !== lastSpaces) replaceChanged(spaces)
      lastSpaces = spaces
      const cooldowns = uptime.timers('cooldowns')
      // An empty list may only not be loaded yet.
      if (cooldowns === undefined || spaces.length === 0) return
      cooldowns.keepOnly(rebalanced.values())
      for (const key of rebalanced.values()) cooldowns.wait(key, REBALANCE_COOLDOWN_MS)
    },
    ageMs(replica) {
      const key = rebalanced.get(replica)
      const storedMs = key === undefined ? undefined : uptime.timers('cooldowns')?.ageMs(key)
      return Math.max(storedMs ?? 0, nowMs() - (listedMs.get(replica) ?? nowMs()))
    },
  }
}
