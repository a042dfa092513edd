/** Fetches every member's status, for `skein status` and `skein doctor`. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import { addressOfUrl, type Clock } from '../../platform/world/index.ts'
import type { ClusterState, LargeCluster, Scrape, ServerProbe, ServerState } from '../health/index.ts'
import {
  memberIdentity,
  clusterStateOf,
  isInDoubt,
  isSettled,
  isTimeout,
  majorityOf,
  votersIn,
  withPeerConnections,
  MAX_SMALL_CLUSTER,
  summariseCluster,
} from '../health/index.ts'
import { fanOut } from './fan-out.ts'

const STATUS_TIMEOUT_MS = 1_000
/**
 * The status timeout of a second try if fewer than a quorum respond, as under overload. A closed port still fails at
 * once.
 */
const SLOW_TIMEOUT_MS = 5_000
/** How long to wait for the end of an election or a restart, so that `kill leader ; status` shows the new leader. */
const SETTLE_MS = 1_500
const RETRY_MS = 50

type Timing = Pick<Clock, 'monotonicMs' | 'setTimer'>

/** How a command reaches a cluster. */
export type Surveyor = {
  readonly clock: Timing
  /** The command's endpoints. */
  readonly addresses: readonly string[]
  readonly connect: (endpoints: readonly string[]) => Client
  /** Reads a server's metrics. Resolves with undefined on any failure. */
  readonly scrape: (address: string, timeoutMs: number) => Promise<Scrape | undefined>
  /** What a supervisor on this machine knows of its servers, by address. */
  readonly processes?: () => Promise<ReadonlyMap<string, { readonly name: string; readonly state: ServerState }>>
  /** Guesses the name of the server at an endpoint, for when no server lists the members. */
  readonly nameAt?: (index: number) => string
}

/** The state of a cluster as seen from a command's endpoints. */
export type Survey = {
  readonly cluster: ClusterState
  /** Endpoints that are unreachable or belong to another cluster. */
  readonly foreignEndpoints: readonly ServerProbe[]
  /** Set if `standing` has only some servers of a large cluster. */
  readonly large?: LargeCluster
}

/**
 * Fetches every member's status. Members not among the endpoints are tried at their advertised addresses, which may be
 * unreachable from here. Retries for up to `SETTLE_MS` during an election or restart. In a large cluster, asks only
 * the voters and the worst others, unless `asksAll`.
 */
export async function surveyCluster(surveyor: Surveyor, queriesAll = false): Promise<Survey> {
  const { clock, connect, addresses: endpoints } = surveyor
  const [allMembers, processes] = await Promise.all([membersFrom(surveyor), surveyor.processes?.()])
  const largeCluster = queriesAll ? undefined : await summariseCluster(connect(endpoints), allMembers, SLOW_TIMEOUT_MS)
  const members = largeCluster?.examined ?? allMembers
  const advertised = new Set(largeCluster && allMembers.flatMap(addressesOf))
  const extraEndpoints = endpoints.filter((address) => !advertised.has(address))
  const addresses = [...new Set([...extraEndpoints, ...members.flatMap(addressesOf)])]
  const client = connect(addresses)
  const survey = async (timeoutMs = STATUS_TIMEOUT_MS): Promise<Survey> => {
    const probes = await fanOut(addresses, async (address) =>
      probeServer({ client, clock }, address, processes?.get(address)?.state, timeoutMs),
    )
    if (members.length > 0) return matchMembers({ members, all: allMembers }, probes, extraEndpoints, surveyor)
    const namedProbes = probes.map((probe, i) => {
      const name = processes?.get(probe.address)?.name ?? surveyor.nameAt?.(i) ?? '?'
      return Object.assign(probe, { name })
    })
    return { cluster: clusterStateOf(namedProbes), foreignEndpoints: [] }
  }
  const deadlineMs = clock.monotonicMs() + SETTLE_MS
  let result = await survey()
  if (isInconclusive(result.cluster)) result = await survey(SLOW_TIMEOUT_MS)
  while (!isSettled(result.cluster) && !isInconclusive(result.cluster) && clock.monotonicMs() < deadlineMs) {
    await new Promise<void>((resolve) => void clock.setTimer(RETRY_MS, resolve))
    result = await survey()
  }
  return { ...result, ...(largeCluster && { large: largeCluster }) }
}

/** True if fewer than a quorum responded and some of the others may only be slow. */
function isInconclusive(cluster: ClusterState): boolean {
  const responded = cluster.probes.filter(({ status }) => status !== undefined).length
  return (
    responded < majorityOf(votersIn(cluster)) &&
    cluster.probes.some(({ isSilent, process = 'up' }) => isSilent === true && process === 'up')
  )
}

