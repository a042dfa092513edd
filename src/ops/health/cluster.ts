/** Cluster-level health checks, as pure functions of the servers' status and metrics. */
import { majorityOf } from './cluster-state.ts'
import { WALL_CLOCK_METRIC, type ClockReading, examineClocks } from './clock-skew.ts'
import { slowServersIn, SLOW_SERVER_ADVICE } from './slow-servers.ts'
import { peerRejection } from './root-causes.ts'
import type { Finding } from './findings.ts'
import { gibibytes, percent } from './findings.ts'
import type { Commands } from './commands.ts'
import type { Scrape } from './prometheus.ts'
import { examineBackups } from './backups.ts'
import { examineFollowing } from './etcd-migration.ts'
import { examineObjectStorage } from './object-storage.ts'
import { quantileOf } from './prometheus.ts'
import { singleSample } from './prometheus.ts'
import type { ServerProbe, ClusterState } from './cluster-state.ts'
import { fullVoters, isUp, storing, votersIn } from './cluster-state.ts'
import { canFinishUpgrade, commonLevelIn } from './versions.ts'
import { levelIn } from './versions.ts'
import { versionsIn } from './versions.ts'

export type LiveState = {
  readonly standing: ClusterState
  /** The metrics of the servers, in the order of `standing.asked`. */
  readonly scrapes: readonly (Scrape | undefined)[]
  /** Endpoints that are unreachable or belong to another cluster. */
  readonly strangers: readonly ServerProbe[]
  /** Clock offsets in the order of `standing.asked`. Undefined for servers before 0.3.0. */
  readonly clocks?: readonly (ClockReading | undefined)[]
  readonly commands: Commands
}

/** Thresholds for findings, from etcd's documentation and alerting rules. */
const BEHIND_ENTRIES = 10_000
const DISK_LOW = 0.1
const DISK_VERY_LOW = 0.02
const SLOW_SYNC_S = 0.1
const SLOW_LOOP_S = 0.1
const FILES_USED = 0.8
const MIN_FILE_DESCRIPTORS = 4_096
const CHANGES_PER_HOUR = 20
const MIN_UPTIME_S = 120
const MIN_SAMPLES = 100
const DAY_S = 86_400
const CERTIFICATE_DAYS = 14
const CERTIFICATE_PART = 0.25

export function examineCluster(live: LiveState, nowMs: number): readonly Finding[] {
  const { standing, scrapes } = live
  if (isClusterUnreachable(standing)) return [unreachableFinding(live)]
  const findings = [
    ...mismatchedClusters(live),
    ...absentServers(live),
    ...busyServers(standing),
    ...unreachedServers(standing),
    ...deadEndpoints(live),
    ...newServers(live),
    ...startingServers(live),
    ...missingLeader(standing),
    ...withoutFailureMargin(standing),
    ...partitionedServers(standing),
    ...laggingServers(standing),
    ...alarms(standing),
    ...mixedVersions(live),
    ...unfinishedUpgrade(live),
    ...brokenLinks(live),
    ...peerRejections(live),
    ...examineObjectStorage({ ...live, name: live.commands.name }),
    ...examineBackups(scrapes, live.commands.name, nowMs),
    ...examineFollowing(standing, live.commands.line),
    ...examineClocks(
      standing.asked.map(({ name }) => name),
      live.clocks ?? [],
    ),
  ]
  for (const [i, server] of standing.asked.entries()) {
    const metrics = scrapes[i]
    if (metrics !== undefined) findings.push(...examineMetrics(server.name, metrics, nowMs))
  }
  return findings
}

/** True if no server responds and no local supervisor knows of one. */
export function isClusterUnreachable({ asked }: ClusterState): boolean {
  return asked.every(({ status, process }) => status === undefined && process === undefined)
}

