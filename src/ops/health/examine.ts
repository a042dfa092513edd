/** Runs the health checks that need only API responses, for the web console. `skein doctor` also reads local files. */
import type { SpaceInfo } from '../../client/index.ts'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import { rootCausesOf } from './root-causes.ts'
import { examineCluster } from './cluster.ts'
import type { Commands } from './commands.ts'
import type { Scrape } from './prometheus.ts'
import { errorsFirst, mergeFindings, type Finding } from './findings.ts'
import { examineLeaving } from './leaving-members.ts'
import { examineObjectGroups, marginOf, type Margin } from './failure-margin.ts'
import { examineSpaces } from './spaces.ts'
import { clusterStateOf, type ServerProbe, type ClusterState } from './cluster-state.ts'
import { unreadMetrics } from './unexamined.ts'
import { withPeerConnections } from './peer-reachability.ts'

/** One member's status, or a short reason why the request failed. */
export type MemberResponse = {
  readonly status?: StatusResponse | undefined
  readonly problem?: string | undefined
  /** True if the request failed only by timing out. */
  readonly isSilent?: boolean | undefined
  readonly latencyMs?: number
  /**
   * If this client cannot reach the member, the name of a peer that is connected to it, which shows that it is running.
   */
  readonly seenBy?: string | undefined
}

export type ClusterResponses = {
  readonly members: readonly Member[]
  /** Responses by member id. A missing member did not respond. */
  readonly responses: ReadonlyMap<bigint, MemberResponse>
  readonly spaces: readonly SpaceInfo[]
  /** Metrics by member id, which also show whether peers are connected to an unreachable member. Omit until scraped. */
  readonly metrics?: ReadonlyMap<bigint, Scrape>
  readonly commands: Commands
}

export type Health = {
  /** The leader, and which members follow it. */
  readonly cluster: ClusterState
  /** The problems found, errors before warnings. Empty if the cluster is healthy. */
  readonly findings: readonly Finding[]
  readonly margin: Margin
}

/** Diagnoses a cluster from its members' status, spaces and metrics. `nowMs` is Unix time in milliseconds. */
export function examineResponses(
  { members, responses, spaces, metrics, commands }: ClusterResponses,
  nowMs: number,
): Health {
  const probes = members.map((member): ServerProbe => {
    const { status, problem = 'no answer', isSilent, latencyMs = 0, seenBy } = responses.get(member.id) ?? {}
    return {
      ...memberIdentity(member),
      address: addressOfUrl(member.clientUrls[0] ?? member.peerUrls[0] ?? ''),
      status,
      latencyMs,
      isSilent,
      seenBy,
      process: undefined,
      problem: status === undefined ? problem : undefined,
    }
  })
  const scrapes = members.map(({ id }) => metrics?.get(id))
  const cluster = clusterStateOf(withPeerConnections(probes, scrapes))
  const findings = [
    ...examineCluster({ cluster, scrapes, foreignEndpoints: [], commands }, nowMs),
    ...examineSpaces(spaces, commands),
    ...examineObjectGroups({ cluster, spaces, scrapes }),
    ...(metrics === undefined ? [] : unreadMetrics(cluster, scrapes)),
    ...examineLeaving(cluster.probes, spaces, commands),
  ]
  return {
    cluster,
    findings: mergeFindings(errorsFirst(rootCausesOf(findings, cluster))),
    margin: marginOf({ cluster, spaces, scrapes }),
  }
}

/** Extracts a member's identity and role from its entry in the member list. */
export function memberIdentity({
  id,
  name,
  isLearner,
  isData,
  joining,
  leaves,
}: Member): Pick<ServerProbe, 'id' | 'name' | 'votes' | 'isNew' | 'leaves'> {
  return {
    id,
    // A member that has not started has no name yet.
    name: name === '' ? id.toString(16) : name,
    votes: !isLearner && isData !== true && joining !== true,
    isNew: name === '',
    leaves: leaves === true,
  }
}
