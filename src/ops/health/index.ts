/**
 * Diagnoses a cluster from its servers' responses, for `skein doctor`, `skein status` and the console. Start with
 * `examine.ts`.
 *
 * Guarantees: (1) the same responses always give the same findings; (2) each finding has a problem, its evidence and
 * one fix. Never: contacts a server, reads a clock or a file, or uses Node.js, so that it also runs in a browser.
 * Source: the thresholds are those of etcd's documentation and alerting rules.
 */
export { memberIdentity, type ClusterResponses, examineResponses, type Health, type MemberResponse } from './examine.ts'
export {
  describeLargeCluster,
  examineUnexamined,
  type LargeCluster,
  MAX_SMALL_CLUSTER,
  summariseCluster,
  WORST_COUNT,
} from './large-cluster.ts'
export { isInDoubt, withPeerConnections } from './peer-reachability.ts'
export { slowServersIn, isTimeout, SLOW_SERVER_ADVICE } from './slow-servers.ts'
export {
  leaderAmong,
  majorityOf,
  type ServerProbe,
  type ClusterState,
  isSettled,
  clusterStateOf,
  type ServerState,
  fullVoters,
  isFull,
  isUp,
  isWritable,
  writableVoters,
  participatingVoters,
  votersIn,
  votersNoun,
  votersUp,
} from './cluster-state.ts'
export { countServers } from './server-count.ts'
export { type Scrape, parseMetrics, parseScrape, singleSample } from './prometheus.ts'
export { archiveHealthIn, describeArchive, type ArchiveHealth } from './archive.ts'
export { lastBackupSeconds } from './backups.ts'
export { describeMigration, migrationStateIn } from './etcd-migration.ts'
export { examineRestore, unfinishedRestoreIn } from './unfinished-restore.ts'
export { movesOf, canStore, examineSpaces } from './spaces.ts'
export { countReplicasOn, examineLeaving } from './leaving-members.ts'
export { canFinishUpgrade, commonLevelIn, levelIn, versionsIn } from './versions.ts'
export type { Commands } from './commands.ts'
export { type Finding, gibibytes, percent, seconds, errorsFirst, mergeFindings } from './findings.ts'
export { isPeerRejection, peerRejection, rootCausesOf } from './root-causes.ts'
export { type Downtime, mergeHistories, parseHistory, type ClusterHistory, type Leadership } from './event-history.ts'
export { latencyQuantiles, rate, series, withGaps, type ServerRun, type StepRange } from './time-series.ts'
export { type Interval, unrecordedIn } from './recording-gaps.ts'
export { examineGrowth } from './disk-growth.ts'
export { type OnsetSources, withSince } from './onset.ts'
export { examineSlowWrites, SLOW_WRITE_METRICS, incidentsWithSlowWrites } from './slow-writes.ts'
export { count, formatDuration, formatList, formatSize } from './format.ts'
export { type Outage, type IncidentReport, incidentReportOf, type Incident } from './incidents.ts'
export { WALL_CLOCK_METRIC, readClock } from './clock-skew.ts'
export { unreadMetrics, unreadSpaces } from './unexamined.ts'
export { type Uptime, uptimes } from './uptimes.ts'
export { type LiveState, examineCluster } from './cluster.ts'
export { isClusterUnreachable } from './server-reachability.ts'
export { describeGroup, examineObjectGroups, type Margin, marginOf } from './failure-margin.ts'
export { describeScaling, examineScaling } from './scaling.ts'
export { examineKeyRotation } from './key-rotation.ts'
export { formatQuotaUse } from './object-storage.ts'
export { examineInodes } from './server-metrics.ts'
