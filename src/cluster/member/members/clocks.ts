/**
 * Tracks the members' wall clocks, exchanged on connect and periodically. Offsets are kept against the local monotonic
 * clock, so stepping the local wall clock changes only this server's entry. With sparse links, a home server
 * relays the voters' clocks to the data servers that it is linked to.
 */
import { type MemberId } from '../../../platform/base/index.ts'
import { isClockSet, medianOf, middleClocks, type Clocks } from '../../../replication/replica/index.ts'
import type { StepDone, Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { Directory } from './directory.ts'
import type { ServerTransport } from '../groups/transport.ts'
import type { TokenClock } from '../users/token-time.ts'

const SEND_EVERY_MS = 10_000
/** Interval for checking whether the cluster has reached the feature level at which members exchange their clocks. */
const POLL_MS = 1_000

/** A step of the local wall clock that the peers learn of at once. */
const STEP_MS = 1_000
/** A reading that is further behind the estimate of its clock may only have been delayed. */
const LATE_READING_MS = 250
/** Such readings count once they have kept coming for this long. Those that a partition held back come all at once. */
const CONFIRM_MS = POLL_MS / 2

const encodable = (wallMs: number): number => Math.max(0, Math.floor(wallMs))

export interface MemberClocks extends TokenClock {
  /**
   * A clock with the voters' median wall time, so that one skewed clock expires no token or upload. Falls back to local
   * time, if that was ever set, until a majority has reported.
   */
  readonly agreed: Pick<World, 'clock'>
  /** The voters' median wall time, or undefined until a majority has reported. */
  agreedMs(): number | undefined
  /** The wall clocks of the home group's voters. */
  votersClocks(): Clocks
  onPeerClock(from: MemberId, wallMs: number): void
  onUp(peer: MemberId): void
}

export type ClocksContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  readonly self: MemberId
  readonly home: () => Pick<Metadata, 'status'> | undefined
  readonly directory: Pick<Directory, 'peers' | 'isSparse' | 'roleOf' | 'perMember'>
  readonly transport: Pick<ServerTransport, 'send'>
}

export function createMemberClocks({ world, tasks, self, home, directory, transport }: ClocksContext): MemberClocks {
  const { clock } = world
  /** Each member's wall clock minus the local monotonic clock. */
  const offsets = directory.perMember(new Map<MemberId, number>())
  /** Since when each member's readings have been behind its offset. */
  const behindSince = directory.perMember(new Map<MemberId, number>())
  let nextSendMs = Number.NEGATIVE_INFINITY
  let sentOffsetMs = 0

  const isData = (id: MemberId): boolean => directory.roleOf(id) === 'data'
  const voters = (): readonly MemberId[] => home()?.status().config.voters ?? []
  const votersClocks = (): { readonly server: MemberId; readonly wallMs: number }[] =>
    voters().flatMap((server) => {
      const offsetMs = offsets.get(server)
      if (server === self) return [{ server, wallMs: clock.wallMs() }]
      return offsetMs === undefined ? [] : [{ server, wallMs: clock.monotonicMs() + offsetMs }]
    })
  const sendClock = (peers: readonly MemberId[]): void => {
    const frame = { type: 'clock', wallMs: encodable(clock.wallMs()) } as const
    const isRelaying = directory.isSparse() && !isData(self)
    const clocks = isRelaying ? votersClocks().map(({ server, wallMs }) => ({ server, wallMs: encodable(wallMs) })) : []
    for (const peer of peers) transport.send(peer, isRelaying && isData(peer) ? { type: 'clocks', clocks } : frame)
  }
  /** The voters whose clocks were last relayed. A data server may lack a majority until it hears of another one. */
  let relayedVoters = ''
  const step = (ended: StepDone): void => {
    const known =
      directory.isSparse() && !isData(self)
        ? voters()
            .filter((id) => offsets.has(id))
            .join()
        : ''
    const nowMs = clock.monotonicMs()
    const offsetMs = clock.wallMs() - nowMs
    const hasStepped = Math.abs(offsetMs - sentOffsetMs) > STEP_MS
    if (nowMs >= nextSendMs || known !== relayedVoters || hasStepped) {
      sentOffsetMs = offsetMs
      // The peers believe a step back only when a second reading confirms it.
      nextSendMs = nowMs + (hasStepped ? CONFIRM_MS : SEND_EVERY_MS)
      relayedVoters = known
      sendClock(directory.peers)
    }
    ended()
  }
  tasks.begin({ name: 'tell-clocks', everyMs: POLL_MS, step })
  clock.skips?.join({ onSkip: (skippedMs) => offsets.forEach((offsetMs, id) => offsets.set(id, offsetMs + skippedMs)) })

  const onPeerClock = (from: MemberId, peerWallMs: number): void => {
    const nowMs = clock.monotonicMs()
    const offsetMs = peerWallMs - nowMs
    const isBehind = offsetMs < (offsets.get(from) ?? Number.NEGATIVE_INFINITY) - LATE_READING_MS
    const sinceMs = behindSince.get(from) ?? nowMs
    if (isBehind && nowMs - sinceMs < CONFIRM_MS) return void behindSince.set(from, sinceMs)
    behindSince.delete(from)
    return void offsets.set(from, offsetMs)
  }

  const readClocks = (): Clocks => {
    const nowMs = clock.monotonicMs()
    const ids = voters()
    const known: number[] = []
    for (const id of ids) {
      const offsetMs = offsets.get(id)
      if (id === self) known.push(clock.wallMs())
      else if (offsetMs !== undefined) known.push(nowMs + offsetMs)
    }
    return { voters: ids.length, known }
  }

  const agreedMs = (): number | undefined => medianOf(readClocks(), clock.wallMs())

  const readings = (): readonly number[] => {
    const clocks = readClocks()
    const middle = middleClocks(clocks)
    if (middle.length > 0) return middle
    const validClocks = [clock.wallMs(), ...clocks.known].filter(isClockSet)
    return validClocks.length > 0 ? validClocks : [clock.wallMs()]
  }
  const wallMs = (): number => agreedMs() ?? (readings()[0] as number)

  return {
    agreed: { clock: { ...clock, wallMs } },
    wallMs,
    readings,
    agreedMs,
    votersClocks: readClocks,
    onPeerClock,
    onUp: (peer) => sendClock([peer]),
  }
}
