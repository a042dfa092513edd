/** Cluster-level health checks, as pure functions of the servers' status and metrics. */
import type { Commands } from './commands.ts'
import { FAILURE_KINDS } from '../../platform/base/index.ts'
import { examineClusterLists } from './cluster-lists.ts'
import { examineArchives } from './archive.ts'
import { examineBackups } from './backups.ts'
import { type ClockReading, examineClocks, examineClusterTime } from './clock-skew.ts'
import {
  type ClusterState,
  fullVoters,
  isUp,
  majorityOf,
  writableVoters,
  votersIn,
  votersNoun,
  votersUp,
} from './cluster-state.ts'
import { examineMigration, examineUnfinishedMigration } from './etcd-migration.ts'
import type { Finding } from './findings.ts'
import { examineObjectStorage } from './object-storage.ts'
import type { Scrape } from './prometheus.ts'
import { peerRejection } from './root-causes.ts'
import { examineMetrics } from './server-metrics.ts'
import { type Probes, examineReachability, isClusterUnreachable, unreachableFinding } from './server-reachability.ts'
import { examineHungHandlers } from './hung-handlers.ts'
import { examineUnattendedQueues } from './unattended-queues.ts'
import { examineIntents } from './old-intents.ts'
import { examineRestore } from './unfinished-restore.ts'
import { canFinishUpgrade, commonLevelIn, levelIn, versionsIn } from './versions.ts'
import { examineBlockedReplicas } from './blocked-replicas.ts'
import { examineTasks } from './failing-tasks.ts'

export type LiveState = Probes & {
  /** Each server's scraped Prometheus metrics, in the order of the servers in `cluster.probes`. */
  readonly scrapes: readonly (Scrape | undefined)[]
  /** Each server's clock offset, in the order of `cluster.probes`. Undefined for etcd. */
  readonly clocks?: readonly (ClockReading | undefined)[]
}

/** A server that has applied this many fewer entries than the leader is reported as lagging. */
const BEHIND_ENTRIES = 10_000

export function examineCluster(live: LiveState, nowMs: number): readonly Finding[] {
  const { cluster, scrapes } = live
  if (isClusterUnreachable(cluster)) return [unreachableFinding(live)]
  const findings = [
    ...examineReachability(live),
    ...missingLeader(cluster),
    ...withoutFailureMargin(cluster),
    ...partitionedServers(cluster),
    ...laggingServers(cluster),
    ...alarms(cluster, live.commands),
    ...examineTasks(cluster),
    ...alarmsOfSpaces(live),
    ...mixedVersions(live),
    ...unfinishedUpgrade(live),
    ...brokenLinks(live),
    ...peerRejections(live),
    ...examineClusterLists(live.cluster.probes, live.scrapes),
    ...examineObjectStorage({ ...live, line: live.commands.line }),
    ...examineBackups(scrapes, live.commands.line, nowMs),
    ...examineArchives(
      cluster.probes.map(({ name }) => name),
      scrapes,
    ),
    ...examineBlockedReplicas(cluster, scrapes, live.commands.line),
    ...examineIntents(scrapes),
    ...examineRestore(cluster, scrapes, live.commands.line),
    ...examineHungHandlers(scrapes),
    ...examineUnattendedQueues(scrapes),
    ...examineUnfinishedMigration(cluster, live.commands.line),
    ...examineMigration(cluster, live.commands.line),
    ...examineClocks(
      cluster.probes.map(({ name }) => name),
      live.clocks ?? [],
    ),
    ...examineClusterTime(scrapes),
  ]
  for (const [i, server] of cluster.probes.entries()) {
    const metrics = scrapes[i]
    if (metrics !== undefined) findings.push(...examineMetrics(server.name, metrics, nowMs))
  }
  return findings
}

