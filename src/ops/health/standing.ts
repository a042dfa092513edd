/** Concludes from all members' answers who leads, which members take part, and whether the cluster takes writes. */
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import { DISK_FULL_TEXT } from '../../protocol/etcd/index.ts'

/** The state of a server's process, as its supervisor reports it. */
export type ServerState = 'down' | 'starting' | 'up' | 'paused' | 'stopping'

/** The term of a cluster that nobody has led yet. */
const FIRST_TERM = 1

export type Asked = {
  readonly name: string
  /** The member's id. Undefined if nobody could tell the list of members. */
  readonly id?: bigint | undefined
  /** The address that answered, or the member's own address if none did. */
  readonly address: string
  readonly status: StatusResponse | undefined
  readonly latencyMs: number
  /** Why there is no status, in a few words. */
  readonly problem: string | undefined
  /** True if there is no status only because none came in time. Then the server may be busy. */
  readonly isSilent?: boolean | undefined
  /** The state of the server's process, if a supervisor on this machine runs it. */
  readonly process: ServerState | undefined
  /** False for a member that only gets the data, for good or until it has caught up. */
  readonly votes?: boolean | undefined
  /** True for a member that was replaced, and is listed until its copies have moved. */
  readonly leaves?: boolean | undefined
  /** True for a member that was added and has never started. */
  readonly isNew?: boolean | undefined
  /**
   * The name of a server that answered here and has a connection with this one, which did not answer. So this one runs,
   * but its address cannot be reached from here, for example because of a firewall, a tunnel or a mapped port.
   */
  readonly seenBy?: string | undefined
  /** The version of this server, as the server in `seenBy` reports it. */
  readonly versionSeen?: string | undefined
}

/** What follows from all answers together. */
export type Standing = {
  readonly asked: readonly Asked[]
  readonly leader: number | undefined
  /** For each server, whether it follows the leader. If nobody leads, whether it may take part in an election. */
  readonly takesPart: readonly boolean[]
}

export function standingOf(asked: readonly Asked[]): Standing {
  const statuses = asked.map((server) => server.status)
  const leader = leaderAmong(statuses) ?? unreachedLeader(asked)
  const id = leader === undefined ? undefined : (statuses[leader]?.leader ?? asked[leader]?.id)
  const highest = Math.max(0, ...statuses.map((status) => status?.raftTerm ?? 0))
  return {
    asked,
    leader,
    takesPart: asked.map(({ status, seenBy }) => {
      if (status === undefined) return seenBy !== undefined
      // If a server is in the first term and the others are further, it has lost its disk. The others refuse it, so it
      // cannot vote.
      return id === undefined ? status.raftTerm > FIRST_TERM || highest <= FIRST_TERM : status.leader === id
    }),
  }
}

/** Returns the leader that the answers of the highest term name, if it runs but cannot be reached from here. */
function unreachedLeader(asked: readonly Asked[]): number | undefined {
  const highest = Math.max(0, ...asked.map(({ status }) => status?.raftTerm ?? 0))
  const named = new Set(asked.flatMap(({ status }) => (status?.raftTerm === highest ? [status.leader] : [])))
  const at = asked.findIndex(({ id, seenBy }) => seenBy !== undefined && id !== undefined && named.has(id))
  return at === -1 ? undefined : at
}

/** The number of voters. A majority of them is needed. */
export function votersIn({ asked }: Standing): number {
  return asked.filter(isVoter).length
}

function isVoter({ votes }: Asked): boolean {
  return votes !== false
}

/** The number of voters that take part. */
export function takingPart({ asked, takesPart }: Standing): number {
  return asked.filter((server, i) => isVoter(server) && takesPart[i] === true).length
}

/** Whether a server is known to run. */
export function isUp({ status, seenBy }: Asked): boolean {
  return status !== undefined || seenBy !== undefined
}

/** The number of voters that run. */
export function votersUp({ asked }: Standing): number {
  return asked.filter((server) => isVoter(server) && isUp(server)).length
}

/** Whether a server says that its disk is full. It goes on to vote and to answer, but stores nothing. */
export function isFull({ status }: Asked): boolean {
  return status?.errors.includes(DISK_FULL_TEXT) === true
}

/** The voters that take part although their disks are full. */
export function fullVoters({ asked, takesPart }: Standing): readonly Asked[] {
  return asked.filter((server, i) => isVoter(server) && takesPart[i] === true && isFull(server))
}

/** The number of voters that can store a write. */
export function storing(standing: Standing): number {
  return takingPart(standing) - fullVoters(standing).length
}

export function isWritable(standing: Standing): boolean {
  return standing.leader !== undefined && storing(standing) >= majorityOf(votersIn(standing))
}

/**
 * Whether the answers will not change by themselves: either too few voters run to elect a leader, or all that run
 * follow one. If not, an election is under way, and it is worth asking again.
 */
export function isSettled(standing: Standing): boolean {
  const there = votersUp(standing)
  if (there < majorityOf(votersIn(standing))) return standing.leader === undefined
  return standing.leader !== undefined && takingPart(standing) === there
}

export function majorityOf(servers: number): number {
  return Math.floor(servers / 2) + 1
}

/**
 * Returns the index of the leader, which is the server that names itself in the highest term. A deposed leader may
 * still name itself in an older term.
 */
export function leaderAmong(statuses: readonly (StatusResponse | undefined)[]): number | undefined {
  let found: number | undefined
  let term = -1
  for (const [i, status] of statuses.entries()) {
    if (status === undefined || status.raftTerm < term) continue
    if (status.raftTerm > term) found = undefined
    term = status.raftTerm
    if (status.leader !== 0n && status.leader === status.header?.memberId) found = i
  }
  return found
}
