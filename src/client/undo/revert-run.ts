/**
 * Reverts a job's durable steps (queue/steps/format.ts), here called its checkpoints, as a part of the job.
 *
 * As a rule they change in the job's own transaction. A run that is too large for that is valid after each of several:
 * one that exists is rewound from its latest checkpoint backwards, before its job, and a deleted one gets its header
 * last, without which no worker resumes it.
 */
import { fromLatin1, latin1, text, utf8 } from '../../platform/base/index.ts'
import type { Compare, RequestOp } from '../../protocol/etcd/index.ts'
import { prefixInterval } from '../base/bytes.ts'
import { codecs } from '../base/codec.ts'
import { when } from '../keys/transaction.ts'
import { dropChildResultsIn } from '../queue/state/reverted.ts'
import { headerIn } from '../queue/steps/cleanup.ts'
import { childPrefix, runNamedBy, stepKey } from '../queue/steps/format.ts'
import { stateAt, type JobAtRevisions, type QueueReader } from './job-states.ts'
import { differs, hasCode, type KeyName, type Side, type Snapshots, type Versions } from './snapshots.ts'
import type { KeyChange, Skip, UndoStep, Write } from './step.ts'

type ChangedRun = {
  readonly name: string
  readonly header: Versions
  /** Those that differ, latest first. */
  readonly checkpoints: readonly Versions[]
  /** A key of a child that the run awaited at the target, and of which nothing is left. */
  readonly lostChild: Uint8Array | undefined
}

/** The job's own write, and those around it. */
type JobWrites = { readonly before: readonly Write[]; readonly own: Write; readonly after: readonly Write[] }

const RUN_KEY = /^(.*?\/)(?:steps\/([0-9a-f]{32})\/|workflows\/([0-9a-f]{32})$)/s
const CHILD_RESULT = /\/results\/[0-9a-f]{32}:[^:]*:\d+$/
/** Each key takes two of a transaction's 128 compares. */
const MAX_WRITE_KEYS = 32
const MAX_WRITE_BYTES = 600_000

/** A child's result has a lease, but returns with its parent, which would otherwise take the child for cancelled. */
export const isDeletedChildResult = ({ key, now }: Versions): boolean =>
  now === undefined && CHILD_RESULT.test(latin1(key))

/** Adds the job's runs to the steps that revert its own keys. */
export async function withRuns(
  reader: QueueReader,
  job: JobAtRevisions,
  steps: readonly UndoStep[],
): Promise<readonly UndoStep[]> {
  return revertRuns(reader, job, [...runsAt('now', job), ...runsAt('old', job)], steps)
}

/** Leaves the runs of a job that the undo does not touch. */
export function keepRuns({ plannedRuns }: QueueReader, job: JobAtRevisions): void {
  for (const name of runsAt('now', job)) plannedRuns.add(job.queue + name)
}

/** The steps for a checkpoint or a header, unless its job has brought them. Undefined for any other key. */
export async function runKeySteps(reader: QueueReader, key: KeyName): Promise<readonly UndoStep[] | undefined> {
  const [, queue, ofCheckpoint, name = ofCheckpoint] = RUN_KEY.exec(key) ?? []
  if (queue === undefined || name === undefined) return undefined
  if (reader.plannedRuns.has(queue + name)) return []
  const { old, now } = await readHeader(reader.snapshots, queue, name)
  const header = headerIn(name, (old ?? now)?.value)
  return header && revertRuns(reader, await reader.jobs.of({ queue, id: latin1(utf8(header.id)) }), [name], [])
}

const runsAt = (side: Side, { own }: JobAtRevisions): readonly string[] =>
  [own.about, own.why].flatMap((metadata) => runNamedBy(metadata?.[side]?.value) ?? [])

