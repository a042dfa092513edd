/**
 * Diagnoses a cluster from its servers' responses, for `skein doctor`, `skein status` and the console. Start with
 * `answers.ts`.
 *
 * Guarantees: (1) the same responses always give the same findings; (2) each finding has a problem, its evidence and
 * one fix. Never: contacts a server, reads a clock or a file, or uses Node.js, so that it also runs in a browser.
 * Source: the thresholds are those of etcd's documentation and alerting rules.
 */
export { aboutMember, type Answers, examineAnswers, type Health, type MemberAnswer } from './answers.ts'
export { isInDoubt, withWitnesses } from './witnesses.ts'
export { busyIn, isSlowness, LET_THEM_WORK } from './busy.ts'
export {
  leaderAmong,
  majorityOf,
  type Asked,
  type Standing,
  isSettled,
  standingOf,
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
export { type Scrape, readScrape } from './figures.ts'
export { aboutFollowing, followingIn } from './following.ts'
export { movesOf, canStore, examineSpaces } from './spaces.ts'
export { copiesOn, examineLeaving } from './leaving.ts'
export { canFinishUpgrade, commonLevelIn, keepsNoHistory, levelIn, versionsIn } from './versions.ts'
export type { Commands } from './commands.ts'
export { type Finding, gibibytes, percent, seconds, ordered, together } from './findings.ts'
export { isRefusal, refusal, causesOf } from './causes.ts'
export { type Away, joinPast, type Past, type Reign } from './past.ts'
export { rate, series, type StepRange } from './series.ts'
export { type Stretch, unrecordedIn } from './recorded.ts'
export { examineGrowth } from './growth.ts'
export { type KnownPast, withSince } from './since.ts'
export { examineSlowWrites, FIGURES_OF_SLOWNESS, toldWithSlowness } from './slow-writes.ts'
export { listOf, spanOf } from './spans.ts'
export { type Outage, type Story, storyOf, type Told } from './story.ts'
export { CLOCK, readClock } from './clocks.ts'
export { unreadMetrics, unreadSpaces } from './unknown.ts'
export { type Uptime, uptimes } from './uptimes.ts'
export { type Live, examineCluster, isNobodyThere } from './cluster.ts'
export { describeGroup, examineObjectGroups, type Margin, marginOf } from './margin.ts'
