/**
 * Builds Readies and handles their `persisted` reports.
 *
 * Guarantees: (1) a report marks as durable exactly the entries written by this and earlier Readies and not overwritten
 * since; (2) a report for a Ready with nothing to persist has no effect; (3) while a snapshot is not durable, only
 * messages that do not depend on the disk are sent.
 */
import { invariant, logIndex } from '../platform/base/index.ts'
import { maybeCommit, settleProposals } from './commit.ts'
import type { Core, Outstanding } from './core.ts'
import { voteForSelf } from './election.ts'
import { activeGrantMs } from './leader-lease.ts'
import { startReads } from './read-index.ts'
import { replicate } from './replication.ts'
import type { Entry, HardState, RaftInput, RaftMessage, Ready, SnapshotMeta } from './types.ts'

const NO_ENTRIES: readonly Entry[] = []
const NO_MESSAGES: readonly RaftMessage[] = []

/** The part of a Ready that concerns the disk. */
type Durable = Pick<Ready, 'snapshot' | 'entries' | 'hardState' | 'messagesAfterPersist'>
const NOTHING: Durable = {
  snapshot: undefined,
  entries: NO_ENTRIES,
  hardState: undefined,
  messagesAfterPersist: NO_MESSAGES,
}

export function takeReady(core: Core): Ready | undefined {
  if (core.role === 'leader') {
    startReads(core)
    replicate(core)
  }
  // Until an installed snapshot is durable, later entries, messages that depend on the disk and commits must wait.
  const held = core.outstanding.some((ready) => ready.snapshot)
  const committed = held ? undefined : committedNow(core)
  if (isIdle(core, held) && committed === undefined) return undefined
  core.readyNumber++
  const durable = held ? NOTHING : takeDurable(core)
  const { messages, entriesWanted, readsDone, readsRefused, changed, ledUntilMs } = core
  core.messages = []
  core.entriesWanted = []
  core.readsDone = []
  core.readsRefused = []
  core.changed = false
  core.ledUntilMs = undefined
  if (committed !== undefined) core.handedCommit = committed.to
  return {
    number: core.readyNumber,
    messages,
    snapshot: durable.snapshot,
    entries: durable.entries,
    hardState: durable.hardState,
    messagesAfterPersist: durable.messagesAfterPersist,
    committed,
    entriesWanted,
    reads: readsDone,
    readsRefused,
    change: changed ? { role: core.role, leader: core.leader, term: core.term, ledUntilMs } : undefined,
  }
}

export function hasWork(core: Core): boolean {
  if (core.role === 'leader') return true
  const held = core.outstanding.some((ready) => ready.snapshot)
  return !isIdle(core, held) || (!held && committedNow(core) !== undefined)
}

function isIdle(core: Core, held: boolean): boolean {
  if (core.changed || core.messages.length > 0 || core.entriesWanted.length > 0) return false
  if (core.readsDone.length > 0 || core.readsRefused.length > 0) return false
  return held || (core.messagesAfterPersist.length === 0 && !hasDurable(core))
}

function hasDurable(core: Core): boolean {
  return core.snapshot !== undefined || core.handedLast < core.log.lastIndex || stateChanged(core)
}

/**
 * Whether the term or vote changed, or a lease grant is not yet on disk. The commit index alone causes no write:
 * recovery uses it only as a hint.
 */
function stateChanged(core: Core): boolean {
  const { term, vote, handedState } = core
  return term !== handedState.term || vote !== handedState.vote || activeGrantMs(core) > (handedState.promiseMs ?? 0)
}

function takeDurable(core: Core): Durable {
  const { log, snapshot, messagesAfterPersist } = core
  core.messagesAfterPersist = []
  if (!hasDurable(core)) return { snapshot: undefined, entries: NO_ENTRIES, hardState: undefined, messagesAfterPersist }
  const entries = core.handedLast < log.lastIndex ? log.slice(logIndex(core.handedLast + 1), log.lastIndex) : NO_ENTRIES
  invariant(entries !== undefined, 'unpersisted-in-tail', () => `${core.handedLast} to ${log.lastIndex}`)
  const { term, vote, commit } = core
  const promiseMs = activeGrantMs(core)
  const hardState: HardState = promiseMs === 0 ? { term, vote, commit } : { term, vote, commit, promiseMs }
  core.outstanding.push(outstandingOf(core, entries, snapshot))
  core.handedState = hardState
  core.handedLast = log.lastIndex
  core.snapshot = undefined
  return { snapshot, entries, hardState, messagesAfterPersist }
}

function outstandingOf(core: Core, entries: readonly Entry[], snapshot: SnapshotMeta | undefined): Outstanding {
  return {
    number: core.readyNumber,
    term: core.term,
    vote: core.vote,
    last: core.log.lastIndex,
    snapshot: snapshot !== undefined,
    promiseMs: activeGrantMs(core),
    written: entries.at(-1) ?? snapshot,
  }
}

/** Returns the entries that are committed and durable here and have not been handed out yet. */
function committedNow({ commit, log, handedCommit }: Core): Ready['committed'] {
  const to = commit < log.persisted ? commit : log.persisted
  return to > handedCommit ? { from: logIndex(handedCommit + 1), to } : undefined
}

export function onPersisted(core: Core, input: Extract<RaftInput, { type: 'persisted' }>): void {
  invariant(input.ready <= core.readyNumber, 'persisted-was-ready', () => `${input.ready} of ${core.readyNumber}`)
  const at = core.outstanding.findIndex((ready) => ready.number === input.ready)
  const reported = core.outstanding[at]
  if (reported === undefined) return
  const { written } = reported
  invariant(
    written === undefined || (written.index === input.index && written.term === input.term),
    'persisted-as-ready-said',
    () => `Ready ${input.ready} ended at ${written?.index}, ${input.index} is reported`,
  )
  core.outstanding.splice(0, at + 1)
  core.durableTerm = reported.term
  core.durableGrantMs = reported.promiseMs
  // Readies become durable in order, so this Ready's last index also covers the entries of all earlier ones.
  core.log.persistedUpTo(reported.last)
  settleProposals(core)
  if (core.role === 'candidate' && reported.term === core.term && !core.votes.has(core.id)) voteForSelf(core)
  maybeCommit(core)
}
