/** Indexes the replicas that servers have announced by space, so that one announcement costs only its own size. */
import type { MemberId } from '../../platform/base/index.ts'
import type { ServedReplica, SpaceStats } from '../../protocol/wire/index.ts'

/** The newest announced generation of a space. */
type Holders = {
  readonly space: ServedReplica['space']
  /** The leader first. */
  readonly servers: readonly MemberId[]
  readonly leader: MemberId | undefined
  readonly stats: SpaceStats | undefined
}

export interface Announcements {
  /** Replaces the server's list. */
  set(server: MemberId, replicas: readonly ServedReplica[]): void
  of(name: string): Holders | undefined
  names(): readonly string[]
  leaderChanges(): number
}

type Announced = { readonly server: MemberId; readonly replica: ServedReplica }

export function createAnnouncements(self: MemberId): Announcements {
  const byServer = new Map<MemberId, readonly ServedReplica[]>()
  const byName = new Map<string, { readonly all: readonly Announced[]; readonly holders: Holders }>()
  let leaderChanges = 0

  const update = (name: string, server: MemberId, replica: ServedReplica | undefined): void => {
    const before = byName.get(name)
    const announced = (before?.all ?? []).filter((entry) => entry.server !== server)
    // A server keeps its place, or calls would be forwarded to changing replicas.
    const index = server === self ? 0 : (before?.all.findIndex((entry) => entry.server === server) ?? -1)
    if (replica !== undefined) announced.splice(index < 0 ? announced.length : index, 0, { server, replica })
    const holders = announced.length === 0 ? undefined : merge(announced)
    if (holders === undefined) byName.delete(name)
    else byName.set(name, { all: announced, holders })
    if (holders?.leader !== before?.holders.leader || holders?.space !== before?.holders.space) leaderChanges++
  }

  return {
    set(server, replicas) {
      const names = new Set(replicas.map(({ name }) => name))
      for (const { name } of byServer.get(server) ?? []) if (!names.has(name)) update(name, server, undefined)
      for (const replica of replicas) update(replica.name, server, replica)
      if (replicas.length === 0) byServer.delete(server)
      else byServer.set(server, replicas)
    },
    of: (name) => byName.get(name)?.holders,
    leaderChanges: () => leaderChanges,
    names: () => Array.from(byName.keys()),
  }
}

function merge(announced: readonly Announced[]): Holders {
  const { space } = announced.reduce((entry, other) =>
    other.replica.space > entry.replica.space ? other : entry,
  ).replica
  const newest = announced.filter(({ replica }) => replica.space === space)
  // Trust the leader announced with the highest Raft term, because a partitioned server still reports an old leader.
  let latestLed: ServedReplica | undefined
  for (const { replica } of newest)
    if (replica.leader !== undefined && (latestLed === undefined || replica.term > latestLed.term)) latestLed = replica
  const leader = latestLed?.leader
  const inOrder = [
    ...newest.filter(({ server }) => server === leader),
    ...newest.filter(({ server }) => server !== leader),
  ]
  const stats = inOrder.find(({ replica }) => replica.figures !== undefined)?.replica.figures
  return { space, servers: inOrder.map(({ server }) => server), leader, stats }
}
