/** What a restore must know of the queues in a strong space's backup, because workers may run beside it. */
import { createGroupOrder, groupMemberOf, hasOrderedGroups, packedMembersOf, queueRulesIn } from '../../client/index.ts'
import type { GroupMember, QueueRules, ReorderedGroup } from '../../client/index.ts'
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'

const SETTINGS = '/settings'
const DUE_KEY = /\/(?:due|timetable)\/\d{15}-/
const HEADER_KEY = /\/workflows\/[0-9a-f]{32}$/
const JOB_SECTION = /\/(?=(about|jobs|later|held|segments)\/)/g

/** A queue that is paused, or has limits or defaults. `name` is Latin-1 text. */
export type RestrictedQueue = QueueRules & { readonly name: string }

export function restrictedQueueOf({ key, value }: KeyValue): RestrictedQueue | undefined {
  if (latin1(key.subarray(-SETTINGS.length)) !== SETTINGS) return undefined
  const rules = queueRulesIn(value)
  return rules.isPaused || rules.flow !== undefined
    ? { ...rules, name: latin1(key).slice(0, -SETTINGS.length) }
    : undefined
}

const shownName = ({ name }: Pick<RestrictedQueue, 'name'>): string => text(fromLatin1(name))

/** Whether a key indexes a delayed job or a schedule. A worker drops one that is due before its target is there. */
export const isDueKey = ({ key }: KeyValue): boolean => DUE_KEY.test(latin1(key))

/** Whether a key lets a job with steps resume, which needs all of them, its children, and the data that they read. */
export const isRunHeader = ({ key }: KeyValue): boolean => HEADER_KEY.test(latin1(key))

/** The strictly ordered groups that lose their order if the keys are written as `readKeys` passes them, in key order. */
export async function findReordered(
  queues: readonly RestrictedQueue[],
  readKeys: (take: (keys: readonly KeyValue[]) => void) => Promise<unknown>,
): Promise<readonly ReorderedGroup[]> {
  const ordered = new Map(
    queues
      .filter(hasOrderedGroups)
      .map(({ name }) => [name, { order: createGroupOrder(), members: new Map<string, GroupMember>() }]),
  )
  if (ordered.size === 0) return []
  const add = (kv: KeyValue): void => {
    const { key, value, createRevision } = kv
    const path = latin1(key)
    for (const { index, 1: section } of path.matchAll(JOB_SECTION)) {
      const queue = ordered.get(path.slice(0, index))
      if (queue === undefined) continue
      const id = path.slice(index + `/${section}/`.length)
      if (section === 'held' || section === 'segments') {
        for (const packed of packedMembersOf(id, kv)) queue.order.add(packed, { old: packed.revision, now: undefined })
        continue
      }
      const job = section === 'about' ? groupMemberOf(id, value) : queue.members.get(id)
      if (job === undefined) continue
      if (section === 'about') queue.members.set(id, job)
      else queue.order.add(job, { old: section === 'jobs' ? createRevision : undefined, now: undefined })
    }
  }
  await readKeys((keys) => keys.forEach(add))
  return [...ordered].flatMap(([name, { order }]) =>
    order.reordered().map((group) => ({ queue: shownName({ name }), group })),
  )
}
