/**
 * Drains a member of space replicas and blobs before any command removes it. Otherwise successive removals could lose
 * all replicas of a space or object.
 */
import { err, failure, ok, type MemberId, type Result, type Failure } from '../../../platform/base/index.ts'
import {
  drainStates,
  isRemovalRejected,
  mayHoldBlobs,
  memberWithId,
  spacesOn,
} from '../../../replication/replica/index.ts'
import { encodeSpaceChange, OBJECT_METADATA_SPACE, type SpaceRecord } from '../../../protocol/wire/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import { isConnected, type MemberState } from '../member.ts'

/** Interval for checking whether a draining member still has replicas. */
const POLL_MS = 50
/** Maximum number of spaces named in the error for an unfinished drain. */
const MAX_NAMES = 5

/** `undo` cancels the drain. Call it if the member is not removed after all. */
export type Drained = { readonly undo: () => void }

const lostDiskAdvice = (name: string, id: MemberId): string =>
  `${name} is unreachable, and may have writes that no other server has. If its disk is gone: skein member remove ${id.toString(16)} --disk-lost`

/** The spaces whose last replica cannot leave the server, because every member is drained or being replaced. */
export function strandedOn(
  home: Metadata,
  server: MemberId,
  drained: ReturnType<Metadata['drained']> = home.drained(),
): readonly SpaceRecord[] {
  const { members } = home.status().membership
  const drainStateOf = drainStates(members, drained)
  if (members.some((member) => drainStateOf(member) === 'open')) return []
  return spacesOn(home.spaces(), server).filter(({ copies }) =>
    copies.every((replica) => (replica.server === server) === (replica.state !== 'leaving')),
  )
}

function listOf(names: readonly string[]): string {
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : ''
  return `${names.slice(0, MAX_NAMES).join(', ')}${more}`
}

/** The advice is in the message, because hints do not reach clients. */
export function lastReplicaFailure(name: string, stranded: readonly SpaceRecord[]): Failure {
  const spaces = listOf(stranded.map((space) => space.name))
  const advice = 'Add a server, or let one hold replicas again: skein member undrain SERVER'
  return failure(
    'invalid-request',
    `${name} has the last replica of ${spaces}, and all other servers are drained. ${advice}`,
  )
}

/**
 * Drains the member and calls back once it has no replicas. After a timeout the drain continues, and a retry waits for
 * it. Errors: config-change-refused (names the spaces), invalid-request (no server may take them), and those of any write.
 */
export function drainMember(
  state: MemberState,
  home: Metadata,
  id: MemberId,
  deadlineMs: number,
  done: (result: Result<Drained>) => void,
): void {
  const { world, settings, directory } = state
  const untilMs = Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  const hasBlobs = (): boolean => mayHoldBlobs(memberWithId(home.status().membership, id), home.spaces())
  const remainingSpaces = (): readonly string[] => {
    const names = home
      .spaces()
      .flatMap(({ name, copies }) => (copies.some(({ server }) => server === id) ? [name] : []))
    // Check for blobs separately: they are also stored on servers without a replica of the object metadata space.
    return names.includes(OBJECT_METADATA_SPACE) || !hasBlobs() ? names : [...names, OBJECT_METADATA_SPACE]
  }
  /** Whether the member being drained is unreachable and may hold unreplicated writes of an available space. */
  const mayHoldUnreplicatedWrites = (): boolean =>
    !isConnected(state, id) &&
    home.spaces().some(({ kind, copies }) => kind === 'available' && copies.some(({ server }) => server === id))
  const drain = (isDrained: boolean, then: (result: Result<unknown>) => void): void => {
    const bytes = encodeSpaceChange({ type: 'drain', server: id, isDrained })
    home.propose({ kind: 'space', bytes, session: undefined, deadlineMs: untilMs }, then)
  }
  const awaitEmpty = (undo: () => void): void => {
    const names = remainingSpaces()
    if (names.length === 0) return done(ok({ undo }))
    const stranded = strandedOn(home, id)
    if (stranded.length > 0) {
      undo()
      return done(err(lastReplicaFailure(directory.nameOf(id), stranded)))
    }
    // Stop polling early enough for the "still draining" error to reach the client before its deadline.
    if (world.clock.monotonicMs() + 2 * POLL_MS < untilMs)
      return void world.clock.setTimer(POLL_MS, () => awaitEmpty(undo))
    const member = directory.nameOf(id)
    const why = `the replicas of ${listOf(names)} still have to leave ${member}. They keep moving: repeat the request to wait for them`
    return done(
      err(
        failure('config-change-refused', mayHoldUnreplicatedWrites() ? `${why}. ${lostDiskAdvice(member, id)}` : why),
      ),
    )
  }

  return home.linearizable(untilMs, (barrier) => {
    if (!barrier.ok) return done(barrier)
    const { config, membership } = home.status()
    const isActive = (member: MemberId): boolean => isConnected(state, member)
    // Do not drain the member if the leader is going to reject its removal anyway.
    if (isRemovalRejected(id, membership.members, { config, isActive })) return done(ok({ undo: () => undefined }))
    if (home.drained().has(id)) return awaitEmpty(() => undefined)
    // Drain even a member without replicas, so that a concurrently created space places none there.
    return drain(true, (drained) => (drained.ok ? awaitEmpty(() => drain(false, () => undefined)) : done(drained)))
  })
}
