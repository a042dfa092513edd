/**
 * Diagnoses a cluster from its servers' responses, for `skein doctor`, `skein status` and the console. Start with
 * `answers.ts`.
 *
 * Guarantees: (1) the same responses always give the same findings; (2) each finding has a problem, its evidence and
 * one fix. Never: contacts a server, reads a clock or a file, or uses Node.js, so that it also runs in a browser.
 * Source: the thresholds are those of etcd's documentation and alerting rules.
 */
export { aboutMember, type ClusterResponses, examineResponses, type Health, type MemberResponse } from './answers.ts'
export { isInDoubt, withPeerConnections } from './witnesses.ts'
export { slowServersIn, isTimeout, SLOW_SERVER_ADVICE } from './busy.ts'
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
  storing,
  takingPart,
  votersIn,
  votersUp,
} from './standing.ts'
export { type Scrape, parseMetrics } from './figures.ts'
export { aboutFollowing, followingIn } from './following.ts'
export { movesOf, canStore, examineSpaces } from './spaces.ts'
export { countReplicasOn, examineLeaving } from './leaving.ts'
export { canFinishUpgrade, commonLevelIn, keepsNoHistory, levelIn, versionsIn } from './versions.ts'
export type { Commands } from './commands.ts'
export { type Finding, gibibytes, percent, seconds, errorsFirst, mergeFindings } from './findings.ts'
export { isPeerRejection, peerRejection, rootCausesOf } from './causes.ts'
export { type Downtime, mergeHistories, type ClusterHistory, type Leadership } from './past.ts'
export { rate, series, type StepRange } from './series.ts'
export { type Interval, unrecordedIn } from './recorded.ts'
export { examineGrowth } from './growth.ts'
export { type KnownHistory, withSince } from './since.ts'
export { examineSlowWrites, SLOW_WRITE_METRICS, incidentsWithSlowWrites } from './slow-writes.ts'
export { formatList, formatDuration } from './spans.ts'
export { type Outage, type IncidentReport, incidentReportOf, type Incident } from './story.ts'
export { WALL_CLOCK_METRIC, readClock } from './clocks.ts'
export { unreadMetrics, unreadSpaces } from './unknown.ts'
export { type Uptime, uptimes } from './uptimes.ts'
export { type LiveState, examineCluster, isClusterUnreachable } from './cluster.ts'
export { describeGroup, examineObjectGroups, type Margin, marginOf } from './margin.ts'
