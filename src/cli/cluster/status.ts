/** `skein status`: shows which servers are up, the leader, and each server's log position. */
import {
  formatSize,
  describeMigration,
  describeGroup,
  examineRestore,
  migrationStateIn,
  fullVoters,
  isFull,
  isUp,
  isWritable,
  levelIn,
  majorityOf,
  marginOf,
  SLOW_SERVER_ADVICE,
  slowServersIn,
  writableVoters,
  participatingVoters,
  unfinishedRestoreIn,
  versionsIn,
  votersIn,
  votersNoun,
  votersUp,
  countServers,
  formatList,
  describeLargeCluster,
  WORST_COUNT,
} from '../../ops/health/index.ts'
import { tlsHintFor } from '../../platform/base/index.ts'
import { surveyCluster } from './survey.ts'
import { restartHint } from '../up/restart-hint.ts'
import { howToReach, tlsHint, type CommandSession } from '../client-session.ts'
import { scrape } from '../../ops/node/doctor/index.ts'
import type { Endpoints } from '../endpoints.ts'
import { EXIT } from '../exit.ts'
import { commandLine, commandName } from '../command-name.ts'
import { paint, type Output, type Style } from '../output.ts'
import type { ClusterState, LargeCluster, Margin, ServerProbe, ServerState } from '../../ops/health/index.ts'
import { incidentJson, incidentLine, ongoingIncidents } from './status-history.ts'
import { loadLines, overloadedIn } from './status-load.ts'
import { retentionLines, surveyRetention } from './status-retention.ts'
import { spaceJson, spaceLines, surveySpaces } from './status-spaces.ts'
import { taskLines } from './status-tasks.ts'
import { table, type Cell, type Column, type Row } from '../table.ts'
import { describeVersions } from './versions.ts'
import { fanOut } from '../../ops/doctor/index.ts'

const SCRAPE_MS = 2_000

export async function showStatus(session: CommandSession, output: Output, queriesAll = false): Promise<number> {
  const { endpoints, options } = session
  const [{ cluster, foreignEndpoints, large: largeCluster }, surveyed] = await Promise.all([
    surveyCluster(session, queriesAll),
    surveySpaces(session),
  ])
  const { spaces, distances, zones } = surveyed
  const scrapes = await fanOut(
    cluster.probes,
    async ({ address, status }) => status && scrape(address, options.tls, SCRAPE_MS),
  )
  const margin = marginOf({ cluster, spaces: surveyed.problem === undefined ? spaces : undefined, scrapes })
  const isHealthy = isWritable(cluster) && areAllParticipating(cluster, largeCluster)
  const ongoing = isHealthy ? [] : await ongoingIncidents(session, cluster)
  const retention = isWritable(cluster) ? await surveyRetention(session, spaces) : []
  const overloaded = overloadedIn(cluster.probes, scrapes)
  if (output.json)
    output.object({
      ...statusJson(cluster, largeCluster),
      ...(largeCluster && { away: largeCluster.away, diskFull: largeCluster.full }),
      failureMargin: { servers: margin.servers, group: margin.group, complete: margin.isComplete },
      ...(foreignEndpoints.length > 0 && { others: foreignEndpoints.map(foreignEndpointJson) }),
      ...(ongoing.length > 0 && { lasting: ongoing.map(incidentJson) }),
      ...(zones.size > 0 && { zones: Object.fromEntries(zones) }),
      ...(spaces.length > 0 && { spaces: spaces.map((space) => spaceJson(space, distances)) }),
      ...(retention.length > 0 && { history: retention }),
      ...(overloaded.length > 0 && { overloaded }),
    })
  else {
    const notes = [...retentionLines(retention, Date.now()), ...loadLines(overloaded)]
    for (const line of render(cluster, output, endpoints, {
      speaksTls: options.tls !== undefined,
      margin,
      large: largeCluster,
      notes,
    }))
      output.print(line)
    for (const { what, fix } of examineRestore(cluster, scrapes, (words) => commandLineFor(endpoints, words)))
      output.print(`${paint(output, 'red', what)} ${fix}`)
    for (const incident of largeCluster ? ongoing.slice(0, WORST_COUNT) : ongoing)
      output.print(incidentLine(incident, output))
    for (const endpoint of foreignEndpoints) output.print(`${endpoint.address}: ${describeForeignEndpoint(endpoint)}.`)
    // If no server responded, do not also report that listing the spaces failed: the cause is already printed.
    const { problem, ...withoutProblem } = surveyed
    const showsProblem = cluster.probes.some(({ status }) => status !== undefined) && problem !== undefined
    for (const line of spaceLines(showsProblem ? surveyed : withoutProblem, output, largeCluster !== undefined))
      output.print(line)
    for (const line of taskLines(cluster, output)) output.print(line)
  }
  return isWritable(cluster) ? EXIT.ok : EXIT.unreachable
}