function missingLeader(cluster: ClusterState): Finding[] {
  const { probes, leader } = cluster
  if (leader !== undefined || !probes.some(isUp)) return []
  const [up, voters] = [votersUp(cluster), votersIn(cluster)]
  const needed = majorityOf(voters)
  return [
    {
      code: 'no-leader',
      severity: 'error',
      what: 'No server leads the space default: nothing can be written to it, and only serializable reads are answered.',
      evidence: [`${up} of ${voters} ${votersNoun(cluster)} answer; ${needed} must reach each other to elect one`],
      fix:
        up < needed
          ? `Bring back ${needed - up} more${voters < probes.length ? ' of the voters' : ''}.`
          : 'Check whether the servers reach each other at the addresses in --cluster or the option cluster, and what their logs or events say about peers.',
    },
  ]
}

/** Reports full disks if they leave too few writable voters for a quorum, or exactly a quorum with none to spare. */
function withoutFailureMargin(cluster: ClusterState): Finding[] {
  const { leader } = cluster
  const full = fullVoters(cluster).map(({ name }) => name)
  const [servers, count] = [votersIn(cluster), writableVoters(cluster)]
  const needed = majorityOf(servers)
  if (leader === undefined || full.length === 0 || count > needed) return []
  const isOver = count < needed
  return [
    {
      code: isOver ? 'too-few-store' : 'none-to-spare',
      severity: isOver ? 'error' : 'warning',
      what: isOver
        ? 'Nothing can be written: too few servers can persist writes.'
        : 'If one more server fails, nothing can be written.',
      evidence: [
        `${count} of ${servers} ${votersNoun(cluster)} can store, and ${needed} are needed`,
        `full disks: ${full.join(', ')}`,
      ],
      fix: `Free space on the disks of ${full.join(', ')}, or make them larger. The servers then resume automatically.`,
    },
  ]
}

function partitionedServers({ probes, leader, isParticipating }: ClusterState): Finding[] {
  if (leader === undefined) return []
  return probes
    .filter(({ status }, i) => status !== undefined && isParticipating[i] !== true)
    .map(({ name, status }) => ({
      code: 'cut-off',
      severity: 'error',
      server: name,
      what: `${name} answers, but does not follow the leader.`,
      evidence: [
        status?.leader === 0n
          ? 'it knows no leader'
          : `it follows ${status?.leader.toString(16)}, the others ${probes[leader]?.name}`,
      ],
      fix: 'Look for peer-refused and peer-down in its server.log, or the events of an embedded server. The reason may be the network, another cluster key, or a lost disk.',
    }))
}

function laggingServers({ probes, leader }: ClusterState): Finding[] {
  const leaderProbe = leader === undefined ? undefined : probes[leader]
  const leaderApplied = leaderProbe?.status?.raftAppliedIndex
  if (leaderApplied === undefined) return []
  return probes
    .filter(
      ({ status }) =>
        status !== undefined && status.isData !== true && leaderApplied - status.raftAppliedIndex > BEHIND_ENTRIES,
    )
    .map(({ name, status }) => ({
      code: 'lagging',
      severity: 'warning',
      server: name,
      what: `${name} is far behind the leader.`,
      evidence: [`it has applied index ${status?.raftAppliedIndex}, and ${leaderProbe?.name} index ${leaderApplied}`],
      fix: 'Wait until it has caught up. If it does not, look for a slow disk, a slow network or too little CPU there.',
    }))
}

const quotaFix = ({ line }: Commands): string =>
  `Delete data, then run: ${line('reclaim')} ; or raise --quota-bytes on every server, then run: ${line('alarm disarm --all-spaces')}`

function alarms({ probes }: ClusterState, commands: Commands): Finding[] {
  const texts = new Set(probes.flatMap(({ status }) => status?.errors ?? []))
  return [...texts]
    .filter((text) => /alarm/i.test(text))
    .map((text) => ({
      code: 'alarm',
      severity: 'error',
      what: /nospace/i.test(text)
        ? 'The database has reached its quota: writes are rejected.'
        : `An alarm is raised: ${text.trim()}.`,
      evidence: [text.trim()],
      fix: /nospace/i.test(text)
        ? quotaFix(commands)
        : /corrupt/i.test(text)
          ? `${FAILURE_KINDS['data-corrupt'].hint} Without a majority the alarm may name the intact server: first save each with skein backup create DIR --serializable.`
          : `Fix the cause, then disarm it: ${commands.line('alarm disarm')}`,
    }))
}

