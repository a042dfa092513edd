/** Findings about servers and endpoints that do not respond, or that belong to another cluster. */
import { type ClusterState, type ServerProbe, isUp } from './cluster-state.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import { SLOW_SERVER_ADVICE, slowServersIn } from './slow-servers.ts'

export type Probes = {
  readonly cluster: ClusterState
  /** Endpoints that are unreachable or belong to another cluster. */
  readonly foreignEndpoints: readonly ServerProbe[]
  readonly commands: Commands
}

export function examineReachability(probes: Probes): Finding[] {
  const { cluster } = probes
  return [
    ...mismatchedClusters(probes),
    ...absentServers(probes),
    ...busyServers(cluster),
    ...unreachedServers(cluster),
    ...deadEndpoints(probes),
    ...newServers(probes),
    ...startingServers(probes),
  ]
}

/** True if no server responds and no local supervisor knows of one. */
export function isClusterUnreachable({ probes }: ClusterState): boolean {
  return probes.every(({ status, process }) => status === undefined && process === undefined)
}

export function unreachableFinding({ cluster: { probes }, commands }: Probes): Finding {
  const problems = [...new Set(probes.map(({ problem }) => problem ?? 'no answer'))]
  const busy = slowServersIn({ probes })
  if (busy.length > 0) {
    return {
      code: 'servers-busy',
      severity: 'error',
      what: `${busy.map(({ name, address }) => (name === '?' ? address : name)).join(', ')} did not answer in time.`,
      evidence: problems.length > 1 ? probes.map(({ address, problem }) => `${address}: ${problem}`) : problems,
      fix: SLOW_SERVER_ADVICE,
    }
  }
  return {
    code: 'unreachable',
    severity: 'error',
    what: `No server answers ${commands.place}.`,
    evidence: problems.length > 1 ? probes.map(({ address, problem }) => `${address}: ${problem}`) : problems,
    fix: commands.howToReach(problems),
  }
}

function mismatchedClusters({ cluster, foreignEndpoints }: Probes): Finding[] {
  const ids = new Map<bigint, string[]>()
  for (const { address, status } of [...cluster.probes, ...foreignEndpoints]) {
    const id = status?.header?.clusterId
    if (id !== undefined) ids.set(id, [...(ids.get(id) ?? []), address])
  }
  if (ids.size < 2) return []
  return [
    {
      code: 'cluster-mismatch',
      severity: 'error',
      what: `The servers belong to ${ids.size} different clusters.`,
      evidence: [...ids].map(([id, servers]) => `${servers.join(', ')}: cluster ${id.toString(16)}`),
      fix: 'Name only servers of one cluster. If they should be one, start all of them with the same --cluster and --cluster-token.',
    },
  ]
}

/** Reports servers that `skein up` is starting now. */
function startingServers({ cluster }: Probes): Finding[] {
  return cluster.probes
    .filter(({ status, process }) => status === undefined && process === 'starting')
    .map(({ name, problem }) => ({
      code: 'server-starting',
      severity: 'warning',
      server: name,
      what: `${name} is starting and does not answer yet.`,
      evidence: ['process: starting', ...(problem === undefined ? [] : [problem])],
      fix: 'Try again in a moment: after a crash, a server first reads its log.',
    }))
}

function newServers({ cluster, commands }: Probes): Finding[] {
  return cluster.probes
    .filter(({ status, isNew }) => status === undefined && isNew === true)
    .map(({ name, address }) => ({
      code: 'not-started-yet',
      severity: 'warning',
      server: name,
      what: `A member was added at ${address} and has not started yet.`,
      evidence: [`it has no name, only an id: ${name}`],
      fix: `Start it there with skein server --join, or remove it: ${commands.line(`member remove ${name}`)}`,
    }))
}

function absentServers({ cluster, commands }: Probes): Finding[] {
  const busy = slowServersIn(cluster)
  // Do not report a replaced member as down: that is harmless. `leaving-members.ts` reports what blocks its removal.
  const counted = cluster.probes.filter(({ leaves }) => leaves !== true)
  return counted
    .filter(
      (server) => !isUp(server) && !busy.includes(server) && server.isNew !== true && server.process !== 'starting',
    )
    .map((server) => ({
      code: server.process === 'paused' ? 'server-paused' : 'server-down',
      severity: 'error',
      server: server.name,
      what:
        server.process === 'paused'
          ? `${server.name} is paused: its process is stopped and does not answer.`
          : `${server.name} does not answer at ${server.address}.`,
      evidence: [
        server.problem ?? 'no answer',
        ...(server.process === undefined ? [] : [`process: ${server.process}`]),
      ],
      fix: fixOfAbsent(server, commands),
    }))
}

/** Reports servers that timed out but are known to be running. */
function busyServers(cluster: ClusterState): Finding[] {
  return slowServersIn(cluster).map(({ name, problem, seenBy }) => ({
    code: 'server-busy',
    severity: 'warning',
    server: name,
    what: `${name} runs, but did not answer in time.`,
    evidence: [problem ?? 'no answer', ...(seenBy === undefined ? [] : [`${seenBy} has a connection with it`])],
    fix: SLOW_SERVER_ADVICE,
  }))
}

/** Reports servers that are connected to a peer but that this client cannot reach, so that they cannot be examined. */
function unreachedServers({ probes }: ClusterState): Finding[] {
  return probes
    .filter(({ status, seenBy, isSilent }) => status === undefined && seenBy !== undefined && isSilent !== true)
    .map(({ name, address, problem, seenBy }) => ({
      code: 'not-reachable-from-here',
      severity: 'warning',
      server: name,
      what: `${name} runs, but ${address} cannot be reached from here, so ${name} was not examined.`,
      evidence: [problem ?? 'no answer', `${seenBy} has a connection with it`],
      fix: 'Pass a reachable address with --endpoints, or run skein doctor where the servers run.',
    }))
}

function deadEndpoints({ foreignEndpoints }: Probes): Finding[] {
  return foreignEndpoints
    .filter(({ status }) => status === undefined)
    .map(({ address, problem }) => ({
      code: 'endpoint-unreachable',
      severity: 'warning',
      what: `No server answers at the endpoint ${address}.`,
      evidence: [problem ?? 'no answer'],
      fix: 'Correct the address. If it leads to a server through a tunnel or a mapped port, check whether that server runs.',
    }))
}

function fixOfAbsent({ name, process }: ServerProbe, commands: Commands): string {
  if (process === 'paused') return `Resume it: ${commands.line(`resume ${name}`)}`
  if (process !== undefined) return `Start it again: ${commands.line(`restart ${name}`)}`
  return 'If it has exited, find the reason in its log (server.log, or the events of an embedded server) and start it again. If it runs, check whether the network lets you reach it.'
}
