/**
 * Decides how to revert one job. All its keys change in one step, or none does.
 *
 * Claims, batches and the cursor are never written: they say what a worker has in its memory, which an undo cannot
 * revert. So a job that a worker holds stays with it, and any other job returns unclaimed, with keys of its own. A job
 * never returns to a segment, which is why one that has left it cannot reappear there while the undo runs.
 */
import { EMPTY, equalBytes, fromLatin1, text, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { isGeneratedId, placeIn } from '../../protocol/wire/index.ts'
import { codecs } from '../base/codec.ts'
import { when } from '../keys/transaction.ts'
import { attemptsOf, withAttempts, type JobMetadata } from '../queue/job-metadata.ts'
import { dueKey } from '../queue/key-layout.ts'
import { isLater } from '../queue/state/job-state.ts'
import { revert } from '../queue/state/reverted.ts'
import { keepsWaiting, SECTIONS, stateAt, type JobAtRevisions, type QueueReader, type Section } from './job-states.ts'
import { differs, hasLease, type KeyName, type Side } from './snapshots.ts'
import type { KeyChange, Skip, UndoStep } from './step.ts'

/** The steps that revert a job. At most one of them writes. */
export async function revertJob(reader: QueueReader, job: JobAtRevisions): Promise<readonly UndoStep[]> {
  const { own, waiting } = job
  if (keepsWaiting(waiting.old, waiting.now)) return []
  const old = stateAt('old', job)
  const isWoken = old.type === 'suspended' && mayHaveMissedWake(job)
  const reversal = revert(isWoken ? { ...old, type: 'waiting', followUp: undefined } : old, stateAt('now', job))
  if (reversal.type === 'rewrite') {
    const { jobs, later } = reversal
    const records = { dead: own.dead?.old?.value, why: own.why?.old?.value }
    return writeSteps(reader, job, { jobs, later, about: revertedMetadata(job, isWoken), ...records })
  }
  const skip = leaveToWorker(job, reversal.oldValue, reversal.activeValue)
  // The operator repeats the undo for a job that has failed, and gets its follow-up then.
  const followUp = skip?.outcome === 'failed' ? [] : await writeSteps(reader, job, { later: reversal.later })
  return skip === undefined ? followUp : [skip, ...followUp]
}

/** An event may have come while the run was removed or elsewhere, so it returns ready, and checks its waits again. */
function mayHaveMissedWake({ own: { about, later } }: JobAtRevisions): boolean {
  return metadataIn(about?.old)?.suspension?.isWakeable === true && later?.old?.modRevision !== later?.now?.modRevision
}

/** The step, if any, that gives the job's keys the `wanted` values. A section that is not named stays. */
async function writeSteps(
  reader: QueueReader,
  job: JobAtRevisions,
  wanted: Readonly<Partial<Record<Section, Uint8Array | undefined>>>,
): Promise<readonly UndoStep[]> {
  const { snapshots } = reader
  const { own, claim } = job
  const all = SECTIONS.flatMap((section) => {
    const versions = own[section]
    const value = section in wanted ? wanted[section] : versions?.now?.value
    return versions === undefined ? [] : [{ ...versions, old: value && { value, lease: 0n } }]
  })
  const changes: KeyChange[] = all.filter(differs)
  if (changes.length === 0) return []

  const dueKeys = await dueKeysOf(reader, job)
  await snapshots.load(dueKeys)
  const packedDueKey = packedDueKeyOf(job)
  const entryAt = (name: KeyName): KeyChange =>
    name === packedDueKey ? { ...snapshots.get(name), old: { value: EMPTY, lease: 0n } } : snapshots.get(name)
  const entries = dueKeys.map(entryAt).filter(differs)
  changes.push(...entries.filter(({ old }) => old === undefined || wanted.later !== undefined))
  // A claim whose job was deleted does not stand in the way: its worker ends the job as usual.
  const unchanged = [...all.filter((one) => !differs(one)), ...(hasLease(claim.now) ? [] : [claim])]
  const guards = unchanged.map(
    ({ key, now }) => when(codecs.bytes, key).modRevision.equals(now?.modRevision ?? 0).compare,
  )
  return [{ type: 'write', changes, guards }]
}

function leaveToWorker(
  job: JobAtRevisions,
  oldValue: Uint8Array | undefined,
  activeValue: Uint8Array,
): Skip | undefined {
  const { queue, id, own } = job
  const isSameJob = oldValue !== undefined && equalBytes(oldValue, activeValue)
  const key = fromLatin1(`${queue}jobs/${id}`)
  const { dead } = own
  // The operator's retry of a dead job does not lose it, but a deletion would.
  const isDeadJobLost = dead?.old !== undefined && differs(dead) && !equalBytes(dead.old.value, activeValue)
  const reason = 'a worker holds another job with this id: repeat the undo when it is done'
  if (isDeadJobLost) return { type: 'skip', change: dead, outcome: 'failed', reason }
  if (isSameJob) return undefined
  const change = { key, old: oldValue && { value: oldValue, lease: 0n }, now: own.jobs?.now }
  return oldValue === undefined || isSamePush(job)
    ? { type: 'skip', change, outcome: 'held' }
    : { type: 'skip', change, outcome: 'failed', reason }
}

/** Whether the id names the job that it named at the target. If its value differs, a worker has called `setValue`. */
function isSamePush({ id, own: { jobs, about } }: JobAtRevisions): boolean {
  if (isGeneratedId(id)) return true
  if (jobs?.old !== undefined && jobs.old.createRevision === jobs.now?.createRevision) return true
  // A delay or a retry creates the job's key again. A replacement also keeps the metadata key, but not the push time.
  const pushedMs = metadataIn(about?.old)?.pushedMs
  return pushedMs !== undefined && pushedMs === metadataIn(about?.now)?.pushedMs
}

/** The keys that index the job by its due time, at either revision. */
export async function dueKeysOf({ jobs }: QueueReader, job: JobAtRevisions): Promise<readonly KeyName[]> {
  const { queue, id, own } = job
  const at = async (side: Side): Promise<readonly KeyName[]> => {
    if (own.later?.[side] === undefined) return []
    const atMs = isLater(stateAt(side, job)) ? metadataIn(own.about?.[side])?.atMs : undefined
    if (typeof atMs === 'number') return [`${queue}due/${dueKey(atMs, id)}`]
    return jobs.findDueKeys(side, job)
  }
  const packed = packedDueKeyOf(job)
  return [...new Set([...(packed === undefined ? await at('old') : [packed]), ...(await at('now'))])]
}

/** The key that a job needs which was in a delayed segment at the target. */
function packedDueKeyOf({ queue, id, waiting }: JobAtRevisions): KeyName | undefined {
  const { atMs } = placeIn(waiting.old?.record)
  return atMs === undefined ? undefined : `${queue}due/${dueKey(atMs, id)}`
}

/**
 * The value for `about/ID`. Attempts are counted by that key's version, which cannot be reverted, so `writes` makes up
 * for it. An attempt that was running at the target does not count, or a job on its last one would never run again.
 */
function revertedMetadata(
  { own: { about, jobs }, claim, held, waiting }: JobAtRevisions,
  isWoken: boolean,
): Uint8Array | undefined {
  // A packed job has not finished an attempt yet.
  const record = jobs?.old === undefined ? (held.old ?? waiting.old)?.record : undefined
  const old = metadataIn(about?.old ?? (record && { value: record }))
  if (about === undefined || old === undefined) return about?.old?.value
  const running = hasLease(claim.old) ? 1 : 0
  const attempts =
    about.old === undefined ? 0 : Math.max(0, attemptsOf({ version: about.old.version, value: old }) - running)
  const version = about.now?.version ?? 0
  const { atMs: _atMs, suspension: _suspension, ...awake } = old
  const over = (before: number): Uint8Array =>
    utf8(JSON.stringify(withAttempts(isWoken ? awake : old, before, attempts)))
  const isReverted = about.now !== undefined && equalBytes(about.now.value, over(version - 1))
  return isReverted ? about.now.value : over(version)
}

/** Undefined if the key is missing, or has an application's value. */
function metadataIn(stored: Pick<KeyValue, 'value'> | undefined): JobMetadata | undefined {
  if (stored === undefined) return undefined
  try {
    const parsed = JSON.parse(text(stored.value)) as Partial<JobMetadata> | null
    const numbers = [parsed?.attempts, parsed?.backoffFactor, parsed?.writes]
    return numbers.every((one) => typeof one === 'number') ? (parsed as JobMetadata) : undefined
  } catch {
    return undefined
  }
}