function areAllParticipating(cluster: ClusterState, largeCluster: LargeCluster | undefined): boolean {
  return writableVoters(cluster) === votersIn(cluster) && countServers(cluster, largeCluster).down.length === 0
}

/** Builds a suggested command that reaches the same cluster. */
function commandLineFor({ from, addresses, directory }: Endpoints, words: string): string {
  return commandLine(from === 'option' ? `${words} --endpoints ${addresses.join(',')}` : words, directory)
}

/** Describes an endpoint at which no member of the cluster answers. */
function describeForeignEndpoint({ status, problem }: ServerProbe): string {
  return status === undefined ? (problem ?? 'no answer') : 'the server at this address is not a member of this cluster'
}

function foreignEndpointJson(endpoint: ServerProbe): Record<string, unknown> {
  return { address: endpoint.address, up: endpoint.status !== undefined, problem: describeForeignEndpoint(endpoint) }
}

type Role = { readonly leads: boolean; readonly takesPart: boolean; readonly isBusy: boolean }

function statusJson(cluster: ClusterState, largeCluster: LargeCluster | undefined): Record<string, unknown> {
  const { probes, leader, isParticipating } = cluster
  const versions = versionsIn(cluster)
  const busy = slowServersIn(cluster)
  const migration = migrationStateIn(cluster)
  const { total, up: upCount } = countServers(cluster, largeCluster)
  return {
    leader: leader === undefined ? undefined : probes[leader]?.name,
    // Scripts compare `up` with `majority`, so it counts voters.
    up: votersUp(cluster),
    voters: votersIn(cluster),
    takingPart: participatingVoters(cluster),
    storing: writableVoters(cluster),
    writable: isWritable(cluster),
    servers: total,
    serversUp: upCount,
    majority: majorityOf(votersIn(cluster)),
    level: levelIn(cluster),
    unfinishedRestore: unfinishedRestoreIn(cluster),
    ...(migration && {
      following: { ...migration, etcd: migration.etcd.toString(16), alarm: migration.alarm.toString(16) },
    }),
    members: probes.map((server, i) =>
      memberJson(
        server,
        { leads: i === leader, takesPart: isParticipating[i] === true, isBusy: busy.includes(server) },
        versions[i],
      ),
    ),
  }
}

function memberJson(
  server: ServerProbe,
  { leads, takesPart: isParticipating, isBusy }: Role,
  version: string | undefined,
): Record<string, unknown> {
  const { name, address, process, status, problem, seenBy } = server
  return {
    name,
    address,
    up: isUp(server),
    takesPart: isParticipating,
    leader: leads,
    ...(isBusy && { busy: true }),
    ...(isFull(server) && { diskFull: true }),
    ...(process !== undefined && { process }),
    ...(version !== undefined && { version }),
    ...(status && {
      term: status.raftTerm,
      durableIndex: status.raftIndex,
      appliedIndex: status.raftAppliedIndex,
      revision: status.header?.revision,
      sizeBytes: status.dbSize,
      latencyMs: Number(server.latencyMs.toFixed(2)),
      knownLevel: status.knownLevel ?? 0,
      ...(status.tasks && status.tasks.length > 0 && { tasks: status.tasks }),
    }),
    ...(problem !== undefined && { problem }),
    ...(seenBy !== undefined && { seenBy }),
  }
}

const COLUMNS: readonly Column[] = [
  { title: 'SERVER', leaveOut: 0 },
  { title: 'ADDRESS', leaveOut: 0 },
  { title: 'ROLE', leaveOut: 0 },
  { title: 'TERM', right: true, leaveOut: 3 },
  { title: 'DURABLE', right: true, leaveOut: 1 },
  { title: 'APPLIED', right: true, leaveOut: 2 },
  { title: 'REVISION', right: true, leaveOut: 1 },
  { title: 'SIZE', right: true, leaveOut: 4 },
  { title: 'ANSWERS IN', right: true, leaveOut: 3 },
]

/** `margin` is how many more servers may fail. Without it, only the Raft group of the space `default` is considered. */
type SummaryOptions = {
  readonly speaksTls?: boolean
  readonly margin?: Margin
  readonly large?: LargeCluster | undefined
  /** Printed before the summary, which scripts may expect as a healthy cluster's last line. */
  readonly notes?: readonly string[]
}

