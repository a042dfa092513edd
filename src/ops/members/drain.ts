/** Drains a server, and waits until its replicas have moved. */
import type { Client, SpaceInfo } from '../../client/index.ts'
import type { World } from '../../platform/world/index.ts'
import { allServersIn } from './all-servers.ts'

/** How often to poll for the replicas that remain on the draining server. */
const POLL_MS = 500
/** A drain is stalled if no replica has left the server for this long. */
const STALL_MS = 15_000

/** `left` are the spaces that still have a replica on the server. */
type DrainProgress = { readonly spaces: readonly SpaceInfo[]; readonly left: readonly SpaceInfo[] }

export type DrainListeners = {
  /** Called whenever the number of remaining replicas changes. */
  readonly onProgress?: (progress: DrainProgress) => void
  readonly onStall?: (progress: DrainProgress) => Promise<void>
}

/** `undone`: another operator has cancelled the drain. `no-target`: no other server may take the replicas. */
export type DrainResult = DrainProgress &
  (
    | { readonly type: 'drained'; readonly isAway: boolean; readonly isMember: boolean }
    | { readonly type: 'undone' | 'no-target' }
  )

const isHeldElsewhere = ({ kind, replicas }: SpaceInfo, id: bigint): boolean =>
  kind === 'available' && replicas.some(({ memberId, state }) => memberId !== id && state === undefined)

export async function drainServer(
  { clock }: Pick<World, 'clock'>,
  client: Client,
  id: bigint,
  { onProgress, onStall }: DrainListeners = {},
): Promise<DrainResult> {
  const isHosted = (space: SpaceInfo): boolean =>
    space.name !== 'default' && space.replicas.some(({ memberId }) => memberId === id)
  let { spaces, drained } = await client.spaces.drain(id)
  let reportedCount = -1
  for (let quietMs = 0; ; quietMs += POLL_MS) {
    const left = spaces.filter(isHosted)
    const self = allServersIn(spaces).find(({ memberId }) => memberId === id)
    const isAway = self?.isAway === true
    // A down server keeps its replicas of available spaces until it returns, because it may have unreplicated writes.
    // Do not wait for those.
    const isOnlyAway = isAway && quietMs >= STALL_MS && left.every((space) => isHeldElsewhere(space, id))
    if (left.length === 0 || isOnlyAway) return { type: 'drained', isAway, isMember: self !== undefined, spaces, left }
    if (self !== undefined && !drained.some(({ memberId }) => memberId === id)) return { type: 'undone', spaces, left }
    if (left.length !== reportedCount) {
      onProgress?.({ spaces, left })
      quietMs = 0
    }
    reportedCount = left.length
    if (quietMs >= STALL_MS) {
      quietMs = 0
      if (await hasNoTarget(client, drained)) return { type: 'no-target', spaces, left }
      await onStall?.({ spaces, left })
    }
    await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    // Unlike `spaces.list`, `spaces.drain` also lists the internal space that holds object metadata.
    ;({ spaces, drained } = await client.spaces.drain())
  }
}

/**
 * Whether no server may take a replica, however long the drain waits. A member that is away or has not started yet still
 * may.
 */
export async function hasNoTarget(client: Client, drained: readonly { readonly memberId: bigint }[]): Promise<boolean> {
  const { members } = await client.memberList({ linearizable: true })
  const closed = new Set([...drained.map(({ memberId }) => memberId), ...members.map(({ replaces }) => replaces)])
  return members.every(({ id, leaves }) => leaves === true || closed.has(id))
}
