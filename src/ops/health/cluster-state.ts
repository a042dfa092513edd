/** Derives the leader, the participating members and write availability from all members' status. */
import { DISK_FULL_TEXT, type StatusResponse } from '../../protocol/etcd/index.ts'

/** The state of a server's process, as its supervisor reports it. */
export type ServerState = 'down' | 'starting' | 'up' | 'paused' | 'stopping'

/** The Raft term of a server that has never seen an election. */
const FIRST_TERM = 1

export type ServerProbe = {
  readonly name: string
  /** The server's member id. Undefined if the member list could not be fetched. */
  readonly id?: bigint | undefined
  /** The address at which the server responded, or its advertised address if it did not respond. */
  readonly address: string
  readonly status: StatusResponse | undefined
  readonly latencyMs: number
  /** Why the status request to this server failed, in a few words. */
  readonly problem: string | undefined
  /** True if the status request only timed out, so the server may just be overloaded. */
  readonly isSilent?: boolean | undefined
  /** The state of the server's process, if a supervisor on this machine runs it. */
  readonly process: ServerState | undefined
  /** Whether the member is a Raft voter. False for a learner, or a joining member that has not caught up yet. */
  readonly votes?: boolean | undefined
  /** True for a replaced member, which stays listed until its replicas have moved. */
  readonly leaves?: boolean | undefined
  /** True for a member that was added and has never started. */
  readonly isNew?: boolean | undefined
  /**
   * If this client cannot reach the server (firewall, tunnel, port mapping), the name of a peer that is connected to
   * it.
   */
  readonly seenBy?: string | undefined
  /** The Skein version of an unreachable server, as reported by a peer that is connected to it. */
  readonly versionSeen?: string | undefined
}

/** The cluster's state, derived from all status responses. */
export type ClusterState = {
  readonly probes: readonly ServerProbe[]
  readonly leader: number | undefined
  /** Per server: whether it follows the leader or, without a leader, whether it can vote. */
  readonly isParticipating: readonly boolean[]
}

export function clusterStateOf(probes: readonly ServerProbe[]): ClusterState {
  const statuses = probes.map((server) => server.status)
  const leader = leaderAmong(statuses) ?? unreachedLeader(probes)
  const id = leader === undefined ? undefined : (statuses[leader]?.leader ?? probes[leader]?.id)
  const highest = Math.max(0, ...statuses.map((status) => status?.raftTerm ?? 0))
  return {
    probes,
    leader,
    isParticipating: probes.map(({ status, seenBy }) => {
      if (status === undefined) return seenBy !== undefined
      // A server still in the first term while others are ahead has lost its disk. Its peers reject it, so it cannot
      // vote.
      return id === undefined ? status.raftTerm > FIRST_TERM || highest <= FIRST_TERM : status.leader === id
    }),
  }
}

/**
 * Returns the index of the leader that the highest term's servers name, if it is running but this client cannot reach
 * it.
 */
function unreachedLeader(probes: readonly ServerProbe[]): number | undefined {
  const highest = Math.max(0, ...probes.map(({ status }) => status?.raftTerm ?? 0))
  const reportedLeaders = new Set(probes.flatMap(({ status }) => (status?.raftTerm === highest ? [status.leader] : [])))
  const index = probes.findIndex(
    ({ id, seenBy }) => seenBy !== undefined && id !== undefined && reportedLeaders.has(id),
  )
  return index === -1 ? undefined : index
}

/** The number of voting members. */
export function votersIn({ probes }: ClusterState): number {
  return probes.filter(isVoter).length
}

/** What a summary calls the voters: `servers` only if no server is left out. */
export function votersNoun({ probes }: ClusterState): 'servers' | 'voters' {
  return probes.every(isVoter) ? 'servers' : 'voters'
}

function isVoter({ votes }: ServerProbe): boolean {
  return votes !== false
}

/** The number of voters that follow the leader, or can vote if there is none. */
export function participatingVoters({ probes, isParticipating }: ClusterState): number {
  return probes.filter((server, i) => isVoter(server) && isParticipating[i] === true).length
}

/** Whether a server is known to be running. */
export function isUp({ status, seenBy }: ServerProbe): boolean {
  return status !== undefined || seenBy !== undefined
}

/** The number of running voters. */
export function votersUp({ probes }: ClusterState): number {
  return probes.filter((server) => isVoter(server) && isUp(server)).length
}

/** Whether a server reports a full disk. It still votes and responds, but stores nothing. */
export function isFull({ status }: ServerProbe): boolean {
  return status?.errors.includes(DISK_FULL_TEXT) === true
}

/** The voters that follow the leader (or can vote, if there is none) but whose disks are full. */
export function fullVoters({ probes, isParticipating }: ClusterState): readonly ServerProbe[] {
  return probes.filter((server, i) => isVoter(server) && isParticipating[i] === true && isFull(server))
}

/** The number of voters that can store a write. */
export function writableVoters(cluster: ClusterState): number {
  return participatingVoters(cluster) - fullVoters(cluster).length
}

export function isWritable(cluster: ClusterState): boolean {
  return cluster.leader !== undefined && writableVoters(cluster) >= majorityOf(votersIn(cluster))
}

/**
 * False while an election is in progress. True if all running voters follow one leader, or too few run to elect one.
 */
export function isSettled(cluster: ClusterState): boolean {
  const upCount = votersUp(cluster)
  if (upCount < majorityOf(votersIn(cluster))) return cluster.leader === undefined
  return cluster.leader !== undefined && participatingVoters(cluster) === upCount
}

export function majorityOf(servers: number): number {
  return Math.floor(servers / 2) + 1
}

/**
 * Returns the index of the leader, which is the server that names itself in the highest term. A deposed leader may
 * still name itself in an older term.
 */
export function leaderAmong(statuses: readonly (StatusResponse | undefined)[]): number | undefined {
  let leaderIndex: number | undefined
  let term = -1
  for (const [i, status] of statuses.entries()) {
    if (status === undefined || status.raftTerm < term) continue
    if (status.raftTerm > term) leaderIndex = undefined
    term = status.raftTerm
    if (status.leader !== 0n && status.leader === status.header?.memberId) leaderIndex = i
  }
  return leaderIndex
}