export function render(
  cluster: ClusterState,
  output: Output,
  endpoints: Endpoints,
  options: SummaryOptions = {},
): string[] {
  const { probes, leader, isParticipating } = cluster
  const writable = isWritable(cluster) && (options.margin?.servers ?? 0) >= 0
  const style: Style = !writable ? 'red' : areAllParticipating(cluster, options.large) ? 'green' : 'yellow'
  const busy = slowServersIn(cluster)
  const rows = probes.map((server, i) => {
    const role = { leads: i === leader, takesPart: isParticipating[i] === true, isBusy: busy.includes(server) }
    return rowOf(server, role, endpoints.directory)
  })
  const lines = [
    ...table(output, COLUMNS, rows),
    '',
    ...(options.notes ?? []),
    paint(output, style, summary(cluster, endpoints, options)),
  ]
  const command = (words: string): string => commandLine(words, endpoints.directory)
  if (options.large)
    lines.push(`${describeLargeCluster(options.large)} To ask all: ${commandLineFor(endpoints, 'status --all')}`)
  return [
    ...lines,
    ...describeMigration(cluster, command),
    ...describeVersions(cluster, (words) => commandLineFor(endpoints, words)),
  ]
}

function rowOf(
  server: ServerProbe,
  { leads, takesPart: isParticipating, isBusy }: Role,
  directory: string | undefined,
): Row {
  const { name, address, status, process, problem, seenBy } = server
  const identityCells: Cell[] = [leads ? { text: name, style: 'bold' } : { text: name }, { text: address }]
  if (isBusy) {
    const witness = seenBy === undefined ? '' : `; ${seenBy} has a connection with it`
    return {
      cells: [...identityCells, { text: 'slow', style: 'yellow' }],
      remark: { text: `${problem ?? ''}${witness}` },
    }
  }
  if (status === undefined && seenBy !== undefined) {
    const remark = `not reachable from here (${problem}); ${seenBy} has a connection with it`
    return { cells: [...identityCells, { text: leads ? 'leader' : 'up', style: 'green' }], remark: { text: remark } }
  }
  if (status === undefined) {
    const [role, remark] = absence(name, process, problem, directory)
    return {
      cells: [...identityCells, { text: role, style: role === 'paused' ? 'yellow' : 'red' }],
      remark: { text: remark },
    }
  }
  if (!isParticipating) {
    const reason = status.leader === 0n ? 'no leader known' : 'follows a leader that the others do not'
    const log = directory === undefined ? 'its server.log' : `${directory}/${name}/server.log`
    return { cells: [...identityCells, { text: 'cut off', style: 'red' }], remark: { text: `${reason}; see ${log}` } }
  }
  const role: Cell = isFull(server)
    ? { text: leads ? 'leader, disk full' : 'disk full', style: 'red' }
    : leads
      ? { text: 'leader', style: 'green' }
      : status.leader === 0n
        ? { text: 'no leader', style: 'yellow' }
        : { text: status.isData === true ? 'data' : status.isLearner ? 'learner' : 'follower' }
  const statusCells = [
    String(status.raftTerm),
    String(status.raftIndex),
    String(status.raftAppliedIndex),
    String(status.header?.revision ?? ''),
    formatSize(status.dbSize),
    `${server.latencyMs.toFixed(1)} ms`,
  ]
  return { cells: [...identityCells, role, ...statusCells.map((text) => ({ text }))] }
}

function absence(
  name: string,
  process: ServerState | undefined,
  problem: string | undefined,
  directory: string | undefined,
): readonly [role: string, remark: string] {
  switch (process) {
    case 'paused':
      return ['paused', `resume it: ${commandLine(`resume ${name}`, directory)}`]
    case 'down':
      return ['down', `bring it back: ${commandLine(`restart ${name}`, directory)}`]
    case 'starting':
    case 'stopping':
      return [process, '']
    case 'up':
    case undefined:
      return [tlsHintFor(problem ?? '') === undefined ? 'down' : 'TLS fails', problem ?? '']
    default:
      return process satisfies never
  }
}

