/**
 * Turns the differences in a queue's keys into steps on its jobs. A job may be in several of those keys, and is
 * reverted when the first of them in `homesOf` comes up, so that no list of handled jobs is needed.
 */
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import {
  decodeBatch,
  decodeGroupRecord,
  decodeSegment,
  encodeSegment,
  filterSegment,
  locateJob,
  packedId,
} from '../../protocol/wire/index.ts'
import { CURSOR, SETTINGS } from '../queue/key-layout.ts'
import { dropCursorIn } from '../queue/state/segments.ts'
import type { JobName, JobAtRevisions, QueueReader } from './job-states.ts'
import { jobsNamedBy, keepsWaiting, SECTIONS, segmentKey, stateAt } from './job-states.ts'
import { enforces, hasOrderedGroups, queueRulesIn } from './queue-rules.ts'
import { dueKeysOf, revertJob } from './revert-job.ts'
import { keepRuns, runKeySteps, withRuns } from './revert-run.ts'
import { isLatestTick, revertSchedule } from './schedule-steps.ts'
import { settingsIn, settingsSteps } from './settings-steps.ts'
import { differs, hasCode, type KeyName, type Versions } from './snapshots.ts'
import type { UndoStep } from './step.ts'

const SEGMENT_KEY = /^(.*\/)segments\/(\d{16}-[0-9a-f]{14})$/s
const GROUP_KEY = /^(.*\/)groups\/[^/]+$/s
const BATCH_KEY = /^(.*?\/)held\/[0-9a-f]{16}\/./s

/** The steps for a key without a lease that differs. Undefined if it is not a queue's. */
export async function queueSteps(reader: QueueReader, difference: Versions): Promise<readonly UndoStep[] | undefined> {
  const name = latin1(difference.key)
  const stored = [difference.old, difference.now].filter((kv) => kv !== undefined)
  const [, groupQueue] = GROUP_KEY.exec(name) ?? []
  if (groupQueue !== undefined && stored.every(({ value }) => decodeGroupRecord(value) !== undefined))
    return startsSteps(reader, groupQueue, difference)
  const [, segmentQueue, segment = ''] = SEGMENT_KEY.exec(name) ?? []
  const [, batchQueue] = BATCH_KEY.exec(name) ?? []
  const isSegment = segmentQueue !== undefined && stored.some(({ value }) => decodeSegment(value) !== undefined)
  const held = batchQueue === undefined ? [] : stored.flatMap(({ value }) => decodeBatch(value)?.jobs ?? [])
  const isCursor = name.endsWith(`/${CURSOR}`) && stored.some(({ value }) => locateJob(latin1(value)) !== undefined)
  try {
    if (isSegment) return await segmentSteps(reader, name, segmentQueue, segment)
    if (held.length > 0) return await jobSteps(reader, name, batchQueue ?? '', new Set(held.map(({ id }) => id)))
    if (isCursor) return await cursorSteps(reader, name, stored)
    const ofRun = await runKeySteps(reader, name)
    if (ofRun !== undefined) return ofRun
    const schedule = await revertSchedule(reader.snapshots, difference)
    if (schedule !== undefined) return schedule.step ? [withinRange(reader, schedule.step, schedule.queue)] : []
    return settingsSteps(name, difference) ?? (await ownKeySteps(reader, name, difference))
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    // A role that covers only `app/jobs/`, say, most likely belongs to an application's own keys.
    if (!isSegment && held.length === 0 && !isCursor) return undefined
    return [{ type: 'skip', change: difference, outcome: 'failed', reason: error.message }]
  }
}

/** Undefined if the user may not read them. */
async function settingsOf({ snapshots }: QueueReader, queue: KeyName): Promise<Versions | undefined> {
  try {
    await snapshots.load([queue + SETTINGS])
    return snapshots.get(queue + SETTINGS)
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    return undefined
  }
}

/**
 * Turns and starts have happened: reverting them would let a queue exceed its rate. So would losing them with a deleted
 * queue. In any other queue, a take has deleted them because they had expired.
 */
async function startsSteps(reader: QueueReader, queue: KeyName, record: Versions): Promise<readonly UndoStep[]> {
  if (record.old === undefined || record.now !== undefined) return []
  if (decodeGroupRecord(record.old.value)?.starts.length === 0) return []
  const settings = await settingsOf(reader, queue)
  const wasDeleted = settings?.old !== undefined && settings.old.createRevision !== settings.now?.createRevision
  return wasDeleted ? [{ type: 'write', changes: [record], isRestriction: true }] : []
}

async function ownKeySteps(
  reader: QueueReader,
  name: KeyName,
  key: Versions,
): Promise<readonly UndoStep[] | undefined> {
  let job: JobAtRevisions | undefined
  for (const candidate of jobsNamedBy(name)) {
    const state = await reader.jobs.of(candidate)
    if (job === undefined || countKeys(state) > countKeys(job)) job = state
  }
  if (job === undefined) return undefined
  if (!name.startsWith(`${job.queue}due/`)) return stepsOfJob(reader, name, job)
  if ((await dueKeysOf(reader, job)).includes(name) && (await firstHome(reader, job)) !== undefined) return []
  // An index entry too many is dropped when it is due, but a delayed job without one would never run.
  return key.old === undefined && job.own.later?.now !== undefined ? [] : undefined
}

function countKeys({ own, claim }: JobAtRevisions): number {
  return [...Object.values(own), claim].filter((one) => (one?.old ?? one?.now) !== undefined).length
}

