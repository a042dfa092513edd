/** Collects what an embedding application's waits depend on. */
import { NEWEST_FEATURE, ok, SERVER_DEFAULTS } from '../platform/base/index.ts'
import { whyNotReady } from '../api/etcd/index.ts'
import { rootToken, type ServerCondition, type ServerOptions } from '../cluster/member/index.ts'
import type { Server } from '../cluster/spaces/index.ts'
import type { BlobReplicaSets } from '../objects/placement-groups/index.ts'
import type { World } from '../platform/world/index.ts'
import { startBackfill, type Backfill } from './backfill.ts'
import { createDataRisks, dependentsIn, type DataRisks } from './data-risks.ts'

/** What keeps a deploy from losing data. */
export type Guards = {
  readonly risks: DataRisks
  readonly backfill: Backfill
  /** Why the next step of a deploy is not safe, although this server has caught up. */
  readonly problem: () => string | undefined
}

const REPLACED =
  'replaced: another server has taken this member’s place. Start that server instead. If it is gone, start this one on an empty directory, with `replaceLostDisk` or after skein member replace'

const FOUNDER: Backfill = {
  problem: () => undefined,
  hasCopied: () => true,
  release: (done) => done(ok()),
  close: (done) => done(),
}

export function startGuards(
  world: World,
  { name, dataDirectory, electionTimeoutMs = SERVER_DEFAULTS.electionTimeoutMs }: ServerOptions,
  server: Server,
  blobs: BlobReplicaSets,
  warn: (message: string) => void,
): Guards {
  const { memberId: self, tasks, requests } = server
  const risks = createDataRisks(self, server.replicaView, blobs)
  const guardsWith = (backfill: Backfill): Guards => ({
    risks,
    backfill,
    problem: () => (server.isReplaced() ? REPLACED : backfill.problem()),
  })
  if (!server.hasJoined) return guardsWith(FOUNDER)
  const canReceive = (): boolean => requests.problem('vote') === undefined || server.replicaView().isNewcomer(self)
  const backfill = startBackfill({
    world,
    tasks,
    self,
    dataDirectory,
    electionTimeoutMs,
    name,
    isCurrent: () => requests.problem('data') === undefined && canReceive(),
    risks: () => risks.withoutReplaced(),
    hasVote: () => requests.problem('vote') === undefined,
    announce: server.announceBackfill,
    downNames: () => server.replicaView().downNames(),
    pollJoining: (done) => blobs.pollJoining(done),
    warn,
  })
  server.setVoteCondition(backfill.hasCopied)
  return guardsWith(backfill)
}

export function conditionOf(server: Server, guards: Guards): ServerCondition {
  const { requests, levels } = server
  const restore = requests.clusterRestore()
  const awaitsLevel =
    !levels.hasFloor() || levels.awaitsInitialLevel() || levels.staleLevelError(NEWEST_FEATURE) !== undefined
  const risks = guards.risks.withoutSelf()
  return {
    status: server.status(),
    unready: whyNotReady(requests, guards.problem),
    clusterProblem: server.discovery.problem(),
    levelAwaits: awaitsLevel ? levels.unreported() : undefined,
    restore: restore === undefined ? 'none' : restore.done < restore.steps ? 'running' : 'finished',
    hasQuorum: server.spaces.margins().some(({ space, margin }) => space === 'default' && margin >= 0),
    dependents: dependentsIn(risks),
    immovable: risks.filter(({ isHosted, canMove }) => isHosted && !canMove).map(({ name }) => name),
    peers: server.homePeers(),
    rootToken: rootToken(server, server.keys.signing),
  }
}