async function revertRuns(
  { snapshots, plannedRuns }: QueueReader,
  job: JobAtRevisions,
  names: readonly string[],
  steps: readonly UndoStep[],
): Promise<readonly UndoStep[]> {
  const runs: ChangedRun[] = []
  for (const name of names) {
    if (plannedRuns.has(job.queue + name)) continue
    runs.push(await readRun(snapshots, job.queue, name))
    plannedRuns.add(job.queue + name)
  }
  if (runs.length === 0) return steps
  const { type } = stateAt('now', job)
  if (type === 'active' || type === 'in-batch')
    return [...steps, ...runs.flatMap((run) => leaveToWorker(snapshots, job, run))]

  const [own = { type: 'write', changes: [], guards: unchangedJob(job) } satisfies Write] = steps
  if (own.type === 'skip') return steps
  const [refusal] = runs.flatMap((run) => refusalOf(snapshots, job, run, own.changes) ?? [])
  if (refusal !== undefined) return [refusal]
  let reversal: JobWrites = { before: [], own, after: [] }
  for (const run of runs) reversal = (run.header.now === undefined ? revive : rewind)(job, run, reversal)
  const last = withoutChildResults(snapshots, reversal.own, runs)
  const writes = [...reversal.before, last, ...reversal.after].filter(({ changes }) => changes.length > 0)
  const awaitsChildren = runs.some(({ header, lostChild }) => header.now !== undefined && lostChild !== undefined)
  return awaitsChildren ? writes.map((write) => ({ ...write, isLast: true })) : writes
}

async function readHeader(snapshots: Snapshots, queue: KeyName, name: string): Promise<Versions> {
  await snapshots.load([`${queue}workflows/${name}`])
  return snapshots.get(`${queue}workflows/${name}`)
}

async function readRun(snapshots: Snapshots, queue: KeyName, name: string): Promise<ChangedRun> {
  const header = await readHeader(snapshots, queue, name)
  const checkpoints: Versions[] = []
  for await (const one of snapshots.differencesIn(prefixInterval(fromLatin1(`${queue}steps/${stepKey(name)}`))))
    checkpoints.push(one)
  checkpoints.sort((a, b) => (b.now?.modRevision ?? 0) - (a.now?.modRevision ?? 0))
  const isChanged = checkpoints.length > 0 || differs(header)
  const lost: Uint8Array[] = []
  for (const childQueue of isChanged ? (headerIn(name, header.old?.value)?.childQueues ?? []) : []) {
    const key = await findLostChild(snapshots, latin1(utf8(childQueue)), name)
    if (key !== undefined) lost.push(key)
  }
  return { name, header, checkpoints, lostChild: lost.find((key) => !snapshots.isInRange(key)) ?? lost[0] }
}

async function findLostChild(snapshots: Snapshots, queue: KeyName, run: string): Promise<Uint8Array | undefined> {
  const keysById = async (side: Side, sections: readonly string[]): Promise<ReadonlyMap<string, KeyName>> => {
    const keys = new Map<string, KeyName>()
    for (const prefix of sections.map((section) => `${queue}/${section}/`))
      for await (const page of snapshots.pages(side, prefixInterval(fromLatin1(prefix + childPrefix(run)))))
        for (const { key } of page) keys.set(latin1(key).slice(prefix.length), latin1(key))
    return keys
  }
  try {
    const awaited = await keysById('old', ['about', 'results'])
    const left = awaited.size === 0 ? awaited : await keysById('now', ['about', 'results', 'why'])
    const lost = [...awaited].find(([id]) => !left.has(id))
    return lost && fromLatin1(lost[1])
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
    // Children that the user may not read could be lost.
    return fromLatin1(`${queue}/`)
  }
}

const changesOf = ({ checkpoints, header }: ChangedRun): readonly Versions[] =>
  differs(header) ? [...checkpoints, header] : checkpoints

/** Refuses a run that needs keys which the operator did not name. */
function refusalOf(
  snapshots: Snapshots,
  { queue }: JobAtRevisions,
  run: ChangedRun,
  ofJob: readonly KeyChange[],
): Skip | undefined {
  const change = [...ofJob, ...changesOf(run)].find(({ key }) => snapshots.isInRange(key))
  const refuse = (key: Uint8Array, remedy: string): Skip | undefined =>
    change && {
      type: 'skip',
      change,
      outcome: 'failed',
      reason: `it is right only together with ${text(key)}: ${remedy}`,
    }
  const outside = changesOf(run).find(({ key }) => !snapshots.isInRange(key))
  if (outside !== undefined) return refuse(outside.key, `undo the prefix ${text(fromLatin1(queue))}`)
  if (run.lostChild === undefined || snapshots.isInRange(run.lostChild)) return undefined
  return refuse(run.lostChild, 'undo the queue of its children first, or a prefix that has both queues')
}

