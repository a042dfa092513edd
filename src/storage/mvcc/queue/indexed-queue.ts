/** A queue as its index knows it, and the sections of its keys that the index follows. */
import { groupBy, startsWith, utf8 } from '../../../platform/base/index.ts'

export type IndexedQueue = {
  readonly prefix: Uint8Array
  /** Short numeric id that stands for the queue's name in index keys. */
  readonly number: number
  /** Key at which the index backfill resumes. Undefined once the backfill is complete. */
  readonly restFrom: Uint8Array | undefined
  /** Whether segments, batches and custom ids' priorities are indexed. Only a `doBatched` command turns this on, so older servers agree. */
  readonly seesPacked: boolean
  /** Key at which the backfill of segments and batches resumes. Undefined once it is complete. */
  readonly packedFrom: Uint8Array | undefined
  /**
   * Whether defaults, groups and limits apply. Only a `doControlled` command turns this on, and only for a queue that
   * uses them. From then on they hold for every `take`, whichever command it is logged as.
   */
  readonly isControlled: boolean
  /** Key at which the backfill of groups and claims resumes. Undefined once it is complete. */
  readonly flowFrom: Uint8Array | undefined
  /** Whether wide ranks and finished jobs are indexed. Only a `doOrdered` command turns this on. */
  readonly isOrdered: boolean
  /** Key at which their backfill resumes. Undefined once it is complete. */
  readonly orderFrom: Uint8Array | undefined
  /**
   * Whether the index counts the jobs. Only a `doPacked` command turns this on. From then on, every command packs
   * automatically, honours the records of packed jobs, and promotes due jobs by lane.
   */
  readonly isCounted: boolean
  /** The first key that is not counted yet. Undefined once all are. */
  readonly countFrom: Uint8Array | undefined
  /** Whether it rejects foreign keys (`foreign-keys.ts`), in every command. Only a `doGuarded` command turns this on. */
  readonly isGuarded: boolean
  /** Whether it tells delayed and grouped segments from ready ones (`kind-index.ts`). The same command turns this on. */
  readonly seesKinds: boolean
}

/** Whether a backfill has keys left. */
export const isBackfilling = ({ restFrom, packedFrom, flowFrom, orderFrom, countFrom }: IndexedQueue): boolean =>
  (restFrom ?? packedFrom ?? flowFrom ?? orderFrom ?? countFrom) !== undefined

/** Whether some wide ranks are not indexed yet. The backfill of finished jobs follows, and delays no `take`. */
export const lacksRanks = ({ prefix, orderFrom }: IndexedQueue): boolean =>
  orderFrom !== undefined && startsWith(orderFrom.subarray(prefix.length - 1), SECTIONS.about)

export type Section =
  | 'jobs'
  | 'claims'
  | 'due'
  | 'about'
  | 'segments'
  | 'held'
  | 'workers'
  | 'later'
  | 'groups'
  | 'done'
  | 'why'
  | 'dead'
  | 'ticks'
  | 'timetable'
  | 'bullmq'

export const SECTIONS: Readonly<Record<Section, Uint8Array>> = {
  jobs: utf8('/jobs/'),
  claims: utf8('/claims/'),
  due: utf8('/due/'),
  about: utf8('/about/'),
  segments: utf8('/segments/'),
  held: utf8('/held/'),
  workers: utf8('/workers/'),
  later: utf8('/later/'),
  groups: utf8('/groups/'),
  done: utf8('/done/'),
  why: utf8('/why/'),
  dead: utf8('/dead/'),
  ticks: utf8('/ticks/'),
  timetable: utf8('/timetable/'),
  bullmq: utf8('/bullmq/'),
}

/** `NAME/SECTION/ID`. `prefix` ends with the slash with which a section's bytes begin. */
export function sectionKey(prefix: Uint8Array, section: Section, id: Uint8Array): Uint8Array {
  const name = SECTIONS[section]
  const idAt = prefix.length - 1 + name.length
  const key = new Uint8Array(idAt + id.length)
  key.set(name, prefix.length - 1)
  key.set(prefix)
  key.set(id, idAt)
  return key
}

const BY_FIRST_LETTER: ReadonlyMap<number | undefined, readonly Section[]> = groupBy(
  Object.keys(SECTIONS) as Section[],
  (name) => SECTIONS[name][1],
)

/** The section that begins at a slash of `key`, if any. */
export function sectionAt(key: Uint8Array, slash: number): Section | undefined {
  // Hot path (every write): the first letter after the slash rules out most keys.
  const first = key[slash + 1]
  for (const name of BY_FIRST_LETTER.get(first) ?? []) {
    const section = SECTIONS[name]
    let at = 2
    while (at < section.length && key[slash + at] === section[at]) at++
    if (at === section.length) return name
  }
  return undefined
}

/** A key of an indexed queue. */
export type QueueKey = { readonly queue: IndexedQueue; readonly section: Section; readonly id: Uint8Array }

/** Matches `TIME-ID`. Other keys that clients put under `due/` are not jobs. */
export const DUE_ITEM: RegExp = /^\d{15}-./s
/** Number of zero-padded digits of the timestamp in a delayed job's key, `due/TIME-ID`. */
export const TIME_DIGITS = 15

export type WaitingSegment = {
  readonly name: string
  /** The number of waiting jobs. It may be too low if some were cancelled. */
  readonly count: number
}
