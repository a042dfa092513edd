/**
 * Tells which groups lose their order when jobs are written again. Servers order a group by the create revisions of its
 * jobs, which no client can set, and an undo or a restore by value writes jobs in the order of their ids.
 *
 * It names every group that loses its order. It may name one more, if a job was active or retried at the time.
 */
import type { KeyValue } from '../../protocol/etcd/index.ts'
import {
  decodeBatch,
  decodeSegment,
  isGeneratedId,
  isGroupName,
  isJobMetadata,
  isSegmentName,
  jsonObjectIn,
  waitingJobsOf,
} from '../../protocol/wire/index.ts'
import { priorityOf } from '../queue/key-layout.ts'

export type GroupMember = {
  readonly id: string
  readonly group: string
  readonly priority: number
  readonly hasSlot: boolean
  readonly isFront?: boolean
}

/** Parses the value of `about/ID`. Undefined for a job without a group. */
export function groupMemberOf(id: string, about: Uint8Array): GroupMember | undefined {
  const fields = jsonObjectIn(about)
  if (!isJobMetadata(fields) || !isGroupName(fields['group'])) return undefined
  const priority = typeof fields['priority'] === 'number' ? fields['priority'] : priorityOf(id)
  return { id, group: fields['group'], priority, hasSlot: fields['slot'] === true, isFront: fields['front'] === true }
}

/** A grouped job without keys of its own. `revision` is its place. */
export type PackedMember = GroupMember & { readonly revision: number }

/** The grouped jobs in the key `segments/NAME` or `held/NAME`. No cursor points into a grouped segment. */
export function packedMembersOf(name: string, { value, createRevision }: KeyValue): readonly PackedMember[] {
  const segment = isSegmentName(name) ? decodeSegment(value) : undefined
  const waiting =
    segment && waitingJobsOf(name, segment, undefined).map((job) => Object.assign(job, { revision: createRevision }))
  return (waiting ?? decodeBatch(value)?.jobs ?? []).flatMap(({ id, record, revision }) => {
    const member = record && groupMemberOf(id, record)
    return member === undefined ? [] : Object.assign(member, { revision })
  })
}

export interface GroupOrder {
  /**
   * Adds a job, in the order of ids, with the create revisions of `jobs/ID`: `old` is undefined for a delayed job, and
   * `now` for one that is yet to be written.
   */
  add(job: GroupMember, revisions: { readonly old: number | undefined; readonly now: number | undefined }): void
  /** Notes a job that was pushed later, and so runs before those that are yet to be written. */
  addNewcomer(group: string): void
  reordered(): readonly string[]
}

/** A job's place in the order that is to be kept. */
type Place = GroupMember & { readonly revision: number }
type Span = { first: Place; last: Place; lastRevisionNow: number }

/** The order in which a group's jobs will run: those in their places, those recreated since, and those to be written. */
const STAGES = ['untouched', 'recreated', 'missing', 'missingRetry'] as const
type Stage = (typeof STAGES)[number]

/** False also if it is unknown: the order within a transaction shows only in generated ids. */
function precedes(a: Place, b: Place): boolean {
  if (a.hasSlot !== b.hasSlot) return a.hasSlot
  if (a.priority !== b.priority) return a.priority > b.priority
  // Jobs at the front run in reverse, and so may swap whenever they are written again.
  if (a.isFront === true || b.isFront === true) return b.isFront !== true
  if (a.revision !== b.revision) return a.revision < b.revision
  return isGeneratedId(a.id) && isGeneratedId(b.id) && a.id < b.id
}

/** Its memory grows with the groups, not with the jobs. */
export function createGroupOrder(): GroupOrder {
  const groups = new Map<string, Partial<Record<Stage, Span>>>()
  const reordered = new Set<string>()
  return {
    add(job, { old, now }) {
      // A delayed job has no place yet, unless it waits for a retry.
      if (old === undefined && !job.hasSlot) return
      const place = { ...job, revision: old ?? 0 }
      const stage = stageOf(old, now)
      const spans = groups.get(job.group) ?? {}
      groups.set(job.group, spans)
      const span = spans[stage]
      if (span === undefined) {
        spans[stage] = { first: place, last: place, lastRevisionNow: now ?? 0 }
        return
      }
      const follows = precedes(span.last, place) && span.lastRevisionNow <= (now ?? 0)
      if (stage !== 'untouched' && !follows) reordered.add(job.group)
      if (!precedes(place, span.last)) span.last = place
      span.lastRevisionNow = now ?? 0
    },
    addNewcomer(group) {
      const { missing, missingRetry } = groups.get(group) ?? {}
      if ((missing ?? missingRetry) !== undefined) reordered.add(group)
    },
    reordered() {
      for (const [group, spans] of groups) {
        let before: Span | undefined
        for (const span of STAGES.flatMap((stage) => spans[stage] ?? [])) {
          if (before !== undefined && !precedes(before.last, span.first)) reordered.add(group)
          before = span
        }
      }
      return [...reordered].toSorted()
    },
  }
}

function stageOf(old: number | undefined, now: number | undefined): Stage {
  if (now === undefined) return old === undefined ? 'missingRetry' : 'missing'
  return old === undefined || old === now ? 'untouched' : 'recreated'
}
