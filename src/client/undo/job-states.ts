/**
 * Finds a job's state at both revisions of an undo, from its own keys (queue/key-layout.ts) or, if it is packed,
 * from its segment, the cursor and the batches. Nothing marks a prefix as a queue, so an application's keys may have the
 * same form. They then look like jobs with unknown metadata, and are reverted byte for byte.
 */
import { equalBytes, fromLatin1, latin1 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import {
  decodeBatch,
  decodeSegment,
  isGeneratedId,
  locateJob,
  placeIn,
  waitingJobsOf,
  type PackedJob,
} from '../../protocol/wire/index.ts'
import { prefixInterval } from '../base/bytes.ts'
import { MAX_DUE_SEARCHED } from '../queue/inspection/observe-job.ts'
import { CURSOR, readDueKey } from '../queue/key-layout.ts'
import { stateOf, type LiveState } from '../queue/state/job-state.ts'
import { hasLease, type Both, type KeyName, type Side, type Snapshots, type Versions } from './snapshots.ts'
import { runNamedBy } from '../queue/steps/format.ts'

/** The sections with a key for each job, other than claims. */
export const SECTIONS = ['jobs', 'later', 'dead', 'about', 'why'] as const
export type Section = (typeof SECTIONS)[number]

/** `queue` ends with a slash. */
export type JobName = { readonly queue: KeyName; readonly id: KeyName }

type PackedValue = Pick<PackedJob, 'value' | 'record'>
type JobInBatch = PackedValue & { readonly batch: KeyName }

export type JobAtRevisions = JobName & {
  /** Undefined for a key with a lease, which is no part of a job. */
  readonly own: Readonly<Record<Section, Versions | undefined>>
  readonly claim: Versions
  /** The job while it waits in a segment. */
  readonly waiting: Both<PackedValue | undefined>
  readonly held: Both<JobInBatch | undefined>
}

export function stateAt(side: Side, { own, claim, waiting, held }: JobAtRevisions): LiveState<Uint8Array> {
  const isDelayed = placeIn(waiting[side]?.record).atMs !== undefined
  return stateOf({
    ready: own.jobs?.[side]?.value,
    later: own.later?.[side]?.value ?? (isDelayed ? waiting[side]?.value : undefined),
    isClaimed: hasLease(claim[side]),
    hasRun: runNamedBy(own.about?.[side]?.value) !== undefined,
    inSegment: isDelayed ? undefined : waiting[side]?.value,
    inBatch: held[side]?.value,
  })
}

export type QueueReader = {
  readonly snapshots: Snapshots
  readonly jobs: JobStates
  /** The runs that the plan has dealt with, each after its queue's prefix. */
  readonly plannedRuns: Set<KeyName>
}

export interface JobStates {
  /** Reads the keys of many jobs ahead of `of`. */
  load(jobs: readonly JobName[]): Promise<void>
  of(job: JobName): Promise<JobAtRevisions>
  /** Searches `due/` for a job whose metadata has no time, such as a follow-up. */
  findDueKeys(side: Side, job: JobName): Promise<readonly KeyName[]>
  /** The jobs that wait in a segment, by id. */
  waitingIn(queue: KeyName, segment: string): Promise<Both<ReadonlyMap<string, PackedValue>>>
}

const JOB_KEY = /\/(?:(?:jobs|later|dead|about|why)\/|due\/\d{15}-)(?=.)/gs
/** Bounds the reads for a key that has many such parts. */
const MAX_READINGS = 4
const NO_JOBS: ReadonlyMap<string, PackedValue> = new Map()

/** The jobs that a key may belong to. There are several if a queue's name or an id contains `/jobs/`, say. */
export function jobsNamedBy(key: KeyName): readonly JobName[] {
  const found: JobName[] = []
  for (let from = 0; found.length < MAX_READINGS;) {
    JOB_KEY.lastIndex = from
    const match = JOB_KEY.exec(key)
    if (match === null) break
    found.push({ queue: key.slice(0, match.index + 1), id: key.slice(match.index + match[0].length) })
    from = match.index + 1
  }
  const generated = found.filter(({ id }) => isGeneratedId(id))
  return generated.length > 0 ? generated : found
}

export const segmentKey = (queue: KeyName, segment: string): KeyName => `${queue}segments/${segment}`

function keysOf({ queue, id }: JobName): readonly KeyName[] {
  const own = [...SECTIONS, 'claims'].map((section) => `${queue}${section}/${id}`)
  const packed = locateJob(id)
  return packed === undefined ? own : [...own, segmentKey(queue, packed.segment), queue + CURSOR]
}

export function createJobStates(snapshots: Snapshots): JobStates {
  /** The claimed packed jobs of the queue that was read last. Keys arrive in order, so one queue is enough. */
  let batches: { readonly queue: KeyName; readonly jobs: Both<ReadonlyMap<string, JobInBatch>> } | undefined
  /** Likewise, its first keys in `due/`. */
  let due: (Both<readonly KeyName[]> & { readonly queue: KeyName }) | undefined
  const decoded = new WeakMap<KeyValue, ReadonlyMap<string, PackedValue>>()

  const heldIn = async (side: Side, queue: KeyName): Promise<ReadonlyMap<string, JobInBatch>> => {
    const jobs = new Map<string, JobInBatch>()
    for (const kv of await snapshots.scan(side, prefixInterval(fromLatin1(`${queue}held/`))))
      for (const { id, value, record } of decodeBatch(kv.value)?.jobs ?? [])
        jobs.set(id, { batch: latin1(kv.key), value, record })
    return jobs
  }

  const waitingAt = (side: Side, queue: KeyName, name: string): ReadonlyMap<string, PackedValue> => {
    const stored = snapshots.get(segmentKey(queue, name))[side]
    if (stored === undefined) return NO_JOBS
    const jobs = decoded.get(stored) ?? waitingJobs(name, stored, snapshots.get(queue + CURSOR)[side])
    decoded.set(stored, jobs)
    return jobs
  }

  return {
    load: async (jobs) => snapshots.load(jobs.flatMap(keysOf)),
    async findDueKeys(side, { queue, id }) {
      const prefix = `${queue}due/`
      const first = async (at: Side): Promise<readonly KeyName[]> =>
        (await snapshots.scan(at, prefixInterval(fromLatin1(prefix)), MAX_DUE_SEARCHED)).map(({ key }) => latin1(key))
      if (due?.queue !== queue) due = { queue, old: await first('old'), now: await first('now') }
      return due[side].filter((name) => name.endsWith(id) && readDueKey(name.slice(prefix.length)).id === id)
    },
    async waitingIn(queue, segment) {
      await snapshots.load([segmentKey(queue, segment), queue + CURSOR])
      return { old: waitingAt('old', queue, segment), now: waitingAt('now', queue, segment) }
    },
    async of(job) {
      const { queue, id } = job
      await snapshots.load(keysOf(job))
      const unleased = (section: Section): readonly [Section, Versions | undefined] => {
        const versions = snapshots.get(`${queue}${section}/${id}`)
        return [section, hasLease(versions.old) || hasLease(versions.now) ? undefined : versions]
      }
      const own = Object.fromEntries(SECTIONS.map(unleased)) as JobAtRevisions['own']
      const unpacked = { queue, id, own, claim: snapshots.get(`${queue}claims/${id}`) }
      const segment = locateJob(id)?.segment
      const nowhere = { old: undefined, now: undefined }
      if (segment === undefined) return { ...unpacked, waiting: nowhere, held: nowhere }
      if (batches?.queue !== queue)
        batches = { queue, jobs: { old: await heldIn('old', queue), now: await heldIn('now', queue) } }
      return {
        ...unpacked,
        waiting: { old: waitingAt('old', queue, segment).get(id), now: waitingAt('now', queue, segment).get(id) },
        held: { old: batches.jobs.old.get(id), now: batches.jobs.now.get(id) },
      }
    },
  }
}

function waitingJobs(name: string, stored: KeyValue, cursor: KeyValue | undefined): ReadonlyMap<string, PackedValue> {
  const segment = decodeSegment(stored.value)
  if (segment === undefined) return NO_JOBS
  return new Map(waitingJobsOf(name, segment, cursor && latin1(cursor.value)).map((job) => [job.id, job]))
}

/** Whether a job waits in its segment at both revisions. */
export const keepsWaiting = (old: PackedValue | undefined, now: PackedValue | undefined): boolean =>
  old !== undefined && now !== undefined && equalBytes(old.value, now.value)
