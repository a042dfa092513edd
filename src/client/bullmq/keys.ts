/**
 * The keys of a BullMQ queue. It is the Skein queue `PREFIX:NAME` (`../queue/key-layout.ts`), whose jobs have BullMQ's
 * records as values, and whose dead-letter queue holds the failed jobs. The rest is under `PREFIX:NAME/bullmq/`:
 *
 *   records/ID                  the record of a completed job, or of a parent that waits for its children
 *   completed/TIME-ID           index of the former by finish time
 *   waiting-children/TIME-ID    index of the latter
 *   children/ID%/KIND/CHILD     a child of the job, with its result or its error
 *   logs/ID%/NUMBER             a row of the job's log; `logs/ID%/#` has the range of the numbers
 *   deduplication/ID            the job that holds a deduplication id
 *   schedulers/ID               a job scheduler
 *   bulks/ID, chunks/ID%/NUMBER a staged `addBulk`
 *   flows/ID                    a staged flow whose first job is in this queue; it has chunks too
 *   events/SLOT                 the events of one transaction; the stream is the history of these keys
 *   clients/ID                  the name of a connected worker or event listener
 *   metrics/STATE/…             finished jobs per minute
 *   last-id, limiter, meta, stall-check, uses-priorities
 */
import { text, utf8 } from '../../platform/base/index.ts'

const NATIVE_SECTIONS = ['jobs', 'claims', 'later', 'due', 'about', 'dead', 'why'] as const
const OWN_SECTIONS = [
  'records',
  'completed',
  'waiting-children',
  'deduplication',
  'schedulers',
  'bulks',
  'flows',
  'events',
  'clients',
  'metrics',
] as const
const SINGLES = ['last-id', 'limiter', 'meta', 'stall-check', 'uses-priorities'] as const
type NativeSection = (typeof NATIVE_SECTIONS)[number]
type OwnSection = (typeof OWN_SECTIONS)[number]

const TIME_DIGITS = 15
const ESCAPED = /[%/]/

/** Without slashes, no name or id can reach into the keys of another queue or job. */
export function escapeName(name: string | number): string {
  const given = String(name)
  return ESCAPED.test(given) ? given.replaceAll('%', '%25').replaceAll('/', '%2F') : given
}

export const unescapeName = (name: string): string => name.replaceAll('%2F', '/').replaceAll('%25', '%')

export const idAfter = (prefix: string, key: Uint8Array): string => unescapeName(text(key).slice(prefix.length))

/** A number that sorts as text. */
export const sortable = (number: number): string => String(Math.max(0, Math.ceil(number))).padStart(TIME_DIGITS, '0')

/** Parses the `TIME-ID` of an index. */
export const readTimed = (name: string): { readonly atMs: number; readonly id: string } => ({
  atMs: Number(name.slice(0, TIME_DIGITS)),
  id: unescapeName(name.slice(TIME_DIGITS + 1)),
})

export class QueueKeys {
  /** BullMQ's qualified name, `PREFIX:NAME`. */
  readonly name: string
  readonly nativeName: string
  readonly root: string
  /** The prefix of the keys that a native queue does not have. */
  readonly ownRoot: string

  constructor(name: string) {
    this.name = name
    this.nativeName = escapeName(name)
    this.root = `${this.nativeName}/`
    this.ownRoot = `${this.root}bullmq/`
  }

  nameBytes(): Uint8Array {
    return utf8(this.nativeName)
  }

  settings(): string {
    return `${this.root}settings`
  }

  /** Without an id, the section's prefix. */
  native(section: NativeSection, id = ''): string {
    return `${this.root}${section}/${escapeName(id)}`
  }

  own(section: OwnSection, id = ''): string {
    return `${this.ownRoot}${section}/${escapeName(id)}`
  }

  single(name: (typeof SINGLES)[number]): string {
    return `${this.ownRoot}${name}`
  }

  /** The prefix of one owner's keys. The `%` keeps an id such as `jobs` from looking like the section of a queue. */
  under(section: 'children' | 'logs' | 'chunks', id?: string): string {
    return `${this.ownRoot}${section}/${id === undefined ? '' : `${escapeName(id)}%/`}`
  }

  /** Prefixes that cover all keys, except those of connected clients and of events, which have leases. */
  dataPrefixes(): readonly string[] {
    const native = [...NATIVE_SECTIONS.map((section) => `${section}/`), 'groups/']
    const own = [...OWN_SECTIONS, 'children', 'logs', 'chunks', ...SINGLES].filter(
      (name) => name !== 'clients' && name !== 'events',
    )
    return [...native, ...own.map((name) => `bullmq/${name}`)].map((name) => this.root + name)
  }

  due(atMs: number, id: string): string {
    return this.native('due', `${sortable(atMs)}-${id}`)
  }

  indexed(state: 'completed' | 'waiting-children', atMs: number, id: string): string {
    return this.own(state, `${sortable(atMs)}-${id}`)
  }
}