function unreachableFinding({ standing: { asked }, commands }: LiveState): Finding {
  const problems = [...new Set(asked.map(({ problem }) => problem ?? 'no answer'))]
  const busy = slowServersIn({ asked })
  if (busy.length > 0) {
    return {
      code: 'servers-busy',
      severity: 'error',
      what: `${busy.map(({ name, address }) => (name === '?' ? address : name)).join(', ')} did not answer in time.`,
      evidence: problems.length > 1 ? asked.map(({ address, problem }) => `${address}: ${problem}`) : problems,
      fix: SLOW_SERVER_ADVICE,
    }
  }
  return {
    code: 'unreachable',
    severity: 'error',
    what: `No server answers ${commands.place}.`,
    evidence: problems.length > 1 ? asked.map(({ address, problem }) => `${address}: ${problem}`) : problems,
    fix: commands.howToReach(problems),
  }
}

function mismatchedClusters({ standing, strangers }: LiveState): Finding[] {
  const ids = new Map<bigint, string[]>()
  for (const { address, status } of [...standing.asked, ...strangers]) {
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
function startingServers({ standing }: LiveState): Finding[] {
  return standing.asked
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

function newServers({ standing, commands }: LiveState): Finding[] {
  return standing.asked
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

function absentServers({ standing, commands }: LiveState): Finding[] {
  const busy = slowServersIn(standing)
  // A replaced member may be down without harm. `leaving-members.ts` reports what blocks its removal.
  const counted = standing.asked.filter(({ leaves }) => leaves !== true)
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
          ? `${server.name} is paused: its process is stopped and answers nobody.`
          : `${server.name} does not answer at ${server.address}.`,
      evidence: [
        server.problem ?? 'no answer',
        ...(server.process === undefined ? [] : [`process: ${server.process}`]),
      ],
      fix: fixOfAbsent(server, commands),
    }))
}

/** Reports servers that timed out but are known to be running. */
function busyServers(standing: ClusterState): Finding[] {
  return slowServersIn(standing).map(({ name, problem, seenBy }) => ({
    code: 'server-busy',
    severity: 'warning',
    server: name,
    what: `${name} runs, but did not answer in time.`,
    evidence: [problem ?? 'no answer', ...(seenBy === undefined ? [] : [`${seenBy} has a connection with it`])],
    fix: SLOW_SERVER_ADVICE,
  }))
}

/** Reports servers that run but cannot be reached from here, so that they cannot be examined. */
function unreachedServers({ asked }: ClusterState): Finding[] {
  return asked
    .filter(({ status, seenBy, isSilent }) => status === undefined && seenBy !== undefined && isSilent !== true)
    .map(({ name, address, problem, seenBy }) => ({
      code: 'not-reachable-from-here',
      severity: 'warning',
      server: name,
      what: `${name} runs, but ${address} cannot be reached from here, so ${name} was not examined.`,
      evidence: [problem ?? 'no answer', `${seenBy} has a connection with it`],
      fix: 'Name an address that leads to it from here with --endpoints, or run skein doctor where the servers run.',
    }))
}

function deadEndpoints({ strangers }: LiveState): Finding[] {
  return strangers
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
  if (process === 'paused') return `Let it go on: ${commands.line(`resume ${name}`)}`
  if (process !== undefined) return `Start it again: ${commands.line(`restart ${name}`)}`
  return 'If it has ended, find the reason in its server.log and start it again. If it runs, check whether the network lets you reach it.'
}

function missingLeader({ asked, leader }: ClusterState): Finding[] {
  const up = asked.filter(isUp).length
  if (leader !== undefined || up === 0) return []
  const needed = majorityOf(asked.filter(({ votes }) => votes !== false).length)
  return [
    {
      code: 'no-leader',
      severity: 'error',
      what: 'No server leads the space default: nothing can be written to it, and only serializable reads are answered.',
      evidence: [`${up} of ${asked.length} servers answer; ${needed} must reach each other to elect one`],
      fix:
        up < needed
          ? `Bring back ${needed - up} more.`
          : 'Check whether the servers reach each other at the addresses in --cluster, and what their server.log says about peers.',
    },
  ]
}

/** Reports full disks that leave no failure margin, or no quorum that can write. */
function withoutFailureMargin(standing: ClusterState): Finding[] {
  const { leader } = standing
  const full = fullVoters(standing).map(({ name }) => name)
  const [servers, count] = [votersIn(standing), storing(standing)]
  const needed = majorityOf(servers)
  if (leader === undefined || full.length === 0 || count > needed) return []
  const isOver = count < needed
  return [
    {
      code: isOver ? 'too-few-store' : 'none-to-spare',
      severity: isOver ? 'error' : 'warning',
      what: isOver
        ? 'Nothing can be written: too few servers can store.'
        : 'If one more server fails, nothing can be written.',
      evidence: [
        `${count} of ${servers} servers can store, and ${needed} are needed`,
        `full disks: ${full.join(', ')}`,
      ],
      fix: `Free space on the disks of ${full.join(', ')}, or make them larger. The servers then go on by themselves.`,
    },
  ]
}

function partitionedServers({ asked, leader, takesPart }: ClusterState): Finding[] {
  if (leader === undefined) return []
  return asked
    .filter(({ status }, i) => status !== undefined && takesPart[i] !== true)
    .map(({ name, status }) => ({
      code: 'cut-off',
      severity: 'error',
      server: name,
      what: `${name} answers, but does not follow the leader.`,
      evidence: [
        status?.leader === 0n
          ? 'it knows no leader'
          : `it follows ${status?.leader.toString(16)}, the others ${asked[leader]?.name}`,
      ],
      fix: 'Look for peer-refused and peer-down in its server.log. The reason may be the network, another cluster key, or a lost disk.',
    }))
}

function laggingServers({ asked, leader }: ClusterState): Finding[] {
  const front = leader === undefined ? undefined : asked[leader]
  const head = front?.status?.raftAppliedIndex
  if (head === undefined) return []
  return asked
    .filter(({ status }) => status !== undefined && head - status.raftAppliedIndex > BEHIND_ENTRIES)
    .map(({ name, status }) => ({
      code: 'lagging',
      severity: 'warning',
      server: name,
      what: `${name} is far behind the leader.`,
      evidence: [`it has applied index ${status?.raftAppliedIndex}, and ${front?.name} index ${head}`],
      fix: 'Wait until it has caught up. If it does not, look for a slow disk, a slow network or too little processor time there.',
    }))
}

function alarms({ asked }: ClusterState): Finding[] {
  const texts = new Set(asked.flatMap(({ status }) => status?.errors ?? []))
  return [...texts]
    .filter((text) => /alarm/i.test(text))
    .map((text) => ({
      code: 'alarm',
      severity: 'error',
      what: /nospace/i.test(text)
        ? 'The database has reached its quota: writes are refused.'
        : `An alarm is raised: ${text.trim()}.`,
      evidence: [text.trim()],
      fix: /nospace/i.test(text)
        ? 'Delete or compact what is not needed, defragment each server, then disarm the alarm; or raise --quota-bytes.'
        : 'Repair what it names, then disarm it: skein alarm disarm',
    }))
}

function mixedVersions({ standing }: LiveState): Finding[] {
  const versions = new Map<string, string[]>()
  const known = versionsIn(standing)
  for (const [i, { name, status }] of standing.asked.entries()) {
    const version = known[i] ?? status?.version
    if (version !== undefined) versions.set(version, [...(versions.get(version) ?? []), name])
  }
  if (versions.size < 2) return []
  return [
    {
      code: 'mixed-versions',
      severity: 'warning',
      what: 'The servers run different versions.',
      evidence: [...versions].map(([version, names]) => `${version}: ${names.join(', ')}`),
      fix: 'Finish the upgrade, one server after the other. Go on when the last one follows the leader again.',
    },
  ]
}

function unfinishedUpgrade(live: LiveState): Finding[] {
  const { standing, commands } = live
  // The upgrade cannot be finished while servers have no connection to each other.
  if (!canFinishUpgrade(standing) || brokenLinks(live).length > 0) return []
  return [
    {
      code: 'upgrade-unfinished',
      severity: 'warning',
      what: 'All servers run the new version, but the cluster works as before its upgrade: queues are slower, for example.',
      evidence: [`the cluster uses level ${levelIn(standing)}, and all servers know ${commonLevelIn(standing)}`],
      fix: `Once you need not go back to the older version: ${commands.name} upgrade finish`,
    },
  ]
}

/** Reports pairs of servers that are both reachable from here but not connected to each other. */
function brokenLinks({ standing, scrapes }: LiveState): Finding[] {
  const up = new Set(standing.asked.filter(({ status }) => status !== undefined).map(({ name }) => name))
  return standing.asked.flatMap(({ name }, i) =>
    (scrapes[i]?.get('skein_link_up') ?? [])
      .filter(({ labels, value }) => value === 0 && labels['lane'] === 'control' && up.has(labels['peer'] ?? ''))
      .map(({ labels }) => ({
        code: 'peer-unreachable',
        severity: 'error' as const,
        server: name,
        peer: labels['peer'],
        what: `${name} has no connection with ${labels['peer']}, though both answer.`,
        evidence: [`skein_link_up{peer="${labels['peer']}",lane="control"} 0`],
        fix: 'Check whether the network lets them reach each other, and look for peer-refused in the server.log of both.',
      })),
  )
}

/** Reports current peer rejections. Servers before 0.3.0 only log them. */
function peerRejections({ standing, scrapes }: LiveState): Finding[] {
  return standing.asked.flatMap(({ name }, i) =>
    (scrapes[i]?.get('skein_peer_refused') ?? []).map(({ labels: { peer = '', code = '' } }) =>
      peerRejection({ server: name, peer, code, evidence: [`skein_peer_refused{peer="${peer}",code="${code}"} 1`] }),
    ),
  )
}

function examineMetrics(server: string, metrics: Scrape, nowMs: number): Finding[] {
  return [
    ...diskOf(server, metrics),
    ...slowness(server, metrics),
    ...fileDescriptorsOf(server, metrics),
    ...frequentElections(server, metrics, nowMs),
    ...expiringCertificates(server, metrics),
  ]
}

/** The name and the renewal advice for each kind of expiring TLS material. */
const EXPIRING: Readonly<Record<string, readonly [what: string, fix: string]>> = {
  certificate: ['TLS certificate', 'Issue a new one and replace its files: no server has to be started again.'],
  authority: [
    'authority that issued the TLS certificate',
    'Make a new authority, and trust both until all certificates are renewed.',
  ],
  revocations: ['list of revoked certificates', 'Make a new list and replace the file of --tls-crl.'],
}

/** Reports certificates that expire soon, by the same rule as the Prometheus alert. */
function expiringCertificates(server: string, metrics: Scrape): Finding[] {
  return (metrics.get('skein_tls_left_seconds') ?? []).flatMap(({ labels: { of = '' }, value: leftS }) => {
    const lifetimeS = metrics.get('skein_tls_lifetime_seconds')?.find(({ labels }) => labels['of'] === of)?.value
    const [name, fix] = EXPIRING[of] ?? [of, 'Renew it.']
    if (leftS >= CERTIFICATE_DAYS * DAY_S || leftS / (lifetimeS ?? Infinity) >= CERTIFICATE_PART) return []
    const days = Math.floor(leftS / DAY_S)
    const when = leftS <= 0 ? 'has ended' : days === 0 ? 'ends today' : `ends in ${days} ${days === 1 ? 'day' : 'days'}`
    const severity = leftS <= 0 ? ('error' as const) : ('warning' as const)
    const evidence = [`skein_tls_left_seconds{of="${of}"} ${Math.round(leftS)}`]
    return [{ code: 'certificate-ends', severity, server, what: `The ${name} of ${server} ${when}.`, evidence, fix }]
  })
}

function diskOf(server: string, metrics: Scrape): Finding[] {
  const free = singleSample(metrics, 'skein_disk_free_bytes')
  const size = singleSample(metrics, 'skein_disk_size_bytes')
  const space = free !== undefined && size !== undefined ? `${gibibytes(free)} of ${gibibytes(size)} are free` : ''
  const fix =
    'Free space on the disk of its data directory, or make the disk larger. The server then goes on by itself.'
  if (singleSample(metrics, 'skein_log_full') === 1) {
    const evidence = ['skein_log_full 1', ...(space === '' ? [] : [space])]
    const what = `The disk of ${server} is full: it writes nothing.`
    return [{ code: 'disk-full', severity: 'error', server, what, evidence, fix }]
  }
  if (free === undefined || size === undefined || size === 0 || free / size >= DISK_LOW) return []
  const severity = free / size < DISK_VERY_LOW ? 'error' : 'warning'
  const what = `The disk of ${server} is nearly full: ${percent(free / size)} are left.`
  return [{ code: 'disk-nearly-full', severity, server, what, evidence: [space], fix }]
}

function slowness(server: string, metrics: Scrape): Finding[] {
  const findings: Finding[] = []
  const sync = quantileOf(metrics, 'etcd_disk_wal_fsync_duration_seconds', 0.99)
  if (sync !== undefined && sync.count >= MIN_SAMPLES && sync.bound > SLOW_SYNC_S) {
    findings.push({
      code: 'slow-disk',
      severity: 'warning',
      server,
      what: `The disk of ${server} is slow: every write waits for it.`,
      evidence: [`one of 100 syncs takes more than ${SLOW_SYNC_S * 1000} ms (of ${sync.count} since its start)`],
      fix: 'Give its data directory an SSD of its own.',
    })
  }
  const loop = quantileOf(metrics, 'skein_loop_delay_seconds', 0.99)
  if (loop !== undefined && loop.count >= MIN_SAMPLES && loop.bound > SLOW_LOOP_S) {
    findings.push({
      code: 'slow-loop',
      severity: 'warning',
      server,
      what: `The event loop of ${server} is often blocked, so heartbeats and answers are late.`,
      evidence: [`one of 100 timers is more than ${SLOW_LOOP_S * 1000} ms late (of ${loop.count} since its start)`],
      fix: 'Give it more processor time. If an application embeds it, keep long computations out of its thread.',
    })
  }
  return findings
}

function fileDescriptorsOf(server: string, metrics: Scrape): Finding[] {
  const open = singleSample(metrics, 'process_open_fds')
  const most = singleSample(metrics, 'process_max_fds')
  if (open === undefined || most === undefined) return []
  const fix = 'Raise its limit: LimitNOFILE=65536 in its unit, or ulimit -n 65536 before it starts.'
  const evidence = [`${open} of ${most} files and sockets are open`]
  if (open / most > FILES_USED) {
    const what = `${server} will soon be able to open no more files or connections.`
    return [{ code: 'few-files', severity: 'error', server, what, evidence, fix }]
  }
  if (most >= MIN_FILE_DESCRIPTORS) return []
  const what = `${server} may open only ${most} files and sockets: each client takes one.`
  return [{ code: 'few-files', severity: 'warning', server, what, evidence, fix }]
}

function frequentElections(server: string, metrics: Scrape, nowMs: number): Finding[] {
  const findings: Finding[] = []
  const started = singleSample(metrics, 'process_start_time_seconds')
  const changes = singleSample(metrics, 'etcd_server_leader_changes_seen_total')
  const uptime = started === undefined ? 0 : nowMs / 1000 - started
  const span = uptime < 7_200 ? `${Math.round(uptime / 60)} minutes` : `${Math.round(uptime / 3600)} hours`
  if (changes !== undefined && uptime > MIN_UPTIME_S && changes / Math.max(1, uptime / 3600) > CHANGES_PER_HOUR) {
    findings.push({
      code: 'leader-changes',
      severity: 'warning',
      server,
      what: `${server} has seen the leader change often.`,
      evidence: [`${changes} changes in ${span}`],
      fix: 'Look for a slow disk, a busy processor or a bad network. If the servers are far apart, raise --election-timeout-ms.',
    })
  }
  const jumps = singleSample(metrics, 'skein_clock_jumps_total') ?? 0
  // If the server exports its clock, check skew instead: the jump may have been a correction.
  if (jumps > 0 && !metrics.has(WALL_CLOCK_METRIC)) {
    findings.push({
      code: 'clock-jumps',
      severity: 'warning',
      server,
      what: `The wall clock of ${server} was set while it ran.`,
      evidence: [`skein_clock_jumps_total ${jumps}`],
      fix: 'Use a time service that corrects the clock in small steps, such as chrony. Certificates and logs depend on it, but no decision of Skein does.',
    })
  }
  return findings
}
