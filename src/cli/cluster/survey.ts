/** Fetches every member's status, for `skein status` and `skein doctor`. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import type { TlsOptions } from '../../platform/world/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import { pause } from './wait-for-leader.ts'
import type { CommandSession, Connect } from '../client-session.ts'
import type { OptionSpecs } from '../options.ts'
import { flag } from '../options.ts'
import { shortReason } from '../client-session.ts'
import { sendControlRequest, serverName } from '../../ops/node/supervisor/index.ts'
import type { ClusterState, LargeCluster, ServerProbe, ServerState } from '../../ops/health/index.ts'
import { scrape } from '../../ops/node/doctor/index.ts'
import {
  aboutMember,
  clusterStateOf,
  isInDoubt,
  isSettled,
  isTimeout,
  majorityOf,
  votersIn,
  withPeerConnections,
  MAX_SMALL_CLUSTER,
  summariseCluster,
} from '../../ops/health/index.ts'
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

/** The state of a cluster as seen from a command's endpoints. */
export type Survey = {
  readonly standing: ClusterState
  /** Endpoints that are unreachable or belong to another cluster. */
  readonly strangers: readonly ServerProbe[]
  /** Set if `standing` has only some servers of a large cluster. */
  readonly large?: LargeCluster
}

export const ALL_OPTION: OptionSpecs = {
  all: flag(`ask every server, also in a cluster of more than ${MAX_SMALL_CLUSTER}`),
}

/**
 * Fetches every member's status. Members not among the endpoints are tried at their advertised addresses, which may be
 * unreachable from here. Retries for up to `SETTLE_MS` during an election or restart. In a large cluster, asks only
 * the voters and the worst others, unless `asksAll`.
 */
export async function surveyCluster(session: Omit<CommandSession, 'world'>, asksAll = false): Promise<Survey> {
  const { connect, options, endpoints } = session
  const [all, processes] = await Promise.all([
    membersFrom(connect, options, endpoints.addresses),
    processesOf(endpoints.directory),
  ])
  const large = asksAll
    ? undefined
    : await summariseCluster(connect({ ...options, endpoints: endpoints.addresses }), all, SLOW_TIMEOUT_MS)
  const members = large?.examined ?? all
  const advertised = new Set(large && all.flatMap(addressesOf))
  const given = endpoints.addresses.filter((address) => !advertised.has(address))
  const addresses = [...new Set([...given, ...members.flatMap(addressesOf)])]
  const client = connect({ ...options, endpoints: addresses })
  const survey = async (timeoutMs = STATUS_TIMEOUT_MS): Promise<Survey> => {
    const answers = await fanOut(addresses, async (address) =>
      probeServer(client, '?', address, processes.get(address)?.state, timeoutMs),
    )
    if (members.length > 0) return matchMembers({ members, all }, answers, given, options.tls)
    const named = answers.map((answer, i) => {
      const name = processes.get(answer.address)?.name ?? knownName(endpoints, i)
      return Object.assign(answer, { name })
    })
    return { standing: clusterStateOf(named), strangers: [] }
  }
  const end = performance.now() + SETTLE_MS
  let found = await survey()
  if (isUnclear(found.standing)) found = await survey(SLOW_TIMEOUT_MS)
  while (!isSettled(found.standing) && !isUnclear(found.standing) && performance.now() < end) {
    await pause(RETRY_MS)
    found = await survey()
  }
  return { ...found, ...(large && { large }) }
}

/** True if fewer than a quorum responded and some of the others may only be slow. */
function isUnclear(standing: ClusterState): boolean {
  const answered = standing.asked.filter(({ status }) => status !== undefined).length
  return (
    answered < majorityOf(votersIn(standing)) &&
    standing.asked.some(({ isSilent, process = 'up' }) => isSilent === true && process === 'up')
  )
}

/** Returns an address per started member: the endpoint at which it responded, or else its advertised address. */
export async function addressesFromHere(client: Client, given: readonly string[]): Promise<readonly string[]> {
  const [{ members }, answers] = await Promise.all([
    client.memberList(),
    Promise.all(given.map(async (address) => probeServer(client, '?', address, undefined))),
  ])
  return members
    .filter(({ name }) => name !== '')
    .flatMap((member) => {
      const answer = answers.find(({ status }) => status?.header?.memberId === member.id)
      return answer?.address ?? addressesOf(member)[0] ?? []
    })
}

