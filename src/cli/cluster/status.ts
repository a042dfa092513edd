/** `skein status`: shows which servers are up, the leader, and each server's log position. */
import {
  formatSize,
  aboutFollowing,
  describeGroup,
  examineRestore,
  followingIn,
  fullVoters,
  isFull,
  isUp,
  isWritable,
  levelIn,
  majorityOf,
  marginOf,
  SLOW_SERVER_ADVICE,
  slowServersIn,
  storing,
  takingPart,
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
import { plainSpace, spaceLines, surveySpaces } from './status-spaces.ts'
import { taskLines } from './status-tasks.ts'
import { table, type Cell, type Column, type Row } from '../table.ts'
import { aboutVersions } from './versions.ts'
import { fanOut } from '../../ops/doctor/index.ts'

const SCRAPE_MS = 2_000

export async function showStatus(session: CommandSession, output: Output, asksAll = false): Promise<number> {
  const { endpoints, options } = session
  const [{ standing, strangers, large }, surveyed] = await Promise.all([
    surveyCluster(session, asksAll),
    surveySpaces(session),
  ])
  const { spaces, distances, zones } = surveyed
  const scrapes = await fanOut(
    standing.asked,
    async ({ address, status }) => status && scrape(address, options.tls, SCRAPE_MS),
  )
  const margin = marginOf({ standing, spaces: surveyed.problem === undefined ? spaces : undefined, scrapes })
  const isWhole = isWritable(standing) && isAllThere(standing, large)
  const lasting = isWhole ? [] : await ongoingIncidents(session, standing)
  const retention = isWritable(standing) ? await surveyRetention(session, spaces) : []
  const overloaded = overloadedIn(standing.asked, scrapes)
  if (output.json)
    output.object({
      ...plain(standing, large),
      ...(large && { away: large.away, diskFull: large.full }),
      failureMargin: { servers: margin.servers, group: margin.group, complete: margin.isComplete },
      ...(strangers.length > 0 && { others: strangers.map(plainOther) }),
      ...(lasting.length > 0 && { lasting: lasting.map(incidentJson) }),
      ...(zones.size > 0 && { zones: Object.fromEntries(zones) }),
      ...(spaces.length > 0 && { spaces: spaces.map((space) => plainSpace(space, distances)) }),
      ...(retention.length > 0 && { history: retention }),
      ...(overloaded.length > 0 && { overloaded }),
    })
  else {
    const notes = [...retentionLines(retention, Date.now()), ...loadLines(overloaded)]
    for (const line of render(standing, output, endpoints, {
      speaksTls: options.tls !== undefined,
      margin,
      large,
      notes,
    }))
      output.print(line)
    for (const { what, fix } of examineRestore(standing, scrapes, (words) => lineFor(endpoints, words)))
      output.print(`${paint(output, 'red', what)} ${fix}`)
    for (const told of large ? lasting.slice(0, WORST_COUNT) : lasting) output.print(incidentLine(told, output))
    for (const stranger of strangers) output.print(`${stranger.address}: ${whatIsThere(stranger)}.`)
    // If no server responded, do not also report that listing the spaces failed: the cause is already printed.
    const { problem, ...known } = surveyed
    const told = standing.asked.some(({ status }) => status !== undefined) && problem !== undefined
    for (const line of spaceLines(told ? surveyed : known, output, large !== undefined)) output.print(line)
    for (const line of taskLines(standing, output)) output.print(line)
  }
  return isWritable(standing) ? EXIT.ok : EXIT.unreachable
}

function isAllThere(standing: ClusterState, large: LargeCluster | undefined): boolean {
  return storing(standing) === votersIn(standing) && countServers(standing, large).down.length === 0
}

/** Builds a suggested command that reaches the same cluster. */
function lineFor({ from, addresses, directory }: Endpoints, words: string): string {
  return commandLine(from === 'option' ? `${words} --endpoints ${addresses.join(',')}` : words, directory)
}

/** Describes an endpoint at which no member of the cluster answers. */
function whatIsThere({ status, problem }: ServerProbe): string {
  return status === undefined ? (problem ?? 'no answer') : 'the server at this address is not a member of this cluster'
}

function plainOther(stranger: ServerProbe): Record<string, unknown> {
  return { address: stranger.address, up: stranger.status !== undefined, problem: whatIsThere(stranger) }
}

type Role = { readonly leads: boolean; readonly takesPart: boolean; readonly isBusy: boolean }

function plain(standing: ClusterState, large: LargeCluster | undefined): Record<string, unknown> {
  const { asked, leader, takesPart } = standing
  const versions = versionsIn(standing)
  const busy = slowServersIn(standing)
  const following = followingIn(standing)
  const { total, up } = countServers(standing, large)
  return {
    leader: leader === undefined ? undefined : asked[leader]?.name,
    // Scripts compare `up` with `majority`, so it counts voters.
    up: votersUp(standing),
    voters: votersIn(standing),
    takingPart: takingPart(standing),
    storing: storing(standing),
    writable: isWritable(standing),
    servers: total,
    serversUp: up,
    majority: majorityOf(votersIn(standing)),
    level: levelIn(standing),
    unfinishedRestore: unfinishedRestoreIn(standing),
    ...(following && {
      following: { ...following, etcd: following.etcd.toString(16), alarm: following.alarm.toString(16) },
    }),
    members: asked.map((server, i) =>
      plainMember(
        server,
        { leads: i === leader, takesPart: takesPart[i] === true, isBusy: busy.includes(server) },
        versions[i],
      ),
    ),
  }
}

function plainMember(
  server: ServerProbe,
  { leads, takesPart, isBusy }: Role,
  version: string | undefined,
): Record<string, unknown> {
  const { name, address, process, status, problem, seenBy } = server
  return {
    name,
    address,
    up: isUp(server),
    takesPart,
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
  standing: ClusterState,
  output: Output,
  endpoints: Endpoints,
  known: SummaryOptions = {},
): string[] {
  const { asked, leader, takesPart } = standing
  const writable = isWritable(standing) && (known.margin?.servers ?? 0) >= 0
  const style: Style = !writable ? 'red' : isAllThere(standing, known.large) ? 'green' : 'yellow'
  const busy = slowServersIn(standing)
  const rows = asked.map((server, i) => {
    const role = { leads: i === leader, takesPart: takesPart[i] === true, isBusy: busy.includes(server) }
    return rowOf(server, role, endpoints.directory)
  })
  const lines = [
    ...table(output, COLUMNS, rows),
    '',
    ...(known.notes ?? []),
    paint(output, style, summary(standing, endpoints, known)),
  ]
  const line = (words: string): string => commandLine(words, endpoints.directory)
  if (known.large) lines.push(`${describeLargeCluster(known.large)} To ask all: ${lineFor(endpoints, 'status --all')}`)
  return [...lines, ...aboutFollowing(standing, line), ...aboutVersions(standing)]
}

function rowOf(server: ServerProbe, { leads, takesPart, isBusy }: Role, directory: string | undefined): Row {
  const { name, address, status, process, problem, seenBy } = server
  const who: Cell[] = [leads ? { text: name, style: 'bold' } : { text: name }, { text: address }]
  if (isBusy) {
    const witness = seenBy === undefined ? '' : `; ${seenBy} has a connection with it`
    return { cells: [...who, { text: 'slow', style: 'yellow' }], remark: { text: `${problem ?? ''}${witness}` } }
  }
  if (status === undefined && seenBy !== undefined) {
    const remark = `not reachable from here (${problem}); ${seenBy} has a connection with it`
    return { cells: [...who, { text: leads ? 'leader' : 'up', style: 'green' }], remark: { text: remark } }
  }
  if (status === undefined) {
    const [role, remark] = absence(name, process, problem, directory)
    return { cells: [...who, { text: role, style: role === 'paused' ? 'yellow' : 'red' }], remark: { text: remark } }
  }
  if (!takesPart) {
    const why = status.leader === 0n ? 'no leader known' : 'follows a leader that the others do not'
    const log = directory === undefined ? 'its server.log' : `${directory}/${name}/server.log`
    return { cells: [...who, { text: 'cut off', style: 'red' }], remark: { text: `${why}; see ${log}` } }
  }
  const role: Cell = isFull(server)
    ? { text: leads ? 'leader, disk full' : 'disk full', style: 'red' }
    : leads
      ? { text: 'leader', style: 'green' }
      : status.leader === 0n
        ? { text: 'no leader', style: 'yellow' }
        : { text: status.isData === true ? 'data' : status.isLearner ? 'learner' : 'follower' }
  const rest = [
    String(status.raftTerm),
    String(status.raftIndex),
    String(status.raftAppliedIndex),
    String(status.header?.revision ?? ''),
    formatSize(status.dbSize),
    `${server.latencyMs.toFixed(1)} ms`,
  ]
  return { cells: [...who, role, ...rest.map((text) => ({ text }))] }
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
export function summary(standing: ClusterState, endpoints: Endpoints, known: SummaryOptions = {}): string {
  const quorum = aboutQuorum(standing, endpoints, known)
  const { total, up, down } = countServers(standing, known.large)
  // If a large cluster's spaces could not be listed, the state of most servers is unknown.
  if (total === votersIn(standing) || up === 0 || known.large?.problem !== undefined) return quorum
  const which = down.length === 0 ? '' : `: ${formatList(down)} ${down.length === 1 ? 'is' : 'are'} down`
  return `${quorum} In all, ${up} of ${total} servers are up${which}.`
}

function aboutQuorum(
  standing: ClusterState,
  endpoints: Endpoints,
  { speaksTls = false, margin }: SummaryOptions,
): string {
  const noun = votersNoun(standing)
  const servers = votersIn(standing)
  const majority = majorityOf(servers)
  const up = votersUp(standing)
  const count = takingPart(standing)
  const are = count === up ? 'are up' : 'take part'
  const leader = standing.leader === undefined ? undefined : standing.asked[standing.leader]?.name
  const starting = standing.asked.filter(({ process }) => process === 'starting').length
  if (starting > 0 && count < majority && count + starting >= majority)
    return `${count} of ${servers} ${noun} ${are} and ${starting} ${starting === 1 ? 'is' : 'are'} starting: nothing can be written yet. Ask again in a moment.`
  const busy = slowServersIn(standing)
  const unseen = busy.filter(({ seenBy }) => seenBy === undefined).length
  if (busy.length > 0 && (up === 0 || (count < majority && count + unseen >= majority))) return busyText(busy, leader)
  if (!standing.asked.some(isUp)) return `No server answers. ${recoveryHint(standing.asked, endpoints, speaksTls)}`
  if (count < majority)
    return `${count} of ${servers} ${noun} ${are} and ${majority} are needed: nothing can be written. Bring back ${majority - count} more.`
  if (leader === undefined)
    return `${count} of ${servers} ${noun} ${are}, and none leads yet: nothing can be written. Ask again in a second.`
  const full = fullVoters(standing).map(({ name }) => name)
  const stored = count - full.length
  if (stored < majority)
    return `The disks of ${full.join(', ')} are full. ${stored} of ${servers} ${noun} can store and ${majority} are needed: nothing can be written. Free space there.`
  const but =
    full.length === 0 ? '' : `, but ${full.join(', ')} ${full.length === 1 ? 'has a full disk' : 'have full disks'}`
  return `${leader} leads. ${count} of ${servers} ${noun} ${are}${but}, ${majority} ${majority === 1 ? 'is' : 'are'} needed${aboutMargin(stored - majority, margin)}`
}

const mayFail = (servers: number): string =>
  servers === 0 ? 'no further server may fail' : servers === 1 ? 'one more may fail' : `${servers} more may fail`

/** Ends the status summary with how many more servers may fail. `ofDefault` is that number for the space `default`. */
function aboutMargin(ofDefault: number, margin: Margin | undefined): string {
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
  const late = [...new Set(busy.map(({ problem }) => problem ?? 'no answer in time'))].join(', ')
  const known = leader === undefined ? '' : ` ${leader} leads.`
  return `No answer in time from ${names} (${late}).${known} ${SLOW_SERVER_ADVICE}`
}

/** Suggests how to restart or reach the servers when none responds. */
function recoveryHint(asked: readonly ServerProbe[], endpoints: Endpoints, speaksTls: boolean): string {
  const processes = asked.map(({ name, process }) => ({ name, state: process }))
  const hints = asked.map(({ problem }) => (problem === undefined ? undefined : tlsHint(problem, speaksTls)))
  return (
    restartHint(processes, endpoints.directory) ?? hints.find((hint) => hint !== undefined) ?? howToReach(endpoints)
  )
}