/** A server's status shows only the alarms of `default`. */
function alarmsOfSpaces({ scrapes, commands }: LiveState): Finding[] {
  const raised = scrapes.flatMap((scrape) => scrape?.get('skein_space_alarms') ?? []).filter(({ value }) => value > 0)
  const spaces = new Set(raised.flatMap(({ labels: { space = 'default' } }) => (space === 'default' ? [] : [space])))
  return [...spaces].map((space) => ({
    code: 'alarm',
    severity: 'error',
    what: `An alarm is raised in the space ${space}: writes to it are rejected.`,
    evidence: [`skein_space_alarms{space="${space}"} is above 0`],
    fix: `See which: ${commands.line(`alarm list --space ${space}`)} ; for NOSPACE: ${quotaFix(commands)}`,
  }))
}

function mixedVersions({ cluster }: LiveState): Finding[] {
  const versions = new Map<string, string[]>()
  const reported = versionsIn(cluster)
  for (const [i, { name, status }] of cluster.probes.entries()) {
    const version = reported[i] ?? status?.version
    if (version !== undefined) versions.set(version, [...(versions.get(version) ?? []), name])
  }
  if (versions.size < 2) return []
  return [
    {
      code: 'mixed-versions',
      severity: 'warning',
      what: 'The servers run different versions.',
      evidence: [...versions].map(([version, names]) => `${version}: ${names.join(', ')}`),
      fix: 'Finish the rolling upgrade. After each server, wait until it follows the leader again.',
    },
  ]
}

function unfinishedUpgrade(live: LiveState): Finding[] {
  const { cluster, commands } = live
  // Do not suggest `skein upgrade finish` while some servers are disconnected from each other: it would fail.
  if (!canFinishUpgrade(cluster) || brokenLinks(live).length > 0) return []
  return [
    {
      code: 'upgrade-unfinished',
      severity: 'warning',
      what: 'All servers run the new version, but the upgrade is not finished: its new features are off.',
      evidence: [
        `the cluster uses feature level ${levelIn(cluster)}, and all servers support ${commonLevelIn(cluster)}`,
      ],
      fix: `Once you no longer need to downgrade: ${commands.line('upgrade finish')}`,
    },
  ]
}

/** Reports pairs of servers that are both reachable from here but not connected to each other. */
function brokenLinks({ cluster, scrapes }: LiveState): Finding[] {
  const up = new Set(cluster.probes.filter(({ status }) => status !== undefined).map(({ name }) => name))
  return cluster.probes.flatMap(({ name }, i) =>
    (scrapes[i]?.get('skein_link_up') ?? [])
      .filter(({ labels, value }) => value === 0 && labels['lane'] === 'control' && up.has(labels['peer'] ?? ''))
      .map(({ labels }) => ({
        code: 'peer-unreachable',
        severity: 'error' as const,
        server: name,
        peer: labels['peer'],
        what: `${name} has no connection with ${labels['peer']}, though both answer.`,
        evidence: [`skein_link_up{peer="${labels['peer']}",lane="control"} 0`],
        fix: 'Check whether the network lets them reach each other, and look for peer-refused in the server.log or the events of both.',
      })),
  )
}

/** Reports servers that reject a peer's connections, from their metrics. */
function peerRejections({ cluster, scrapes }: LiveState): Finding[] {
  return cluster.probes.flatMap(({ name }, i) =>
    (scrapes[i]?.get('skein_peer_refused') ?? []).map(({ labels: { peer = '', code = '' } }) => {
      const changedSample = scrapes[i]
        ?.get('skein_peer_instance_changed')
        ?.find(({ labels }) => labels['peer'] === peer)
      const changedServer = changedSample?.labels['of']
      const evidence = [
        changedServer === undefined
          ? `skein_peer_refused{peer="${peer}",code="${code}"} 1`
          : `skein_peer_instance_changed{peer="${peer}",of="${changedServer}"} 1`,
      ]
      const changed = changedServer === undefined ? undefined : changedServer === 'self' ? name : peer
      return peerRejection({ server: name, peer, code, changed, evidence })
    }),
  )
}
