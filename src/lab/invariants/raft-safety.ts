/**
 * Checks Raft's safety invariants inside the servers: compares each Ready with the server's disk and with the other
 * servers' history. Checks are incremental, so their cost does not grow with the run.
 *
 * Guarantees: (1) no false positives, whatever crashes, is lost or is delayed; (2) each invariant is reported a few
 * times at most.
 * Never: changes what it observes.
 * Source: Ongaro and Ousterhout 2014, figure 3; the dissertation, chapters 3 and 4.
 */
import { crc32, spaceId, type SpaceId } from '../../platform/base/index.ts'
import { decodeConfigEntry, type Config, type Entry, type RaftStart } from '../../raft/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type {
  RaftModel,
  EntryFingerprint,
  OnDisk,
  ObservedReady,
  ServerModel,
  ReportViolation,
  PendingWrite,
} from './raft-model.ts'
import { createRaftModel } from './raft-model.ts'
import { checkStateMachineSafety, checkCommitRule, checkCommits } from './raft-commits.ts'
import { checkLeaderCompleteness, checkElections, forgetLostVotes, noteVote } from './raft-elections.ts'
import { checkLogs } from './raft-logs.ts'
import { checkMembership } from './raft-membership.ts'
import { checkPersistedBeforeSend, checkRecovered } from './raft-durability.ts'
import { observeLostDisk } from './lost-disk.ts'
import { createStateEquality } from './state-equality.ts'

/** Limit on reported violations per invariant, since later ones are mostly duplicates. */
const MAX_REPORTS = 3

export interface RaftInvariants {
  /**
   * Returns an observer for one incarnation of a server. After a disk loss, `lost` is its former member id, which may
   * differ from its current one.
   */
  observer(name: string, lost?: bigint): ReplicaObserver
  /** Returns the latest Raft configuration of each server, committed or not. */
  configs(): Iterable<Config>
  /** Highest commit index on any server. */
  highestCommitted(): number
  /** Whether the member's latest Raft configuration is a joint consensus configuration. */
  isBetween(member: bigint): boolean
  /** A member's last durable log index; undefined if it was never observed. */
  durableOf(member: bigint): number | undefined
  /** What a member must recover after a restart: the end of its log, its term and its vote. */
  persistedBy(member: bigint): OnDisk | undefined
}

/** Creates the safety checker for one Raft group. `space` selects the group's key range in the storage engine. */
export function createRaftInvariants(
  onProblem: (problem: string) => void,
  space: SpaceId = spaceId(1),
): RaftInvariants {
  const facts = createRaftModel()
  const reportCounts = new Map<string, number>()
  const report: ReportViolation = (check, what) => {
    const count = (reportCounts.get(check) ?? 0) + 1
    reportCounts.set(check, count)
    if (count <= MAX_REPORTS) onProblem(`${check}: ${what}`)
  }
  const states = createStateEquality(report, space)
  return {
    *configs() {
      for (const { config } of facts.servers.values()) yield config
    },
    highestCommitted: () => Math.max(0, ...[...facts.servers.values()].map(({ commit }) => commit)),
    isBetween: (member) => (facts.servers.get(member)?.config.votersOutgoing.length ?? 0) > 0,
    durableOf: (member) => facts.servers.get(member)?.durableLast,
    persistedBy: (member) => facts.servers.get(member)?.disk,
    observer(name, lost) {
      let server: ServerModel | undefined
      let refusal: ReplicaObserver | undefined
      return {
        started(self, start) {
          if (self === lost) refusal = observeLostDisk(name, report)
          if (refusal !== undefined) return
          const before = facts.servers.get(self)
          if (before !== undefined) {
            checkRecovered(before, start, report)
            forgetLostVotes(facts, before, start.hardState)
          }
          server = begin(facts, name, self, start, before)
          facts.servers.set(self, server)
        },
        ready(ready, now) {
          refusal?.ready(ready, now)
          if (server === undefined) return
          const entries = ready.entries.map((entry) => ({ entry, known: fingerprintOf(entry) }))
          const seen: ObservedReady = { server, ready, entries, now }
          checkElections(facts, seen, report)
          checkLogs(facts, seen, report)
          checkCommits(seen, report)
          checkMembership(seen, report)
          for (const message of ready.messages) checkPersistedBeforeSend(server, message, server.durableLast, report)
          const before = server.config
          noteReady(seen)
          checkStateMachineSafety(facts, seen, report)
          checkCommitRule(facts, seen, before, report)
          checkLeaderCompleteness(facts, seen, report)
          server.role = now.role
          server.term = now.term
          server.commit = now.commit
          server.config = now.config
          server.configIndex = now.configIndex
          if (ready.snapshot !== undefined) server.handed = ready.snapshot.index
          if (ready.committed !== undefined) server.handed = ready.committed.to
        },
        persisted(number) {
          if (server !== undefined) persist(facts, server, number, report)
        },
        applied(index, engine, store) {
          if (refusal === undefined) states.applied(name, index, engine, store)
        },
      }
    },
  }
}