/** Returns an address per started member: the endpoint at which it responded, or else its advertised address. */
export async function memberAddresses(
  client: Client,
  clock: Timing,
  endpoints: readonly string[],
): Promise<readonly string[]> {
  const [{ members }, probes] = await Promise.all([
    client.memberList(),
    Promise.all(endpoints.map(async (address) => probeServer({ client, clock }, address, undefined))),
  ])
  return members
    .filter(({ name }) => name !== '')
    .flatMap((member) => {
      const probe = probes.find(({ status }) => status?.header?.memberId === member.id)
      return probe?.address ?? addressesOf(member)[0] ?? []
    })
}

/** Matches responses to members by id, because through a tunnel the endpoint differs from the advertised address. */
async function matchMembers(
  { members, all: allMembers }: { readonly members: readonly Member[]; readonly all: readonly Member[] },
  probes: readonly ServerProbe[],
  endpoints: readonly string[],
  surveyor: Surveyor,
): Promise<Survey> {
  const cluster = probes.find(({ status }) => members.some(({ id }) => id === status?.header?.memberId))
  const clusterId = cluster?.status?.header?.clusterId
  const isFrom = ({ status }: ServerProbe, { id }: Member): boolean =>
    status?.header?.memberId === id && status.header.clusterId === clusterId
  const memberProbes = members.map((member): ServerProbe => {
    const probe = probes.find((candidate) => isFrom(candidate, member)) ?? failedProbeOf(member, probes)
    return { ...probe, ...memberIdentity(member) }
  })
  const ownAddresses = new Set(members.flatMap(addressesOf))
  const foreignEndpoints = probes.filter(
    (probe) =>
      endpoints.includes(probe.address) &&
      !allMembers.some((member) => isFrom(probe, member)) &&
      (probe.status !== undefined || !ownAddresses.has(probe.address)),
  )
  return { cluster: clusterStateOf(await withConnections(memberProbes, surveyor)), foreignEndpoints }
}

/** Builds the probe result of a member that did not respond, with the reason. */
function failedProbeOf(member: Member, probes: readonly ServerProbe[]): ServerProbe {
  const address = addressesOf(member)[0] ?? ''
  const found = probes.find((probe) => probe.address === address)
  const silence = {
    name: '?',
    address,
    latencyMs: 0,
    process: found?.process,
    status: undefined,
    isSilent: found?.isSilent,
  }
  return { ...silence, problem: found?.status === undefined ? found?.problem : 'another server answers there' }
}

/** For unreachable members, checks whether their peers are still connected to them, in which case they are running. */
async function withConnections(
  memberProbes: readonly ServerProbe[],
  { scrape }: Surveyor,
): Promise<readonly ServerProbe[]> {
  if (!memberProbes.some(isInDoubt)) return memberProbes
  const scrapes = fanOut(memberProbes, async ({ status, address }) =>
    status === undefined ? undefined : scrape(address, SLOW_TIMEOUT_MS),
  )
  return withPeerConnections(memberProbes, await scrapes)
}

/** Asks the first endpoints for the list of members, and returns the first answer. */
async function membersFrom({ connect, addresses }: Surveyor): Promise<readonly Member[]> {
  const attempts = addresses.slice(0, MAX_SMALL_CLUSTER).map(async (address) => {
    const response = await connect([address]).memberList({ timeoutMs: SLOW_TIMEOUT_MS })
    return response.members
  })
  return Promise.any(attempts).catch(() => [])
}

/** Returns one server's status, or the reason why the request failed. */
async function probeServer(
  { client, clock }: { readonly client: Client; readonly clock: Timing },
  address: string,
  process: ServerState | undefined,
  timeoutMs: number = STATUS_TIMEOUT_MS,
): Promise<ServerProbe> {
  const startedMs = clock.monotonicMs()
  const toProbe = (status: StatusResponse | undefined, problem: string | undefined, isSilent = false): ServerProbe => ({
    name: '?',
    address,
    status,
    latencyMs: clock.monotonicMs() - startedMs,
    problem,
    process,
    ...(isSilent && { isSilent }),
  })
  try {
    return toProbe(await client.status(address, { timeoutMs }), undefined)
  } catch (error) {
    // An authentication failure is the user's error, and must not be reported as a server that is down.
    if (error instanceof SkeinError && error.code === 'authentication-failed') throw error
    return toProbe(undefined, problemOf(error, timeoutMs), isTimeout(error))
  }
}

function problemOf(error: unknown, timeoutMs: number): string {
  if (!(error instanceof SkeinError)) return error instanceof Error ? error.message : String(error)
  return isTimeout(error) ? `no answer within ${timeoutMs / 1000} s` : shortReason(error)
}

/** The last part of an error's message, without the endpoint and the call. */
export function shortReason(error: SkeinError): string {
  return error.message.split(': ').at(-1) as string
}

/** Returns a member's client addresses, or its peer addresses if it has not started yet. */
function addressesOf({ clientUrls, peerUrls }: Member): readonly string[] {
  return (clientUrls.length > 0 ? clientUrls : peerUrls).map(addressOfUrl)
}
