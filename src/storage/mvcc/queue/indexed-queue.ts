/** A queue as its index knows it, and the sections of its keys that the index follows. */
import { startsWith, utf8 } from '../../../platform/base/index.ts'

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
}

/** Whether a backfill has keys left. */
export const isBackfilling = ({ restFrom, packedFrom, flowFrom, orderFrom }: IndexedQueue): boolean =>
  (restFrom ?? packedFrom ?? flowFrom ?? orderFrom) !== undefined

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
}
const SECTION_NAMES = Object.keys(SECTIONS) as readonly Section[]

/** The section that begins at a slash of `key`, if any. */
export function sectionAt(key: Uint8Array, slash: number): Section | undefined {
  // Hot path (every write): the first letter after the slash rules out most keys.
  const first = key[slash + 1]
  return SECTION_NAMES.find((name) => {
    const section = SECTIONS[name]
    return section[1] === first && startsWith(key.subarray(slash, slash + section.length), section)
  })
}