function fingerprintOf({ term, type, data }: Entry): EntryFingerprint {
  return { term, digest: crc32(data, type === 'config' ? 1 : 0) }
}

/**
 * Builds the model of a server that has just started: indexes and terms from its disk, digests from earlier
 * observations.
 */
function begin(
  facts: RaftModel,
  name: string,
  id: bigint,
  start: RaftStart,
  before: ServerModel | undefined,
): ServerModel {
  const { hardState, snapshot, termRuns, lastIndex, applied, configEntries } = start
  const log = before?.log ?? new Map<number, EntryFingerprint>()
  for (const index of log.keys()) if (index > lastIndex) log.delete(index)
  let run = -1
  for (let index = snapshot.index + 1; index <= lastIndex; index++) {
    while (termRuns[run + 1] !== undefined && (termRuns[run + 1]?.firstIndex ?? 0) <= index) run++
    const term = termRuns[run]?.term ?? 0
    if (log.get(index)?.term === term) continue
    const known = facts.entries.get(index)?.find((one) => one.term === term)
    log.set(index, known ?? { term, digest: undefined })
  }
  log.set(snapshot.index, { term: snapshot.term, digest: log.get(snapshot.index)?.digest })
  const newest = configEntries.at(-1)
  const decoded = newest === undefined ? undefined : decodeConfigEntry(newest.data)
  return {
    name,
    id,
    log,
    base: snapshot.index,
    last: lastIndex,
    durableLast: lastIndex,
    writing: [],
    disk: {
      last: lastIndex,
      lastTerm: termRuns.at(-1)?.term ?? snapshot.term,
      term: hardState.term,
      vote: hardState.vote,
    },
    role: 'follower',
    term: hardState.term,
    commit: Math.max(hardState.commit, applied),
    handed: applied,
    config: decoded?.ok === true ? decoded.value.config : snapshot.config,
    configIndex: newest?.index ?? snapshot.index,
  }
}

/** Applies a Ready to the modelled log and records its pending disk writes. */
function noteReady({ server, ready, entries }: ObservedReady): void {
  const { log } = server
  const { snapshot, hardState, messagesAfterPersist } = ready
  if (snapshot === undefined && hardState === undefined && entries.length + messagesAfterPersist.length === 0) return
  let tail = server.disk
  for (const { steps } of server.writing) tail = steps.at(-1) ?? tail
  const steps: OnDisk[] = []
  if (snapshot !== undefined) {
    const { index, term } = snapshot
    log.clear()
    log.set(index, { term, digest: undefined })
    server.base = server.last = index
    truncate(server, server.commit)
    steps.push({ ...tail, last: index, lastTerm: term, snapshot: true })
  }
  const [first] = entries
  if (first !== undefined) {
    for (let index: number = first.entry.index; index <= server.last; index++) log.delete(index)
    truncate(server, first.entry.index - 1)
    for (const { entry, known } of entries) log.set(entry.index, known)
    server.last = entries.at(-1)?.entry.index ?? server.last
  }
  if (hardState !== undefined) {
    const { term, vote } = hardState
    const isLog = first !== undefined || snapshot !== undefined
    const { last, lastTerm } = isLog ? { last: server.last, lastTerm: log.get(server.last)?.term ?? 0 } : tail
    steps.push({ last, lastTerm, term, vote })
  }
  if (steps.length === 0 && messagesAfterPersist.length === 0) return
  const { last } = server
  server.writing.push({ number: ready.number, messagesAfterPersist, steps, last, covers: last })
}

/** Records log truncation after `index`: durable or in-flight entries beyond it are no longer part of the log. */
function truncate(server: ServerModel, index: number): void {
  server.durableLast = Math.min(server.durableLast, index)
  for (const writing of server.writing) writing.covers = Math.min(writing.covers, index)
}

function persist(facts: RaftModel, server: ServerModel, number: number, report: ReportViolation): void {
  let written: PendingWrite | undefined
  while (server.writing[0] !== undefined && server.writing[0].number <= number) {
    written = server.writing.shift()
    server.disk = written?.steps.at(-1) ?? server.disk
    if (written !== undefined && written.steps.length > 0)
      server.durableLast = Math.max(server.durableLast, written.covers)
  }
  if (written?.number !== number) return
  const durable = Math.max(server.durableLast, written.last)
  for (const message of written.messagesAfterPersist) {
    noteVote(facts, message)
    checkPersistedBeforeSend(server, message, durable, report)
  }
}