/** The keys whose difference can change a job. */
function homesOf({ queue, id, own, waiting, held }: JobAtRevisions): readonly KeyName[] {
  const hasMoved = (waiting.old ?? waiting.now) !== undefined && !keepsWaiting(waiting.old, waiting.now)
  const packed = hasMoved ? [segmentKey(queue, locateJob(id)?.segment ?? ''), queue + CURSOR] : []
  const unpacked = SECTIONS.filter((section) => own[section] !== undefined).map((one) => `${queue}${one}/${id}`)
  return [held.old?.batch, ...packed, ...unpacked, held.now?.batch].filter((name) => name !== undefined)
}

async function firstHome({ snapshots }: QueueReader, job: JobAtRevisions): Promise<KeyName | undefined> {
  const homes = homesOf(job)
  await snapshots.load(homes)
  return homes.find((name) => differs(snapshots.get(name)) && snapshots.isInRange(snapshots.get(name).key))
}

async function stepsOfJob(reader: QueueReader, cause: KeyName, job: JobAtRevisions): Promise<readonly UndoStep[]> {
  if ((await firstHome(reader, job)) !== cause) return []
  if (await isLatestTick(reader.snapshots, job)) {
    keepRuns(reader, job)
    return []
  }
  const steps: UndoStep[] = []
  for (const step of await revertJob(reader, job)) steps.push(await withQueueRules(reader, job, step))
  return withRuns(reader, job, steps)
}

async function withQueueRules(reader: QueueReader, job: JobAtRevisions, step: UndoStep): Promise<UndoStep> {
  const { queue } = job
  const willRun = stateAt('old', job).type !== 'absent'
  if (step.type === 'skip' || !willRun) return withinRange(reader, step, queue)
  const { old, now } = (await settingsOf(reader, queue)) ?? {}
  const isOrdered = hasOrderedGroups(queueRulesIn(old?.value))
  const revival = { ...step, queue: { prefix: queue, isOrdered, isPacked: settingsIn(old)?.['batched'] !== undefined } }
  return withinRange(reader, revival, queue, enforces(now?.value, old?.value) ? [] : [queue + SETTINGS])
}

/** Refuses a step that needs keys which the operator did not name. */
function withinRange(
  { snapshots }: QueueReader,
  step: UndoStep,
  queue: KeyName,
  more: readonly KeyName[] = [],
): UndoStep {
  if (step.type === 'skip') return step
  const [change] = step.changes
  const keys = [...step.changes.map(({ key }) => key), ...more.map((name) => fromLatin1(name))]
  const outside = keys.find((key) => !snapshots.isInRange(key))
  if (change === undefined || outside === undefined) return step
  const reason = `it is right only together with ${text(outside)}: undo the prefix ${text(fromLatin1(queue))}`
  return { type: 'skip', change, outcome: 'failed', reason }
}

async function jobSteps(
  reader: QueueReader,
  cause: KeyName,
  queue: KeyName,
  ids: Iterable<string>,
): Promise<UndoStep[]> {
  const names: readonly JobName[] = Array.from(ids, (id) => ({ queue, id }))
  await reader.jobs.load(names)
  const steps: UndoStep[] = []
  for (const name of names) steps.push(...(await stepsOfJob(reader, cause, await reader.jobs.of(name))))
  return steps
}

/** The cursor has moved within segments. One whose key differs as well comes up by itself. */
async function cursorSteps(
  reader: QueueReader,
  cause: KeyName,
  cursors: readonly KeyValue[],
): Promise<readonly UndoStep[] | undefined> {
  const { snapshots } = reader
  const queue = cause.slice(0, -CURSOR.length)
  const names = new Set(cursors.flatMap(({ value }) => locateJob(latin1(value))?.segment ?? []))
  let steps: UndoStep[] | undefined
  for (const name of names) {
    await snapshots.load([segmentKey(queue, name)])
    const segment = snapshots.get(segmentKey(queue, name))
    // Without a segment, this is an application's key that happens to hold a job id.
    if ((segment.old ?? segment.now) === undefined) continue
    steps ??= []
    if (!differs(segment) || !snapshots.isInRange(segment.key))
      steps.push(...(await segmentSteps(reader, cause, queue, name)))
  }
  return steps
}

/** Revives the jobs that have left a segment, and removes those that did not wait in it at the target. */
async function segmentSteps(reader: QueueReader, cause: KeyName, queue: KeyName, name: string): Promise<UndoStep[]> {
  const { old, now } = await reader.jobs.waitingIn(queue, name)
  const stays = (id: string): boolean => keepsWaiting(old.get(id), now.get(id))
  const moved = [...new Set([...old.keys(), ...now.keys()])].filter((id) => !stays(id))
  const steps = await jobSteps(reader, cause, queue, moved)
  const versions = reader.snapshots.get(segmentKey(queue, name))
  const segment = versions.now && decodeSegment(versions.now.value)
  if (segment === undefined || [...now.keys()].every(stays)) return steps

  const kept = filterSegment(segment, (i) => stays(packedId(name, segment.positions[i] as number, segment.timeMs)))
  const value = kept.jobs.length === 0 ? undefined : encodeSegment(kept)
  const removal: UndoStep = {
    type: 'write',
    changes: [{ ...versions, old: value && { value, lease: 0n } }],
    amend: (writes) => (value === undefined ? [...writes, dropCursorIn(fromLatin1(queue + CURSOR), name)] : writes),
  }
  return [...steps, withinRange(reader, removal, queue, [queue + CURSOR])]
}