/** Matches responses to members by id, because through a tunnel the endpoint differs from the advertised address. */
async function matchMembers(
  { members, all }: { readonly members: readonly Member[]; readonly all: readonly Member[] },
  answers: readonly ServerProbe[],
  given: readonly string[],
  tls: TlsOptions | undefined,
): Promise<Survey> {
  const cluster = answers.find(({ status }) => members.some(({ id }) => id === status?.header?.memberId))
  const clusterId = cluster?.status?.header?.clusterId
  const isFrom = ({ status }: ServerProbe, { id }: Member): boolean =>
    status?.header?.memberId === id && status.header.clusterId === clusterId
  const asked = members.map((member): ServerProbe => {
    const answer = answers.find((one) => isFrom(one, member)) ?? failedProbeOf(member, answers)
    return { ...answer, ...aboutMember(member) }
  })
  const own = new Set(members.flatMap(addressesOf))
  const strangers = answers.filter(
    (answer) =>
      given.includes(answer.address) &&
      !all.some((member) => isFrom(answer, member)) &&
      (answer.status !== undefined || !own.has(answer.address)),
  )
  return { standing: clusterStateOf(await withConnections(asked, tls)), strangers }
}

/** Builds the probe result of a member that did not respond, with the reason. */
function failedProbeOf(member: Member, answers: readonly ServerProbe[]): ServerProbe {
  const address = addressesOf(member)[0] ?? ''
  const found = answers.find((one) => one.address === address)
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
  asked: readonly ServerProbe[],
  tls: TlsOptions | undefined,
): Promise<readonly ServerProbe[]> {
  if (!asked.some(isInDoubt)) return asked
  const scrapes = fanOut(asked, async ({ status, address }) =>
    status === undefined ? undefined : scrape(address, tls, SLOW_TIMEOUT_MS),
  )
  return withPeerConnections(asked, await scrapes)
}

/** Guesses the name of the server at an endpoint: in a local cluster, S1, S2, … by the endpoint's position. */
function knownName({ from }: CommandSession['endpoints'], index: number): string {
  return from === 'data' || from === 'default' ? serverName(index) : '?'
}

/** Asks the first endpoints for the list of members, and returns the first answer. */
async function membersFrom(
  connect: Connect,
  options: CommandSession['options'],
  addresses: readonly string[],
): Promise<readonly Member[]> {
  const answers = addresses.slice(0, MAX_SMALL_CLUSTER).map(async (address) => {
    const response = await connect({ ...options, endpoints: [address] }).memberList({ timeoutMs: SLOW_TIMEOUT_MS })
    return response.members
  })
  return Promise.any(answers).catch(() => [])
}

/** Returns the supervisor's state of each server process by address, or an empty map without a supervisor. */
async function processesOf(
  directory: string | undefined,
): Promise<ReadonlyMap<string, { readonly name: string; readonly state: ServerState }>> {
  if (directory === undefined) return new Map()
  const answer = await sendControlRequest(directory, { command: 'list' }).catch(() => undefined)
  return new Map((answer?.servers ?? []).map((server) => [server.address, server]))
}

/** Returns one server's status, or the reason why the request failed. */
export async function probeServer(
  client: Client,
  name: string,
  address: string,
  process: ServerState | undefined,
  timeoutMs: number = STATUS_TIMEOUT_MS,
): Promise<ServerProbe> {
  const began = performance.now()
  const toProbe = (status: StatusResponse | undefined, problem: string | undefined, isSilent = false): ServerProbe => ({
    name,
    address,
    status,
    latencyMs: performance.now() - began,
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

/** Returns a member's client addresses, or its peer addresses if it has not started yet. */
function addressesOf({ clientUrls, peerUrls }: Member): readonly string[] {
  return (clientUrls.length > 0 ? clientUrls : peerUrls).map(addressOfUrl)
}