/** The quorum, and then, if some servers have no vote, a count of all. */
export function summary(cluster: ClusterState, endpoints: Endpoints, options: SummaryOptions = {}): string {
  const quorum = describeQuorum(cluster, endpoints, options)
  const { total, up: upCount, down } = countServers(cluster, options.large)
  // If a large cluster's spaces could not be listed, the state of most servers is unknown.
  if (total === votersIn(cluster) || upCount === 0 || options.large?.problem !== undefined) return quorum
  const downText = down.length === 0 ? '' : `: ${formatList(down)} ${down.length === 1 ? 'is' : 'are'} down`
  return `${quorum} In all, ${upCount} of ${total} servers are up${downText}.`
}

function describeQuorum(
  cluster: ClusterState,
  endpoints: Endpoints,
  { speaksTls: usesTls = false, margin }: SummaryOptions,
): string {
  const noun = votersNoun(cluster)
  const servers = votersIn(cluster)
  const majority = majorityOf(servers)
  const upCount = votersUp(cluster)
  const count = participatingVoters(cluster)
  const verb = count === upCount ? 'are up' : 'take part'
  const leader = cluster.leader === undefined ? undefined : cluster.probes[cluster.leader]?.name
  const starting = cluster.probes.filter(({ process }) => process === 'starting').length
  if (starting > 0 && count < majority && count + starting >= majority)
    return `${count} of ${servers} ${noun} ${verb} and ${starting} ${starting === 1 ? 'is' : 'are'} starting: nothing can be written yet. Ask again in a moment.`
  const busy = slowServersIn(cluster)
  const unseen = busy.filter(({ seenBy }) => seenBy === undefined).length
  if (busy.length > 0 && (upCount === 0 || (count < majority && count + unseen >= majority)))
    return busyText(busy, leader)
  if (!cluster.probes.some(isUp)) return `No server answers. ${recoveryHint(cluster.probes, endpoints, usesTls)}`
  if (count < majority)
    return `${count} of ${servers} ${noun} ${verb} and ${majority} are needed: nothing can be written. Bring back ${majority - count} more.`
  if (leader === undefined)
    return `${count} of ${servers} ${noun} ${verb}, and none leads yet: nothing can be written. Ask again in a second.`
  const full = fullVoters(cluster).map(({ name }) => name)
  const stored = count - full.length
  if (stored < majority)
    return `The disks of ${full.join(', ')} are full. ${stored} of ${servers} ${noun} can store and ${majority} are needed: nothing can be written. Free space there.`
  const but =
    full.length === 0 ? '' : `, but ${full.join(', ')} ${full.length === 1 ? 'has a full disk' : 'have full disks'}`
  return `${leader} leads. ${count} of ${servers} ${noun} ${verb}${but}, ${majority} ${majority === 1 ? 'is' : 'are'} needed${describeMargin(stored - majority, margin)}`
}

const mayFail = (servers: number): string =>
  servers === 0 ? 'no further server may fail' : servers === 1 ? 'one more may fail' : `${servers} more may fail`

/** Ends the status summary with how many more servers may fail. `ofDefault` is that number for the space `default`. */
function describeMargin(ofDefault: number, margin: Margin | undefined): string {
  if (margin === undefined) return `: ${mayFail(ofDefault)}.`
  const { group, servers, groups, isComplete } = margin
  if (servers < 0) return ` for default. But ${describeGroup(group)} is unavailable: see ${commandName()} doctor.`
  if (!isComplete) return ' for default. The failure margin is unknown, because not all groups could be examined.'
  if (group !== 'default') return ` for default. The weakest group is ${describeGroup(group)}: ${mayFail(servers)}.`
  return `: ${mayFail(servers)}.${groups > 1 ? ' No group is weaker than default.' : ''}`
}

/** Reports the servers that timed out, and the leader if another server named it. */
function busyText(busy: readonly ServerProbe[], leader: string | undefined): string {
  const names = busy.map(({ name, address }) => (name === '?' ? address : name)).join(', ')
  const problems = [...new Set(busy.map(({ problem }) => problem ?? 'no answer in time'))].join(', ')
  const leaderText = leader === undefined ? '' : ` ${leader} leads.`
  return `No answer in time from ${names} (${problems}).${leaderText} ${SLOW_SERVER_ADVICE}`
}

/** Suggests how to restart or reach the servers when none responds. */
function recoveryHint(probes: readonly ServerProbe[], endpoints: Endpoints, usesTls: boolean): string {
  const processes = probes.map(({ name, process }) => ({ name, state: process }))
  const hints = probes.map(({ problem }) => (problem === undefined ? undefined : tlsHint(problem, usesTls)))
  return (
    restartHint(processes, endpoints.directory) ?? hints.find((hint) => hint !== undefined) ?? howToReach(endpoints)
  )
}