/** The worker has the checkpoints in its memory, so none is taken back. Those that were deleted under it return. */
function leaveToWorker(snapshots: Snapshots, job: JobAtRevisions, run: ChangedRun): readonly UndoStep[] {
  const changes = changesOf(run).filter(({ key }) => snapshots.isInRange(key))
  const isRestored = ({ now }: Versions): boolean => now === undefined && runsAt('now', job).includes(run.name)
  const held = changes.filter((change) => !isRestored(change))
  const refusal = changes.some(isRestored) ? refusalOf(snapshots, job, run, []) : undefined
  return [
    ...(refusal === undefined ? inWrites(changes.filter(isRestored)) : [refusal]),
    ...held.map((change): Skip => ({ type: 'skip', change, outcome: 'held' })),
  ]
}

function revive(job: JobAtRevisions, run: ChangedRun, { before, own, after }: JobWrites): JobWrites {
  const changes = [...own.changes, ...changesOf(run)]
  // A job that waits for its header is requeued again and again, so a write that compares it would conflict.
  const isAwaited = runsAt('now', job).includes(run.name)
  if (!isAwaited && run.lostChild === undefined && fits(changes)) return { before, own: { ...own, changes }, after }
  const header: Write = { type: 'write', changes: [run.header].filter(differs), isLast: run.lostChild !== undefined }
  return { before, own, after: [...after, ...inWrites(run.checkpoints), header] }
}

function rewind(job: JobAtRevisions, run: ChangedRun, { before, own, after }: JobWrites): JobWrites {
  // The sweep may delete the run of a removed job at any time.
  const hasHeader = unchanged(run.header)
  const guarded = { ...own, guards: [...(own.guards ?? []), hasHeader] }
  const changes = [...own.changes, ...changesOf(run)]
  if (fits(changes)) return { before, own: { ...guarded, changes }, after }
  const conditions = { guards: [...unchangedJob(job), hasHeader], ...(own.queue && { queue: own.queue }) }
  return {
    before: [...before, ...inWrites(run.checkpoints, conditions)],
    own: { ...guarded, changes: [...own.changes, ...[run.header].filter(differs)] },
    after,
  }
}

/** Also frees the results of the children of the runs that `write` deletes, as far as they are in the undo's range. */
function withoutChildResults(snapshots: Snapshots, write: Write, runs: readonly ChangedRun[]): Write {
  const deletions: RequestOp[] = []
  for (const { name, header } of runs) {
    if (header.old !== undefined) continue
    for (const queue of headerIn(name, header.now?.value)?.childQueues ?? []) {
      const deletion = dropChildResultsIn(queue, name)
      const { key, rangeEnd } = deletion.deleteRange
      if (snapshots.isInRange(key) && snapshots.isInRange(rangeEnd)) deletions.push(deletion)
    }
  }
  return deletions.length === 0 ? write : { ...write, amend: (writes) => [...writes, ...deletions] }
}

const unchanged = ({ key, now }: Versions): Compare =>
  when(codecs.bytes, key).modRevision.equals(now?.modRevision ?? 0).compare

const unchangedJob = ({ own, claim }: JobAtRevisions): readonly Compare[] =>
  [...Object.values(own), claim].filter((versions) => versions !== undefined).map(unchanged)

function fits(changes: readonly KeyChange[]): boolean {
  const sizeBytes = changes.reduce((sum, { key, old }) => sum + key.length + (old?.value.length ?? 0), 0)
  return changes.length <= MAX_WRITE_KEYS && sizeBytes <= MAX_WRITE_BYTES
}

function inWrites(changes: readonly KeyChange[], conditions: Pick<Write, 'guards' | 'queue'> = {}): readonly Write[] {
  const groups: KeyChange[][] = []
  for (const change of changes) {
    const last = groups.at(-1)
    if (last !== undefined && fits([...last, change])) last.push(change)
    else groups.push([change])
  }
  return Array.from(groups, (group) => ({ type: 'write', changes: group, ...conditions }))
}
